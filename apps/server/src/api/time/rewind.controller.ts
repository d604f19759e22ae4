import { Controller, Inject } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import type { Engine } from '#replication';
import { CLOCK_SKEW_SECONDS } from '#tokens';
import { Authorizer } from '../../auth';
import { invalidField } from '../../http/errors';
import type { HttpRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { Route } from '../openapi';
import { ALL_CONDITIONS, refuseConditions } from '../requests/conditions';
import { idempotencyKeyOf } from '../requests/idempotency-key';
import { IDEMPOTENCY_HEADERS, momentOf, NoParameters } from '../requests/parameters';
import { provenanceOf } from '../requests/provenance';
import { writeOptions } from '../writes/engine-writes';
import { RewindDto, RewindView } from './rewind.dto';

@ApiTags('time')
@Controller()
export class RewindController {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly authorizer: Authorizer,
  ) {}

  @Route('POST /v1/:ns/rewind', {
    capability: 'PUT',
    metric: 'rewind',
    body: RewindDto,
    query: NoParameters,
    summary: "Return the namespace's objects to a moment of its history, and stop its unfinished runs",
    response: RewindView,
    headers: IDEMPOTENCY_HEADERS,
    errors: ['compacted', 'idempotency_key_reused', 'storage_full', 'quota_exceeded'],
  })
  async rewind(request: HttpRequest<RewindDto>, reply: FastifyReply): Promise<void> {
    const { access, body, headers } = request;
    const { ns } = access;
    this.authorizer.requireOperations(access, ['GET', 'DELETE']);
    this.authorizer.authorizeRunsWrite(access);
    refuseConditions(headers, ALL_CONDITIONS, 'does not apply to a rewind');
    const at = momentOf(body);
    if (at === undefined) throw invalidField('at_seq', 'is required unless at is set');
    // A wrong time zone would stop all runs, and restore nothing.
    if ('timeMs' in at && at.timeMs > this.engine.time.nowMs() + CLOCK_SKEW_SECONDS * 1_000)
      throw invalidField('at', 'is in the future; check its time zone');
    const idempotency = idempotencyKeyOf(headers, () => Buffer.from(`rewind ${JSON.stringify(at)}`));
    const { report, commitSeq, isReplayed } = await this.engine.rewinds.rewind(
      { ns, at, idempotency, provenance: provenanceOf(request) },
      writeOptions(access),
    );
    const view: RewindView = {
      at_seq: report.atSeq,
      undo_seq: report.undoSeq,
      commit_seq: commitSeq,
      added: report.added,
      changed: report.changed,
      removed: report.removed,
      expired: report.expired,
      stopped_runs: report.stoppedRuns,
      streams: report.streams,
      more_streams: report.hasMoreStreams,
      skipped_threads: report.skippedThreads,
      more_skipped_threads: report.hasMoreSkippedThreads,
    };
    if (isReplayed) reply.header('idempotency-replayed', 'true');
    reply.code(200).header('x-commit-seq', String(commitSeq)).send(view);
  }
}
