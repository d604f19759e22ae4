import { Inject, Injectable } from '@nestjs/common';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { LIMITS, type QueryRequest } from '#contracts';
import type { Engine } from '#replication';
import { isUnfiltered } from '#state-machine';
import { accessOf } from '../../auth';
import { invalidField } from '../../http/errors';
import { ENGINE } from '../../replication';
import { denied, EngineWrites, refuseConditions, type Removed } from '../engine-writes';
import { readOptions } from '../parameters';
import { type FilterDto, queryRequest } from '../query/query.dto';
import { rejection } from '../responses';

interface Exchange {
  readonly request: FastifyRequest;
  readonly reply: FastifyReply;
}

/** A request continues to delete for this long. Then it responds with `more`, and the client repeats it. */
const DELETE_MS = 8_000;
/** Streams that one command deletes, and its timeout. */
const STREAMS = LIMITS.streamOperations;
const STREAMS_MS = 10_000;

/** Deletes all objects that match a filter, or all objects and streams of a namespace. */
@Injectable()
export class DeletionsService {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly writes: EngineWrites,
  ) {}

  async deleteMatching(filter: FilterDto, exchange: Exchange): Promise<void> {
    const query = deletionQuery(filter, exchange.request);
    send(exchange.reply, await this.deletePart(query, exchange, 0));
  }

  /** Deletes the objects in several commits. A request that ends early, or fails, can be repeated. */
  async deleteAll(exchange: Exchange): Promise<void> {
    const query = queryRequest(accessOf(exchange.request).ns, {});
    const endMs = performance.now() + DELETE_MS;
    let deleted = 0;
    for (let part = 0; ; part++) {
      const removed = await this.deletePart(query, exchange, part);
      deleted += removed.deleted;
      const isOver = performance.now() >= endMs;
      if (removed.more && !isOver) continue;
      const streams = removed.more ? 0 : await this.deleteStreams(query.ns);
      const more = removed.more || streams === STREAMS;
      if (!more || isOver) return send(exchange.reply, { ...removed, deleted: deleted + streams, more });
      deleted += streams;
    }
  }

  /** Deletes up to {@link STREAMS} streams, and returns their number. */
  private async deleteStreams(ns: string): Promise<number> {
    const { outcome } = await this.engine.read({ kind: 'streams', ns, limit: STREAMS }, readOptions({}));
    const ids = outcome.kind === 'streams' ? outcome.ids : [];
    const operations = ids.map((id) => ({ op: 'delete', id }) as const);
    if (ids.length > 0)
      await this.engine.write({ kind: 'streams', ns, operations }, { timeoutMs: STREAMS_MS });
    return ids.length;
  }

  private async deletePart(query: QueryRequest, exchange: Exchange, part: number): Promise<Removed> {
    refuseConditions(
      exchange.request.headers,
      ['if-match', 'if-none-match'],
      'does not apply to several objects',
    );
    const { ns } = query;
    const limit = LIMITS.deletedObjects;
    const request = { kind: 'matches', ns, query, limit: limit + 1, limitBytes: LIMITS.writeBytes } as const;
    const { outcome } = await this.engine.read(request, readOptions({}));
    if (outcome.kind === 'rejected') throw rejection(outcome);
    if (outcome.kind !== 'matches') throw new Error(`expected matches from the engine, got ${outcome.kind}`);
    const objects = outcome.matches.slice(0, limit);
    const hasMore = outcome.nextCursor !== undefined || outcome.matches.length > limit;
    return this.writes.remove(exchange, { ns, objects, hasMore }, { query, part });
  }
}

/** Checks the filter of a request that deletes or erases objects. */
export function deletionQuery(filter: FilterDto, request: FastifyRequest): QueryRequest {
  const { ns, capability } = accessOf(request);
  const query = queryRequest(ns, filter);
  // A missing value in the client's program must not delete everything.
  const hasConditions = Object.values(filter).some((value) => value !== undefined);
  if (hasConditions && isUnfiltered(query))
    throw invalidField('body', 'its conditions are empty; send {} to delete all objects');
  // The number of deleted objects reveals values in their bodies.
  if (filter.where && capability && !capability.operations.has('GET')) throw denied('GET');
  return query;
}

function send(reply: FastifyReply, { deleted, commitSeq, more }: Removed): void {
  reply.header('x-commit-seq', String(commitSeq));
  reply.code(200).send({ deleted, commit_seq: commitSeq, more });
}
