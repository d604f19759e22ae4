import { Inject, Injectable } from '@nestjs/common';
import type { Engine } from '#replication';
import { accessOf } from '../../auth';
import type { ApiReply, ApiRequest } from '../../http/exchange';
import { ENGINE } from '../../replication';
import { readOptions } from '../requests/parameters';
import { pauseIfSlow, typedParameters } from '../requests/validation';
import { rejection, sendPage } from '../responses/responses';
import { QUERY_FIELDS, QUERY_PARAMETERS, type QueryDto, QueryParameters, queryRequest } from './query.dto';

/** Runs a query, and sends its page with the optional count. */
@Injectable()
export class QueryService {
  constructor(@Inject(ENGINE) private readonly engine: Engine) {}

  async query(request: ApiRequest, reply: ApiReply): Promise<void> {
    const startMs = performance.now();
    const parameters: QueryParameters = QUERY_PARAMETERS.read(
      typedParameters(request.query, QueryParameters),
    );
    const query: QueryDto = QUERY_FIELDS.read(request.body);
    await pauseIfSlow(startMs);
    const { ns } = accessOf(request);
    const search = queryRequest(ns, query, parameters);
    const options = readOptions(parameters);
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
