import { Controller, Inject } from '@nestjs/common';
import { ApiBody, ApiTags } from '@nestjs/swagger';
import { CALLS_LEVEL, LIMITS, StateError } from '#contracts';
import type { Engine } from '#replication';
import { CALLS_MEDIA_TYPE } from '../../http/stream-urls';
import { type ApiReply, type ApiRequest, Pipeline } from '../../pipeline';
import { ENGINE } from '../../replication';
import { Route } from '../openapi';
import { ALL_CONDITIONS, refuseConditions } from '../requests/conditions';
import { IDEMPOTENCY_HEADERS, ReadParameters } from '../requests/parameters';
import { joinResponses } from './call-frames';
import { SharedRequest } from './shared-request';

@ApiTags('objects')
@Controller()
export class CallsController {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly pipeline: Pipeline,
  ) {}

  @Route('POST /v1/:ns/calls', {
    // Each call needs the operation of its own route.
    capability: ['PUT', 'DELETE', 'GET'],
    isOnChannels: true,
    mediaTypes: [CALLS_MEDIA_TYPE],
    hasRawBody: true,
    hasCalls: true,
    query: ReadParameters,
    summary: 'Run several independent gets, or several independent writes; each has its own result',
    contentType: CALLS_MEDIA_TYPE,
    headers: IDEMPOTENCY_HEADERS,
    errors: ['idempotency_key_reused', 'storage_full', 'unknown_route'],
  })
  @ApiBody({
    description:
      `The first line is a JSON array of 1 to ${LIMITS.sharedCalls} heads: {op, id?, headers?, base64?, minimal?}, where op is ` +
      'get, put, patch, delete, batch or append. Each further line is the body of one call. The response has the same form.',
    schema: { type: 'string', example: '[{"op":"put","id":"task-3"}]\n{"body":{"status":"open"}}\n' },
  })
  async run(request: ApiRequest<unknown, ReadParameters>, reply: ApiReply): Promise<void> {
    if (this.engine.commandLevel < CALLS_LEVEL)
      throw new StateError(
        'unknown_route',
        'Calls can share a request once every node is upgraded. Send each call on its ordinary route.',
      );
    refuseConditions(
      request.headers,
      ALL_CONDITIONS,
      'does not apply to a shared request; set it in each call',
    );
    const responses = await new SharedRequest(request, reply, this.engine).run(this.pipeline);
    reply.header('content-type', CALLS_MEDIA_TYPE).send(joinResponses(responses));
  }
}
