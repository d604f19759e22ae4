import { Controller, Inject } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import type { TimedPosition } from '#contracts';
import { type Engine, PastReads } from '#replication';
import { Authorizer } from '../../auth';
import type { HttpRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { Route } from '../openapi';
import {
  FENCE_HEADERS,
  GetParameters,
  IDEMPOTENCY_HEADERS,
  momentOf,
  NoParameters,
  readOptions,
} from '../requests/parameters';
import { sendPage } from '../responses/responses';
import { doneOf, writeOptions } from '../writes/engine-writes';
import { readDiff } from './diff';
import { forkRequest, mergeRequest } from './fork-requests';
import {
  DifferenceView,
  DiffParameters,
  ForkDto,
  ForkView,
  MergeDto,
  MergeView,
  type PositionView,
  TimelineView,
} from './time.dto';

@ApiTags('time')
@Controller()
export class TimeController {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly authorizer: Authorizer,
  ) {}

  @Route('GET /v1/:ns/timeline', {
    capability: 'GET',
    metric: 'timeline',
    query: GetParameters,
    summary: 'Get the oldest and the newest moment at which the namespace can be read',
    response: TimelineView,
    errors: ['compacted'],
  })
  async timeline(request: HttpRequest<unknown, GetParameters>): Promise<TimelineView> {
    const parameters = request.query;
    const reads = new PastReads(this.engine, readOptions(request.access, parameters));
    const { oldest, newest, at, origin } = await reads.timeline(request.access.ns, momentOf(parameters));
    return {
      oldest: positionView(oldest),
      newest: positionView(newest),
      at: positionView(at),
      forked_from: origin && { ns: origin.source.ns, at_seq: origin.source.seq, commit_seq: origin.seq },
    };
  }

  @Route('GET /v1/:ns/diff', {
    capability: 'GET',
    metric: 'diff',
    query: DiffParameters,
    summary: 'List the objects that differ between two moments, or between two namespaces',
    response: DifferenceView,
    isArray: true,
    errors: ['compacted'],
  })
  async diff(request: HttpRequest<unknown, DiffParameters>, reply: FastifyReply): Promise<void> {
    const parameters = request.query;
    const access = request.access;
    if (parameters.with !== undefined) this.authorizer.authorizeNamespace(parameters.with, access);
    // `min_seq` is a position of one namespace, which the other may never reach.
    const reads = new PastReads(
      this.engine,
      readOptions(request.access, parameters.with === undefined ? parameters : {}),
    );
    sendPage(reply, await readDiff(reads, access.ns, parameters));
  }

  @Route('POST /v1/:ns/fork', {
    capability: 'GET',
    metric: 'fork',
    body: ForkDto,
    query: NoParameters,
    summary: 'Copy the namespace at one moment into a new, independent namespace',
    status: 201,
    response: ForkView,
    headers: IDEMPOTENCY_HEADERS,
    errors: ['namespace_not_empty', 'conflict', 'compacted', 'overloaded', 'storage_full', 'quota_exceeded'],
  })
  async fork(request: HttpRequest<ForkDto>, reply: FastifyReply): Promise<void> {
    const { origin, isReplayed } = await this.engine.forks.fork(
      forkRequest(request, this.authorizer),
      writeOptions(request.access),
    );
    if (isReplayed) reply.header('idempotency-replayed', 'true');
    const { source, seq, copied } = origin;
    const { objects, streams } = copied;
    const fork: ForkView = {
      ns: request.body.to,
      from: source.ns,
      at_seq: source.seq,
      commit_seq: seq,
      objects,
      streams,
    };
    // Clients take the header as a position of the namespace in the path.
    reply.code(201).header('x-commit-seq', String(source.seq)).send(fork);
  }

  @Route('POST /v1/:ns/merge', {
    capability: 'PUT',
    metric: 'merge',
    body: MergeDto,
    query: NoParameters,
    summary: 'Apply the changes of a fork since its creation or last merge, at one commit position',
    response: MergeView,
    headers: [...FENCE_HEADERS, ...IDEMPOTENCY_HEADERS],
    errors: [
      'conflict',
      'merge_conflict',
      'compacted',
      'fence_stale',
      'idempotency_key_reused',
      'overloaded',
      'storage_full',
      'quota_exceeded',
    ],
  })
  async merge(request: HttpRequest<MergeDto>, reply: FastifyReply): Promise<void> {
    const outcome = await this.engine.forks.merge(
      mergeRequest(request, this.authorizer),
      writeOptions(request.access),
    );
    const { commitSeq, results } = doneOf(reply, outcome);
    if (results[0]?.kind !== 'merged') throw new Error('the engine returned no result for a merge');
    const { counts, streams = 0 } = results[0];
    const merged: MergeView = { commit_seq: commitSeq, ...counts, ...(streams > 0 && { streams }) };
    reply.code(200).header('x-commit-seq', String(commitSeq)).send(merged);
  }
}

function positionView({ seq, tsMs }: TimedPosition): PositionView {
  return { commit_seq: seq, ts: tsMs === undefined ? null : new Date(tsMs).toISOString() };
}
