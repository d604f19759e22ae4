import { Controller, Inject, Post, Req, Res } from '@nestjs/common';
import { RouteConfig } from '@nestjs/platform-fastify';
import { ApiConsumes, ApiProperty, ApiTags } from '@nestjs/swagger';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { IMPORT_MEDIA_TYPE, LIMITS, stringifyExactJson } from '#contracts';
import { accessOf, bodyTooLarge } from '../../auth';
import { SERVER_CONFIG, type ServerConfig } from '../../config';
import { Describe } from '../openapi';
import { refuseConditions } from '../requests/conditions';
import { idempotencyKeyOf } from '../requests/idempotency-key';
import { BODY_ERRORS, IDEMPOTENCY_HEADERS } from '../requests/parameters';
import { provenanceOf } from '../requests/provenance';
import { refuseParameters } from '../requests/validation';
import { EngineWrites } from '../writes/engine-writes';
import { grantedOperations, rejectionOf } from '../writes/permissions';
import { LEVELS_AROUND_OBJECTS, readImport } from './read-import';

const OVERTAKEN = {
  kind: 'rejected',
  code: 'conflict',
  detail: 'A commit was not stored. Send it in a request of its own to get the reason.',
} as const;

/** Body of an import; used only for the documentation, because `read-import.ts` validates it. */
class ImportDto {
  @ApiProperty({
    type: 'array',
    items: { type: 'object', additionalProperties: true },
    description: 'Each has ts and objects. An object has the fields of a put, created_at and expires_at',
    example: [{ ts: '2026-11-23T09:00:00.000Z', objects: [{ id: 'task-1', body: { status: 'open' } }] }],
  })
  commits!: readonly Readonly<Record<string, unknown>>[];
}

class ImportView {
  @ApiProperty({ type: 'integer', example: 12, description: 'Commit position of the last commit' })
  commit_seq!: number;
}

@ApiTags('objects')
@Controller('v1/:ns')
export class ImportsController {
  constructor(
    @Inject(SERVER_CONFIG) private readonly config: ServerConfig,
    private readonly writes: EngineWrites,
  ) {}

  @Post('import')
  @RouteConfig({
    capability: 'PUT',
    operation: 'import',
    mediaTypes: [IMPORT_MEDIA_TYPE],
    extra: { bytes: LIMITS.importExtraBytes, depth: LEVELS_AROUND_OBJECTS },
  })
  @ApiConsumes(IMPORT_MEDIA_TYPE)
  @Describe({
    summary: 'Store exported objects with their commits and times',
    status: 200,
    body: ImportDto,
    response: ImportView,
    headers: IDEMPOTENCY_HEADERS,
    errors: [
      ...BODY_ERRORS,
      'idempotency_key_reused',
      'overloaded',
      'not_ready',
      'storage_full',
      'quota_exceeded',
    ],
  })
  async import(@Req() request: FastifyRequest, @Res() reply: FastifyReply): Promise<void> {
    const { headers } = request;
    const access = accessOf(request);
    refuseParameters(request);
    refuseConditions(
      headers,
      ['if-match', 'if-none-match', 'if-resource', 'if-fence'],
      'does not apply to an import',
    );
    const commits = readImport(request.body);
    if (commits.flat().some(({ bodyJson }) => Buffer.byteLength(bodyJson) > access.bodyLimitBytes))
      throw bodyTooLarge(access, this.config.maxBodyBytes);
    const provenance = provenanceOf(request);
    const calls = commits.map((puts) => ({
      kind: 'write' as const,
      operations: grantedOperations(access, puts),
      provenance,
    }));
    const idempotency = idempotencyKeyOf(headers, () => Buffer.from(stringifyExactJson(request.body)));
    const { commitSeq, results } = await this.writes.commit(reply, {
      kind: 'calls',
      ns: access.ns,
      calls,
      idempotency,
    });
    for (const [at, result] of results.entries()) {
      if (result.kind !== 'call' || result.outcome.kind === 'done') continue;
      // Only a write that would fail is skipped, if it follows another write of the same object.
      const refusal = result.outcome.kind === 'skipped' ? OVERTAKEN : result.outcome;
      throw rejectionOf(refusal, commits[at] ?? [], calls[at]?.operations ?? [], access.ns);
    }
    const imported: ImportView = { commit_seq: commitSeq };
    reply.code(200).header('x-commit-seq', String(commitSeq)).send(imported);
  }
}
