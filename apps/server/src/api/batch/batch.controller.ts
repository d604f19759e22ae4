import { Controller } from '@nestjs/common';
import { ApiProperty, ApiTags, getSchemaPath } from '@nestjs/swagger';
import { LIMITS } from '#contracts';
import type { ApiReply, ApiRequest } from '../../pipeline';
import { WrittenView } from '../objects/object.view';
import { Route } from '../openapi';
import { refuseConditions } from '../requests/conditions';
import { Field, listOf } from '../requests/fields';
import { FENCE_HEADERS, IDEMPOTENCY_HEADERS, NoParameters, WRITE_ERRORS } from '../requests/parameters';
import { sendBatch, sendJson } from '../responses/responses';
import { EngineWrites } from '../writes/engine-writes';
import { writeWithSends } from './batch-sends';
import { isOfObject, OPS, readBatch } from './read-batch';

/** RFC 7240, section 4.2. */
const PREFERS_MINIMAL = /(?:^|,)[ \t]*return="?minimal"?[ \t]*(?:[,;]|$)/i;

class BatchDto {
  @Field(listOf('operations', LIMITS.batchOperations), {
    type: 'array',
    description:
      'Each id may occur once. put: the fields of a put request. patch: a merge patch (object) or a JSON Patch (list) in ' +
      '`patch`. check: requires the object to exist unless a condition says otherwise. `if_match` is a commit_seq, `if_none_match` is true. ' +
      'send: the fields of a request that sends a run.',
    items: {
      type: 'object',
      required: ['op'],
      properties: {
        op: { type: 'string', enum: OPS },
        id: { type: 'string' },
        if_match: { type: 'integer' },
        if_none_match: { type: 'boolean' },
      },
      additionalProperties: true,
    },
    example: [
      { op: 'put', id: 'task-2', type: 'task', body: { status: 'open' }, if_none_match: true },
      { op: 'patch', id: 'task-1', patch: { body: { status: 'done' } } },
    ],
  })
  ops!: readonly unknown[];
}

/** Response to a batch; used only for the documentation. */
class BatchView {
  @ApiProperty({ type: 'integer', example: 12, description: 'Commit position of all changes' })
  commit_seq!: number;

  @ApiProperty({
    type: 'array',
    required: false,
    description:
      'One result per operation, in order: the object, its id with deleted or checked, or the run. Omitted with Prefer: return=minimal',
    items: {
      oneOf: [
        { $ref: getSchemaPath(WrittenView) },
        {
          type: 'object',
          properties: {
            id: { type: 'string' },
            deleted: { type: 'boolean' },
            checked: { type: 'boolean' },
            commit_seq: { type: 'integer' },
          },
        },
      ],
    },
  })
  results?: readonly unknown[];
}

@ApiTags('objects')
@Controller()
export class BatchController {
  constructor(private readonly writes: EngineWrites) {}

  @Route('POST /v1/:ns/batch', {
    capability: 'PUT',
    metric: 'batch',
    isOnChannels: true,
    body: BatchDto,
    query: NoParameters,
    summary: 'Apply several writes and checks atomically, at one commit position',
    response: BatchView,
    headers: [
      ...FENCE_HEADERS,
      ...IDEMPOTENCY_HEADERS,
      { name: 'Prefer', description: 'return=minimal: omit the results', example: 'return=minimal' },
    ],
    errors: [...WRITE_ERRORS, 'not_found', 'conflict', 'thread_busy'],
  })
  async batch(request: ApiRequest<BatchDto>, reply: ApiReply): Promise<void> {
    const { access, body, headers } = request;
    const reason = 'does not apply to a batch; set if_match or if_none_match in each operation instead';
    refuseConditions(headers, ['if-match', 'if-none-match'], reason);
    const operations = readBatch(body.ops, access.bodyLimitBytes);
    const done = operations.every(isOfObject)
      ? await this.writes.write(request, reply, operations)
      : await writeWithSends(this.writes, request, reply, operations);
    if (PREFERS_MINIMAL.test(String(headers['prefer'])))
      sendJson(reply, done.commitSeq, `{"commit_seq":${done.commitSeq}}`);
    else sendBatch(reply, operations, done);
  }
}
