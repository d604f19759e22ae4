import { Inject, Injectable } from '@nestjs/common';
import type { FastifyReply } from 'fastify';
import {
  changesRuns,
  type CommitSeq,
  LIMITS,
  type QueryRequest,
  type RemoveCommand,
  RETRIES_LEVEL,
} from '#contracts';
import type { Caller, Engine } from '#replication';
import { isUnfiltered, matchesWholeThreads } from '#state-machine';
import { Authorizer } from '../../auth';
import { invalidField } from '../../http/errors';
import type { ApiReply, ApiRequest, HttpRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { type FilterDto, queryRequest } from '../query/query.dto';
import { fenceOf, refuseConditions } from '../requests/conditions';
import { idempotencyKeyOf, keyOfPart } from '../requests/idempotency-key';
import { readOptions } from '../requests/parameters';
import { provenanceOf } from '../requests/provenance';
import { rejection, sendJson } from '../responses/responses';
import { EngineWrites, writeOptions } from '../writes/engine-writes';
import { denied } from '../writes/permissions';

/** A request continues to delete for this long. Then it responds with `more`, and the client repeats it. */
const DELETE_MS = 8_000;

/** The result of deleting the objects that a query has found. */
interface Removed {
  readonly deleted: number;
  readonly commitSeq: CommitSeq;
  /** Whether further objects match. */
  readonly more: boolean;
  /** Whether this is the result of an earlier request with the same idempotency key. */
  readonly isReplayed: boolean;
}

type Found = Omit<RemoveCommand, 'kind'>;

/** Deletes all objects that match a filter, or all objects and streams of a namespace. */
@Injectable()
export class DeletionsService {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly writes: EngineWrites,
    private readonly authorizer: Authorizer,
  ) {}

  async deleteMatching(request: HttpRequest<FilterDto>, reply: FastifyReply): Promise<void> {
    const query = deletionQuery(request);
    refusePreconditions(request);
    const found = await this.findObjects(request.access, query);
    if (changesRuns({ kind: 'remove', ...found }) && !matchesWholeThreads(query))
      this.authorizer.authorizeRunsWrite(request.access);
    send(reply, await this.remove(request, reply, found, { requested: JSON.stringify(query), part: 0 }));
  }

  /**
   * Deletes the objects and then the streams in several commits. A request that ends early, or fails, can be repeated.
   *
   * Each part has an idempotency record, and its result alone decides whether another part follows. A retry therefore
   * ends at the same part as the first request, with the same response, and deletes nothing that was written since.
   */
  async deleteAll(request: HttpRequest, reply: FastifyReply): Promise<void> {
    const { ns } = request.access;
    refusePreconditions(request);
    const endMs = performance.now() + DELETE_MS;
    let deleted = 0;
    for (let part = 0; ; part++) {
      // An empty part records that the time is over.
      const found =
        performance.now() < endMs ? await this.findPart(request.access) : { ns, objects: [], hasMore: true };
      const removed = await this.deletePart(request, reply, found, part);
      deleted += removed.deleted;
      if (!removed.more || removed.deleted === 0) return send(reply, { ...removed, deleted });
    }
  }

  private async deletePart(
    request: HttpRequest,
    reply: FastifyReply,
    found: Found,
    part: number,
  ): Promise<Removed> {
    const description = { requested: 'delete namespace', part };
    const { streams, ...rest } = found;
    if (!streams || this.engine.commandLevel >= RETRIES_LEVEL)
      return this.remove(request, reply, found, description);
    // An older node can't delete streams in a removal. This one only checks the fence and the key.
    const removed = await this.remove(request, reply, rest, description);
    if (removed.isReplayed) return removed;
    const operations = streams.map((id) => ({ op: 'delete', id }) as const);
    await this.engine.write({ kind: 'streams', ns: found.ns, operations }, writeOptions(request.access));
    return { ...removed, deleted: streams.length };
  }

  /**
   * Deletes objects or streams that a read has found. `requested` describes the client's request for its idempotency
   * record. A request that consists of several `part`s numbers them from 0.
   */
  private async remove(
    request: HttpRequest,
    reply: FastifyReply,
    found: Found,
    { requested, part }: { readonly requested: string; readonly part: number },
  ): Promise<Removed> {
    const { headers } = request;
    const whole = idempotencyKeyOf(headers, () => Buffer.from(requested));
    const outcome = await this.writes.commit(request, reply, {
      kind: 'remove',
      ...found,
      idempotency: keyOfPart(whole, part),
      fence: fenceOf(headers),
      provenance: provenanceOf(request),
    });
    const [result] = outcome.results;
    if (result?.kind !== 'removed') throw new Error('the engine returned no result for a deletion');
    return {
      deleted: result.count,
      commitSeq: outcome.commitSeq,
      more: result.hasMore,
      isReplayed: outcome.replayed === true,
    };
  }

  /** Finds the next objects of a namespace, or its next streams if it has none. */
  private async findPart(caller: Caller): Promise<Found> {
    const { ns } = caller;
    const found = await this.findObjects(caller, queryRequest(ns, {}));
    if (found.hasMore) return found;
    const limit = LIMITS.streamOperations;
    const { outcome } = await this.engine.read(
      { kind: 'streams', ns, limit: limit + 1 },
      readOptions(caller),
    );
    const ids = outcome.kind === 'streams' ? outcome.ids : [];
    if (ids.length === 0) return found;
    if (found.objects.length > 0) return { ...found, hasMore: true };
    return { ...found, streams: ids.slice(0, limit), hasMore: ids.length > limit };
  }

  private async findObjects(caller: Caller, query: QueryRequest): Promise<Found> {
    const { ns } = query;
    const limit = LIMITS.deletedObjects;
    const request = { kind: 'matches', ns, query, limit: limit + 1, limitBytes: LIMITS.writeBytes } as const;
    const { outcome } = await this.engine.read(request, readOptions(caller));
    if (outcome.kind === 'rejected') throw rejection(outcome);
    if (outcome.kind !== 'matches') throw new Error(`expected matches from the engine, got ${outcome.kind}`);
    const hasMore = outcome.nextCursor !== undefined || outcome.matches.length > limit;
    return { ns, objects: outcome.matches.slice(0, limit), hasMore };
  }
}

function refusePreconditions({ headers }: ApiRequest): void {
  refuseConditions(headers, ['if-match', 'if-none-match'], 'does not apply to several objects');
}

/** Checks the filter of a request that deletes or erases objects. */
export function deletionQuery({ access, body: filter }: ApiRequest<FilterDto>): QueryRequest {
  for (const name of ['tags', 'type', 'prefix', 'id', 'where'] as const)
    if (filter[name] === null) throw invalidField(name, 'must not be null; set or omit it');
  const { ns, capability } = access;
  const query = queryRequest(ns, filter);
  // A missing value in the client's program must not delete everything.
  const hasConditions = Object.values(filter).some((value) => value !== undefined);
  if (hasConditions && isUnfiltered(query))
    throw invalidField('body', 'its conditions are empty; send {} to delete all objects');
  // The number of deleted objects reveals values in their bodies.
  if (filter.where && capability && !capability.operations.has('GET')) throw denied('GET', ns);
  return query;
}

function send(reply: ApiReply, { deleted, commitSeq, more }: Removed): void {
  sendJson(reply, commitSeq, JSON.stringify({ deleted, commit_seq: commitSeq, more }));
}
