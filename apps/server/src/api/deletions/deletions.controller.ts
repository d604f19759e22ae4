import { Body, Controller, Delete, Post, Req, Res } from '@nestjs/common';
import { RouteConfig } from '@nestjs/platform-fastify';
import { ApiProperty, ApiTags } from '@nestjs/swagger';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { LIMITS } from '#contracts';
import { Describe } from '../openapi';
import { FilterDto } from '../query/query.dto';
import { BODY_ERRORS, FENCE_HEADERS, IDEMPOTENCY_HEADERS } from '../requests/parameters';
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
@Controller('v1/:ns')
export class DeletionsController {
  constructor(private readonly deletions: DeletionsService) {}

  @Post('delete')
  @RouteConfig({ capability: 'DELETE', operation: 'delete_matching' })
  @Describe({
    summary: `Delete the objects that match a filter, at most ${LIMITS.deletedObjects}, at one commit position`,
    status: 200,
    response: DeletionView,
    headers: [...FENCE_HEADERS, ...IDEMPOTENCY_HEADERS],
    errors: [...BODY_ERRORS, 'fence_stale', 'idempotency_key_reused', 'overloaded'],
  })
  deleteMatching(
    @Body() filter: FilterDto,
    @Req() request: FastifyRequest,
    @Res() reply: FastifyReply,
  ): Promise<void> {
    return this.deletions.deleteMatching(filter, { request, reply });
  }

  @Delete()
  @RouteConfig({ capability: 'DELETE', operation: 'delete_namespace' })
  @Describe({
    summary: 'Delete all objects and streams of a namespace',
    status: 200,
    response: DeletionView,
    headers: [...FENCE_HEADERS, ...IDEMPOTENCY_HEADERS],
    errors: ['fence_stale', 'idempotency_key_reused', 'overloaded'],
  })
  deleteAll(@Req() request: FastifyRequest, @Res() reply: FastifyReply): Promise<void> {
    return this.deletions.deleteAll({ request, reply });
  }
}
