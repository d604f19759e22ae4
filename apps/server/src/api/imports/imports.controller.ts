import { Controller, Inject } from '@nestjs/common';
import { ApiProperty, ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import { type CallResult, IMPORT_MEDIA_TYPE, LIMITS, stringifyExactJson } from '#contracts';
import { bodyTooLarge } from '../../auth';
import { SERVER_CONFIG, type ServerConfig } from '../../config';
import type { HttpRequest } from '../../pipeline';
import { Route } from '../openapi';
import { ALL_CONDITIONS, refuseConditions } from '../requests/conditions';
import { Field } from '../requests/fields';
import { idempotencyKeyOf, keyOfPart } from '../requests/idempotency-key';
import { IDEMPOTENCY_HEADERS, NoParameters } from '../requests/parameters';
import { provenanceOf } from '../requests/provenance';
import { EngineWrites } from '../writes/engine-writes';
import { grantedOperations, rejectionOf } from '../writes/permissions';
import { LEVELS_AROUND_OBJECTS, listError, readImport } from './read-import';

class ImportDto {
  @Field(listError, {
    type: 'array',
    items: { type: 'object', additionalProperties: true },
    description: 'Each has ts and objects. An object has the fields of a put, created_at and expires_at',
    example: [{ ts: '2026-11-23T09:00:00.000Z', objects: [{ id: 'task-1', body: { status: 'open' } }] }],
  })
  commits!: readonly unknown[];
}

class ImportView {
  @ApiProperty({ type: 'integer', example: 12, description: 'Commit position of the last commit' })
  commit_seq!: number;
}

@ApiTags('objects')
@Controller()
export class ImportsController {
  constructor(
    @Inject(SERVER_CONFIG) private readonly config: ServerConfig,
    private readonly writes: EngineWrites,
  ) {}

  @Route('POST /v1/:ns/import', {
    capability: 'PUT',
    metric: 'import',
    mediaTypes: [IMPORT_MEDIA_TYPE],
    extra: { bytes: LIMITS.importExtraBytes, depth: LEVELS_AROUND_OBJECTS },
    body: ImportDto,
    query: NoParameters,
    summary: 'Store exported objects with their commits and times',
    response: ImportView,
    headers: IDEMPOTENCY_HEADERS,
    errors: ['idempotency_key_reused', 'overloaded', 'not_ready', 'storage_full', 'quota_exceeded'],
  })
  async import(request: HttpRequest<ImportDto>, reply: FastifyReply): Promise<void> {
    const { access, headers } = request;
    refuseConditions(headers, ALL_CONDITIONS, 'does not apply to an import');
    const commits = readImport(request.body.commits);
    if (commits.flat().some(({ bodyJson }) => Buffer.byteLength(bodyJson) > access.bodyLimitBytes))
      throw bodyTooLarge(access, this.config.maxBodyBytes);
    const provenance = provenanceOf(request);
    const key = idempotencyKeyOf(headers, () => Buffer.from(stringifyExactJson(request.body)));
    let pending = commits.map((puts) => ({ puts, operations: grantedOperations(access, puts) }));
    let commitSeq = 0;
    // Commits beyond the budget of a log entry are skipped, and follow in the next one.
    for (let part = 0; pending.length > 0; part++) {
      const calls = pending.map(({ operations }) => ({ kind: 'write' as const, operations, provenance }));
      const command = { kind: 'calls', ns: access.ns, calls, idempotency: keyOfPart(key, part) } as const;
      const done = await this.writes.commit(request, reply, command);
      commitSeq = done.commitSeq;
      pending = pending.filter(({ puts, operations }, at) => {
        const { outcome } = done.results[at] as CallResult;
        if (outcome.kind === 'rejected') throw rejectionOf(outcome, puts, operations, access.ns);
        return outcome.kind === 'skipped';
      });
    }
    const imported: ImportView = { commit_seq: commitSeq };
    reply.code(200).header('x-commit-seq', String(commitSeq)).send(imported);
  }
}
