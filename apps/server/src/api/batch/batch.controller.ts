import { Controller, Post, Req, Res } from '@nestjs/common';
import { RouteConfig } from '@nestjs/platform-fastify';
import { ApiTags, ApiProperty, getSchemaPath } from '@nestjs/swagger';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { LIMITS } from '#contracts';
import { WrittenView } from '../objects/object.view';
import { Describe } from '../openapi';
import { BODY_ERRORS, FENCE_HEADERS, IDEMPOTENCY_HEADERS, WRITE_ERRORS } from '../requests/parameters';
import { BatchService } from './batch.service';

/** Body of a batch request; used only for the documentation, because `read-batch.ts` validates it faster. */
class BatchDto {
  @ApiProperty({
    type: 'array',
    minItems: 1,
    maxItems: LIMITS.batchOperations,
    description:
      'Each id may occur once. put: the fields of a put request. patch: a merge patch (object) or a JSON Patch (list) in ' +
      '`patch`. check: requires the object to exist unless a condition says otherwise. `if_match` is a commit_seq, `if_none_match` is true.',
    items: {
      type: 'object',
      required: ['op'],
      properties: {
        op: { type: 'string', enum: ['put', 'patch', 'delete', 'check'] },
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
  ops!: readonly Readonly<Record<string, unknown>>[];
}

/** Response to a batch; used only for the documentation. */
class BatchView {
  @ApiProperty({ type: 'integer', example: 12, description: 'Commit position of all changes' })
  commit_seq!: number;

  @ApiProperty({
    type: 'array',
    required: false,
    description:
      'One result per operation, in order: the object, or its id with deleted or checked. Omitted with Prefer: return=minimal',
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
@Controller('v1/:ns')
export class BatchController {
  constructor(private readonly batches: BatchService) {}

  @Post('batch')
  @RouteConfig({ capability: 'PUT', operation: 'batch' })
  @Describe({
    summary: 'Apply several writes and checks atomically, at one commit position',
    status: 200,
    response: BatchView,
    body: BatchDto,
    headers: [
      ...FENCE_HEADERS,
      ...IDEMPOTENCY_HEADERS,
      { name: 'Prefer', description: 'return=minimal: omit the results', example: 'return=minimal' },
    ],
    errors: [...BODY_ERRORS, ...WRITE_ERRORS, 'not_found', 'conflict'],
  })
  batch(@Req() request: FastifyRequest, @Res() reply: FastifyReply): Promise<void> {
    return this.batches.batch(request, reply);
  }
}
