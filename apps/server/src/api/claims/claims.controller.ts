import { Controller } from '@nestjs/common';
import { ApiProperty, ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import type { HttpRequest } from '../../pipeline';
import { LeaseView } from '../leases/leases.controller';
import { ObjectView } from '../objects/object.view';
import { Route } from '../openapi';
import { IDEMPOTENCY_HEADERS, NoParameters } from '../requests/parameters';
import { ClaimDto } from './claim.dto';
import { ClaimsService } from './claims.service';

/** A claimed object in a response; used only for the documentation. */
class ClaimedView {
  @ApiProperty({ type: ObjectView })
  object!: ObjectView;

  @ApiProperty({ type: LeaseView, description: 'Its key is the id of the object' })
  lease!: LeaseView;
}

@ApiTags('leases')
@Controller()
export class ClaimsController {
  constructor(private readonly claims: ClaimsService) {}

  @Route('POST /v1/:ns/claim', {
    capability: 'LEASE',
    metric: 'claim',
    body: ClaimDto,
    query: NoParameters,
    summary: 'Lease the first matching objects that are due and not leased',
    response: ClaimedView,
    isArray: true,
    empty: 'No object is free',
    headers: IDEMPOTENCY_HEADERS,
    errors: ['idempotency_key_reused', 'too_many_watchers', 'overloaded', 'storage_full'],
  })
  claim(request: HttpRequest<ClaimDto>, reply: FastifyReply): Promise<void> {
    return this.claims.claim(request, reply);
  }
}
