import { Body, Controller, Get, Post, Query, Req, Res } from '@nestjs/common';
import { RouteConfig } from '@nestjs/platform-fastify';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { accessOf } from '../../auth';
import { Describe } from '../openapi';
import { liveFilter } from '../query/live-filter';
import { BODY_ERRORS } from '../requests/parameters';
import { CombinedWatchesDto, LiveQueryDto, StartParameters, WatchParameters } from './watch.dto';
import { WatchService } from './watch.service';

const STREAM = { status: 200, contentType: 'text/event-stream' } as const;
const LAST_EVENT_ID = { name: 'Last-Event-ID', description: 'Resume after this event' };

@ApiTags('watch')
@Controller('v1')
export class WatchController {
  constructor(private readonly watcher: WatchService) {}

  @Get(':ns/watch')
  @RouteConfig({ capability: 'WATCH', operation: 'watch' })
  @Describe({
    ...STREAM,
    summary: 'Watch the changes of a namespace as server-sent events',
    headers: [LAST_EVENT_ID],
    errors: ['compacted', 'too_many_watchers'],
  })
  watch(
    @Query() { prefix, type, 'tag.': tags, ...start }: WatchParameters,
    @Req() request: FastifyRequest,
    @Res() reply: FastifyReply,
  ): Promise<void> {
    return this.watcher.watch({ prefix, type, tags }, start, request, reply);
  }

  @Post(':ns/watch')
  @RouteConfig({ capability: 'WATCH', operation: 'watch', emptyBody: {} })
  @Describe({
    ...STREAM,
    summary: 'Watch the result of a query as server-sent events',
    headers: [LAST_EVENT_ID],
    errors: [...BODY_ERRORS, 'compacted', 'too_many_watchers'],
  })
  liveQuery(
    @Body() { from_commit, initial, ...query }: LiveQueryDto,
    @Query() start: StartParameters,
    @Req() request: FastifyRequest,
    @Res() reply: FastifyReply,
  ): Promise<void> {
    const filter = liveFilter(accessOf(request).ns, query);
    const given = { from_commit: from_commit ?? start.from_commit, initial: initial ?? start.initial };
    return this.watcher.watch(filter, given, request, reply);
  }

  @Post('watch')
  @RouteConfig({ capability: 'WATCH', operation: 'watch' })
  @Describe({
    ...STREAM,
    summary: 'Watch many queries over one connection',
    path: [],
    headers: [{ ...LAST_EVENT_ID, description: 'Resume all watches after this event' }],
    errors: [...BODY_ERRORS, 'compacted', 'too_many_watchers'],
  })
  watchMany(
    @Body() watches: CombinedWatchesDto,
    @Req() request: FastifyRequest,
    @Res() reply: FastifyReply,
  ): Promise<void> {
    return this.watcher.watchMany(watches, request, reply);
  }
}
