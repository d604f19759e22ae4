import { Body, Controller, Get, Inject, Post, Query, Req, Res } from '@nestjs/common';
import { RouteConfig } from '@nestjs/platform-fastify';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { TimedPosition } from '#contracts';
import { type Engine, PastReads } from '#replication';
import { accessOf, Authorizer } from '../../auth';
import { ENGINE } from '../../replication';
import { Describe } from '../openapi';
import {
  BODY_ERRORS,
  FENCE_HEADERS,
  GetParameters,
  IDEMPOTENCY_HEADERS,
  momentOf,
  readOptions,
} from '../requests/parameters';
import { sendPage } from '../responses/responses';
import { doneOf, WRITE_TIMEOUT } from '../writes/engine-writes';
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
@Controller('v1/:ns')
export class TimeController {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly authorizer: Authorizer,
  ) {}

  @Get('timeline')
  @RouteConfig({ capability: 'GET', operation: 'timeline' })
  @Describe({
    summary: 'Get the oldest and the newest moment at which the namespace can be read',
    status: 200,
    response: TimelineView,
    errors: ['compacted'],
  })
  async timeline(@Query() parameters: GetParameters, @Req() request: FastifyRequest): Promise<TimelineView> {
    const reads = new PastReads(this.engine, readOptions(parameters));
    const { oldest, newest, at, origin } = await reads.timeline(accessOf(request).ns, momentOf(parameters));
    return {
      oldest: positionView(oldest),
      newest: positionView(newest),
      at: positionView(at),
      forked_from: origin && { ns: origin.source.ns, at_seq: origin.source.seq, commit_seq: origin.seq },
    };
  }

  @Get('diff')
  @RouteConfig({ capability: 'GET', operation: 'diff' })
  @Describe({
    summary: 'List the objects that differ between two moments, or between two namespaces',
    status: 200,
    response: DifferenceView,
    isArray: true,
    errors: ['compacted'],
  })
  async diff(
    @Query() parameters: DiffParameters,
    @Req() request: FastifyRequest,
    @Res() reply: FastifyReply,
  ): Promise<void> {
    const access = accessOf(request);
    if (parameters.with !== undefined) this.authorizer.authorizeNamespace(parameters.with, access);
    // `min_seq` is a position of one namespace, which the other may never reach.
    const reads = new PastReads(this.engine, readOptions(parameters.with === undefined ? parameters : {}));
    sendPage(reply, await readDiff(reads, access.ns, parameters));
  }

  @Post('fork')
  @RouteConfig({ capability: 'GET', operation: 'fork' })
  @Describe({
    summary: 'Copy the namespace at one moment into a new, independent namespace',
    status: 201,
    response: ForkView,
    headers: IDEMPOTENCY_HEADERS,
    errors: [
      ...BODY_ERRORS,
      'namespace_not_empty',
      'conflict',
      'compacted',
      'overloaded',
      'storage_full',
      'quota_exceeded',
    ],
  })
  async fork(
    @Body() body: ForkDto,
    @Req() request: FastifyRequest,
    @Res() reply: FastifyReply,
  ): Promise<void> {
    const { origin, isReplayed } = await this.engine.forks.fork(
      forkRequest(body, request, this.authorizer),
      WRITE_TIMEOUT,
    );
    if (isReplayed) reply.header('idempotency-replayed', 'true');
    const { source, seq, copied } = origin;
    const { objects, streams } = copied;
    const fork: ForkView = {
      ns: body.to,
      from: source.ns,
      at_seq: source.seq,
      commit_seq: seq,
      objects,
      streams,
    };
    // Clients take the header as a position of the namespace in the path.
    reply.code(201).header('x-commit-seq', String(source.seq)).send(fork);
  }

  @Post('merge')
  @RouteConfig({ capability: 'PUT', operation: 'merge' })
  @Describe({
    summary: 'Apply the changes of a fork since its creation or last merge, at one commit position',
    status: 200,
    response: MergeView,
    headers: [...FENCE_HEADERS, ...IDEMPOTENCY_HEADERS],
    errors: [
      ...BODY_ERRORS,
      'merge_conflict',
      'compacted',
      'fence_stale',
      'idempotency_key_reused',
      'overloaded',
      'storage_full',
      'quota_exceeded',
    ],
  })
  async merge(
    @Body() body: MergeDto,
    @Req() request: FastifyRequest,
    @Res() reply: FastifyReply,
  ): Promise<void> {
    const outcome = await this.engine.forks.merge(
      mergeRequest(body, request, this.authorizer),
      WRITE_TIMEOUT,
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
