import { Controller } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import type { FastifyReply } from 'fastify';
import type { HttpRequest } from '../../pipeline';
import { Route } from '../openapi';
import { liveFilter } from '../query/live-filter';
import { CombinedWatchesDto, LiveQueryDto, StartParameters, WatchParameters } from './watch.dto';
import { WatchService } from './watch.service';

const STREAM = { contentType: 'text/event-stream' } as const;
const LAST_EVENT_ID = { name: 'Last-Event-ID', description: 'Resume after this event' };

@ApiTags('watch')
@Controller()
export class WatchController {
  constructor(private readonly watcher: WatchService) {}

  @Route('GET /v1/:ns/watch', {
    capability: 'WATCH',
    metric: 'watch',
    query: WatchParameters,
    ...STREAM,
    summary: 'Watch the changes of a namespace as server-sent events',
    headers: [LAST_EVENT_ID],
    errors: ['compacted', 'too_many_watchers'],
  })
  watch(request: HttpRequest<unknown, WatchParameters>, reply: FastifyReply): Promise<void> {
    const { prefix, type, 'tag.': tags, ...start } = request.query;
    return this.watcher.watch({ prefix, type, tags }, start, request, reply);
  }

  @Route('POST /v1/:ns/watch', {
    capability: 'WATCH',
    metric: 'watch',
    emptyBody: {},
    body: LiveQueryDto,
    query: StartParameters,
    ...STREAM,
    summary: 'Watch the result of a query as server-sent events',
    headers: [LAST_EVENT_ID],
    errors: ['compacted', 'too_many_watchers'],
  })
  liveQuery(request: HttpRequest<LiveQueryDto, StartParameters>, reply: FastifyReply): Promise<void> {
    const { from_commit, initial, ...query } = request.body;
    const start = request.query;
    const filter = liveFilter(request.access.ns, query);
    const given = { from_commit: from_commit ?? start.from_commit, initial: initial ?? start.initial };
    return this.watcher.watch(filter, given, request, reply);
  }

  @Route('POST /v1/watch', {
    capability: 'WATCH',
    metric: 'watch',
    body: CombinedWatchesDto,
    ...STREAM,
    summary: 'Watch many queries over one connection',
    headers: [{ ...LAST_EVENT_ID, description: 'Resume all watches after this event' }],
    errors: ['compacted', 'too_many_watchers'],
  })
  watchMany(request: HttpRequest<CombinedWatchesDto>, reply: FastifyReply): Promise<void> {
    return this.watcher.watchMany(request.body, request, reply);
  }
}
