import { Controller, Post, Req, Res } from '@nestjs/common';
import { RouteConfig } from '@nestjs/platform-fastify';
import { ApiBody, ApiConsumes, ApiTags } from '@nestjs/swagger';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { LIMITS } from '#contracts';
import { CALLS_MEDIA_TYPE } from '../../http/stream-urls';
import { Describe } from '../openapi';
import { BODY_ERRORS, IDEMPOTENCY_HEADERS, ReadParameters } from '../requests/parameters';
import { CallsService } from './calls.service';

@ApiTags('objects')
@Controller('v1/:ns')
export class CallsController {
  constructor(private readonly calls: CallsService) {}

  @Post('calls')
  @RouteConfig({ capability: 'PUT', hasRawBody: true, hasCalls: true })
  @ApiConsumes(CALLS_MEDIA_TYPE)
  @ApiBody({
    description:
      `The first line is a JSON array of 1 to ${LIMITS.sharedCalls} heads: {op, id?, headers?, base64?, minimal?}, where op is ` +
      'get, put, patch, delete, batch or append. Each further line is the body of one call. The response has the same form.',
    schema: { type: 'string', example: '[{"op":"put","id":"task-3"}]\n{"body":{"status":"open"}}\n' },
  })
  @Describe({
    summary: 'Run several independent gets, or several independent writes; each has its own result',
    status: 200,
    contentType: CALLS_MEDIA_TYPE,
    query: ReadParameters,
    headers: IDEMPOTENCY_HEADERS,
    errors: [...BODY_ERRORS, 'idempotency_key_reused', 'storage_full', 'unknown_route'],
  })
  run(@Req() request: FastifyRequest, @Res() reply: FastifyReply): Promise<void> {
    return this.calls.run(request, reply);
  }
}
