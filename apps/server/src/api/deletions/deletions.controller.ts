import { Controller } from '@nestjs/common';
import { ApiProperty, ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import { LIMITS } from '#contracts';
import type { HttpRequest } from '../../pipeline';
import { Route } from '../openapi';
import { FilterDto } from '../query/query.dto';
import { FENCE_HEADERS, IDEMPOTENCY_HEADERS, NoParameters } from '../requests/parameters';
import { DeletionsService } from './deletions.service';

/** The result of deleting several objects; used only for the documentation. */
class DeletionView {
  @ApiProperty({ type: 'integer', example: 12, description: 'Number of deleted objects and streams' })
  deleted!: number;

  @ApiProperty({ type: 'integer', example: 12, description: 'Commit position of the deletion' })
  commit_seq!: number;

  @ApiProperty({ example: false, description: 'Whether some remain; repeat the request to delete them' })
  more!: boolean;
}

@ApiTags('objects')
@Controller()
export class DeletionsController {
  constructor(private readonly deletions: DeletionsService) {}

  @Route('POST /v1/:ns/delete', {
    capability: 'DELETE',
    metric: 'delete_matching',
    body: FilterDto,
    query: NoParameters,
    summary: `Delete the objects that match a filter, at most ${LIMITS.deletedObjects}, at one commit position`,
    response: DeletionView,
    headers: [...FENCE_HEADERS, ...IDEMPOTENCY_HEADERS],
    errors: ['fence_stale', 'idempotency_key_reused', 'overloaded'],
  })
  deleteMatching(request: HttpRequest<FilterDto>, reply: FastifyReply): Promise<void> {
    return this.deletions.deleteMatching(request, reply);
  }

  @Route('DELETE /v1/:ns', {
    capability: 'DELETE',
    metric: 'delete_namespace',
    query: NoParameters,
    summary: 'Delete all objects and streams of a namespace',
    response: DeletionView,
    headers: [...FENCE_HEADERS, ...IDEMPOTENCY_HEADERS],
    errors: ['fence_stale', 'idempotency_key_reused', 'overloaded'],
  })
  deleteAll(request: HttpRequest, reply: FastifyReply): Promise<void> {
    return this.deletions.deleteAll(request, reply);
  }
}
