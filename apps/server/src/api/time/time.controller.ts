import { Controller, Get, Inject, Query, Req, Res } from '@nestjs/common';
import { RouteConfig } from '@nestjs/platform-fastify';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { TimedPosition } from '#contracts';
import type { Engine } from '#replication';
import { accessOf, Authorizer } from '../../auth';
import { ENGINE } from '../../replication';
import { Describe } from '../openapi';
import { GetParameters, momentOf, readOptions } from '../parameters';
import { sendPage } from '../responses';
import { readDiff } from './diff';
import { PastReads } from './past-reads';
import { DifferenceView, DiffParameters, type PositionView, TimelineView } from './time.dto';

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
    const { oldest, newest, at } = await reads.timeline(accessOf(request).ns, momentOf(parameters));
    return { oldest: positionView(oldest), newest: positionView(newest), at: positionView(at) };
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
}

function positionView({ seq, tsMs }: TimedPosition): PositionView {
  return { commit_seq: seq, ts: tsMs === undefined ? null : new Date(tsMs).toISOString() };
}
