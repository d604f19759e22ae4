import { Inject, Injectable } from '@nestjs/common';
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { Engine } from '#replication';
import { accessOf } from '../../auth';
import { ENGINE } from '../../replication';
import { readOptions } from '../requests/parameters';
import { rejection, sendPage } from '../responses/responses';
import { type QueryDto, type QueryParameters, queryRequest } from './query.dto';

/** Runs a query, and sends its page with the optional count. */
@Injectable()
export class QueryService {
  constructor(@Inject(ENGINE) private readonly engine: Engine) {}

  async query(
    query: QueryDto,
    parameters: QueryParameters,
    { request, reply }: { readonly request: FastifyRequest; readonly reply: FastifyReply },
  ): Promise<void> {
    const allowScan = parameters.allow_scan ?? query.allow_scan;
    const { ns } = accessOf(request);
    const moment = { at: parameters.at ?? query.at, at_seq: parameters.at_seq ?? query.at_seq };
    const search = queryRequest(ns, { ...query, ...moment, allow_scan: allowScan });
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
