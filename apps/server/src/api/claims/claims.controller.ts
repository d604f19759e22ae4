import { Body, Controller, Post, Req, Res } from '@nestjs/common';
import { RouteConfig } from '@nestjs/platform-fastify';
import { ApiProperty, ApiTags } from '@nestjs/swagger';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { LeaseView } from '../leases/leases.controller';
import { ObjectView } from '../objects/object.view';
import { Describe } from '../openapi';
import { BODY_ERRORS, IDEMPOTENCY_HEADERS } from '../requests/parameters';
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
@Controller('v1/:ns')
export class ClaimsController {
  constructor(private readonly claims: ClaimsService) {}

  @Post('claim')
  @RouteConfig({ capability: 'LEASE', operation: 'claim' })
  @Describe({
    summary: 'Lease the first matching objects that are due and not leased',
    status: 200,
    response: ClaimedView,
    isArray: true,
    empty: 'No object is free',
    headers: IDEMPOTENCY_HEADERS,
    errors: [...BODY_ERRORS, 'idempotency_key_reused', 'too_many_watchers', 'overloaded', 'storage_full'],
  })
  claim(@Body() claim: ClaimDto, @Req() request: FastifyRequest, @Res() reply: FastifyReply): Promise<void> {
    return this.claims.claim(claim, request, reply);
  }
}
