import { Controller, Inject } from '@nestjs/common';
import { ApiTags } from '@nestjs/swagger';
import type { Engine } from '#replication';
import type { ApiReply, ApiRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { ObjectView } from '../objects/object.view';
import { Route } from '../openapi';
import { readOptions } from '../requests/parameters';
import { rejection, sendPage } from '../responses/responses';
import { QueryDto, QueryParameters, queryRequest } from './query.dto';

@ApiTags('objects')
@Controller()
export class QueryController {
  constructor(@Inject(ENGINE) private readonly engine: Engine) {}

  @Route('POST /v1/:ns/query', {
    capability: 'GET',
    metric: 'query',
    isOnChannels: true,
    body: QueryDto,
    query: QueryParameters,
    summary: 'Query objects by tags, type, id prefix and values in the body (where)',
    response: ObjectView,
    isArray: true,
  })
  async query(request: ApiRequest<QueryDto, QueryParameters>, reply: ApiReply): Promise<void> {
    const { body: query, query: parameters } = request;
    const { ns } = request.access;
    const search = queryRequest(ns, query, parameters);
    const options = readOptions(request.access, parameters);
    const page = await this.engine.read(search, options);
    if (parameters.count ?? query.count) {
      const all = { ...search, cursor: undefined };
      const { outcome } = await this.engine.read({ kind: 'count', ns, query: all }, options);
      if (outcome.kind === 'rejected') throw rejection(outcome);
      if (outcome.kind !== 'count') throw new Error(`expected a count from the engine, got ${outcome.kind}`);
      reply.header('x-total-count', String(outcome.count));
    }
    sendPage(reply, page);
  }
}
