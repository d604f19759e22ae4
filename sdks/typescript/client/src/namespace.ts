import { type BatchSend, isOnObject, isSend, withRunIds } from './batch-sends.js';
import type { CallOrder } from './call-order.js';
import { checkDeletion, checkFilter, checkOperations, checkReadFilter } from './conditions.js';
import {
  CHECK_ENDPOINT,
  ConfigurationError,
  ConflictError,
  LeaseHeldError,
  PayloadTooLargeError,
  ProtocolError,
} from './errors.js';
import { encodedId, randomId } from './ids.js';
import { leaseTimeMs } from './lease/clock.js';
import { type Fence, fenceHeaders } from './lease/fence.js';
import { Lease, type LeaseRecord, RENEWALS_PER_TTL } from './lease/lease.js';
import type { LeaseOptions } from './lease/options.js';
import { TASK_VERSIONS } from './lease/task-version.js';
import { Mirror, type MirrorOptions } from './mirror.js';
import type {
  BatchCondition,
  BatchOperation,
  BatchResult,
  Deleted,
  Deletion,
  Filter,
  MergeBody,
  Patch,
  PutObject,
  Query,
  StoredObject,
  Untyped,
  Version,
  Where,
} from './objects.js';
import type { Settings } from './options.js';
import { type Page, Pages, type PageOptions } from './pages.js';
import type {
  BatchOptions,
  CallOptions,
  GetOptions,
  PrefixOptions,
  ReadOptions,
  WriteOptions,
} from './request-options.js';
import type { RequestLimit } from './runs/protocol/request-limit.js';
import type { Embedder, SearchHit, SearchQuery } from './search.js';
import type { SessionPositions } from './session.js';
import type { Operation } from './sharing/format.js';
import type { SharedRequests } from './sharing/shared-requests.js';
import { traceHeaders } from './sharing/trace.js';
import {
  atParameters,
  type Difference,
  type DiffOptions,
  type Fork,
  type ForkOptions,
  type Merge,
  type MergeOptions,
  momentParameter,
  type Rewind,
  type RewindOptions,
  type Timeline,
} from './time.js';
import type { JsonAnswer, Sender } from './transport/sender.js';
import type { OutgoingRequest } from './transport/transport.js';
import { reasonOf, unlessAborted, wait } from './transport/waiting.js';
import type { AppendWindow } from './streams/append-window.js';
import { Stream, type StreamOptions } from './streams/stream.js';
import { hasLoneSurrogate, wellFormedJson } from './unicode.js';
import type { BookmarkEvent, ChangeEvent, ResyncEvent } from './watch/events.js';
import type { WatchOptions } from './watch/options.js';
import type { SharedConnection } from './watch/shared.js';
import { type VersionSource, Watch } from './watch/watch.js';
import {
  type Claimed,
  type ClaimOptions,
  type ClaimRecord,
  work,
  type WorkHandler,
  type WorkOptions,
} from './work.js';
import type { Erasure, ErasureOptions } from './erasure.js';

/** Longest delay between two attempts to acquire a held lease, whose holder may release it early. */
const LEASE_POLL_MS = 1_000;

const ERASURE_POLL_MS = 500;

/** The most ids that the server accepts in one request. */
const IDS_PER_REQUEST = 1_000;

/** Additional time for the response to a fork, merge or rewind, which may wait for others and copy much data. */
const COPY_MS = 300_000;

/** The parts of a client that all its namespaces use. */
export interface ClientParts {
  readonly sender: Sender;
  readonly requests: SharedRequests;
  readonly order: CallOrder;
  readonly appendWindow: AppendWindow;
  readonly retry: Settings['retry'];
  readonly session: SessionPositions | undefined;
  /** The connection of all watches; `undefined` if each has its own. */
  readonly watches: SharedConnection | undefined;
}

/** The events that a watch with these options yields. */
export type Watched<Body, Options extends WatchOptions> =
  | ChangeEvent<Body>
  | (Options extends { readonly bookmarks: true } ? BookmarkEvent : never)
  | (Options extends { readonly resync: 'continue' } ? ResyncEvent : never);

/** A view of one namespace whose objects have bodies of one type. Created by `client.namespace(ns)`. */
export class Namespace<Body = unknown> {
  /** @internal */
  constructor(
    private readonly client: ClientParts,
    /** The namespace. */
    readonly name: string,
    private readonly embedder?: Embedder,
    private readonly fence?: Fence,
  ) {}

  /**
   * Creates or replaces an object and resolves once the write is durable on a quorum. If the token does not grant `GET`,
   * every write returns only `id`, `ns` and `commit_seq`.
   */
  async put(object: PutObject<Body>, options?: WriteOptions): Promise<StoredObject<Body>> {
    return this.inOrder([object], options, async (turn) => {
      const { id, ...rest } = this.embedder ? await this.embedder.complete(object) : object;
      const body = wellFormedJson(rest);
      if (turn) await turn();
      // Without an id, the server generates one; the idempotency key prevents a retry from creating a second object.
      return id === undefined
        ? this.writeShared({ op: 'put' }, 'POST', '/objects', body, this.fenced(options))
        : this.writeObject('put', id, options, (all) =>
            this.writeShared({ op: 'put', id }, 'PUT', objectPath(id), body, all),
          );
    });
  }

  /** Returns the current version of an object, or an earlier one. Throws `NotFoundError` if there is none. */
  async get(id: string, options: GetOptions = {}): Promise<StoredObject<Body>> {
    const { at, atSeq, minSeq } = options;
    const path = objectPath(id);
    const staleSeq = this.staleSeq(options);
    // A position of the caller may lie in the future, and would hold up the other calls of a request.
    const isShared = at === undefined && atSeq === undefined && minSeq === undefined;
    const operation = { op: 'get', id, minSeq: staleSeq } as const;
    const { json } = await (isShared
      ? this.send(
          'GET',
          withQuery(path, consistency(staleSeq)),
          undefined,
          callHeaders(options),
          options,
          operation,
        )
      : this.read('GET', path, atParameters(options), options));
    return objectOf<StoredObject<Body>>(json);
  }

  /**
   * Returns the objects with these ids, in the same order, and `null` for each id without an object. Sends several
   * requests if there are many ids, or if the objects are large.
   */
  async getMany(
    ids: readonly string[],
    options: ReadOptions = {},
  ): Promise<readonly (StoredObject<Body> | null)[]> {
    ids.forEach(checkCharacters);
    if (ids.length > IDS_PER_REQUEST) return this.getHalves(ids, IDS_PER_REQUEST, options);
    try {
      return pageOf<StoredObject<Body> | null>(await this.read('POST', '/get', {}, options, { ids })).items;
    } catch (error) {
      if (!(error instanceof PayloadTooLargeError) || ids.length < 2) throw error;
      return this.getHalves(ids, Math.ceil(ids.length / 2), options);
    }
  }

  private async getHalves(
    ids: readonly string[],
    middle: number,
    options: ReadOptions,
  ): Promise<readonly (StoredObject<Body> | null)[]> {
    const first = await this.getMany(ids.slice(0, middle), options);
    return [...first, ...(await this.getMany(ids.slice(middle), options))];
  }

  /** Returns an object as of a commit position or a time. */
  at(moment: number | Date | string, id: string, options?: ReadOptions): Promise<StoredObject<Body>> {
    return this.get(id, { ...options, ...(typeof moment === 'number' ? { atSeq: moment } : { at: moment }) });
  }

  /** Applies a merge patch or, given an array, a JSON patch. Throws `NotFoundError` if there is no such object. */
  async patch<const Given extends Patch = never>(
    id: string,
    patch: Patch<Body> | Untyped<Given, 'body', MergeBody<Body>>,
    options?: WriteOptions,
  ): Promise<StoredObject<Body>> {
    const type = Array.isArray(patch) ? 'application/json-patch+json' : 'application/merge-patch+json';
    return this.inOrder([{ id }], options, async (turn) => {
      const body = wellFormedJson(this.embedder ? await this.embedder.complete(patch) : patch);
      if (turn) await turn();
      return this.writeObject('patch', id, options, (all) =>
        this.writeShared({ op: 'patch', id }, 'PATCH', objectPath(id), body, all, type),
      );
    });
  }

  /** Deletes an object. Throws `NotFoundError` if there is no such object. */
  async delete(id: string, options?: WriteOptions): Promise<Deleted> {
    checkDeletion(options);
    const send = async (all: WriteOptions | undefined): Promise<Deleted> => {
      const response = await this.send('DELETE', objectPath(id), undefined, conditionHeaders(all), options, {
        op: 'delete',
        id,
      });
      return { commit_seq: positionOf(response) ?? 0 };
    };
    return this.inOrder([{ id }], options, async (turn) => {
      if (turn) await turn();
      return this.writeObject('delete', id, options, send);
    });
  }

  /**
   * Deletes the objects that match a filter: at most 10,000, all at one commit position. If more match, the result says
   * so.
   */
  async deleteMatching<const Given extends Filter = never>(
    filter: Filter<Body> | Untyped<Given, 'where', Where<Body>>,
    options?: BatchOptions,
  ): Promise<Deletion> {
    checkFilter(filter);
    return this.writeMatching('POST', '/delete', filter, this.fenced(options));
  }

  /** Erases every matching version, and all earlier versions of the same object, from the files of every node. */
  async erase<const Given extends Filter = never>(
    filter: Filter<Body> | Untyped<Given, 'where', Where<Body>>,
    options: ErasureOptions = {},
  ): Promise<Erasure> {
    checkFilter(filter);
    const all = options.runsOf === undefined ? filter : { ...filter, runs_of: options.runsOf };
    const started = await this.writeMatching<Erasure>('POST', '/erase', all, options);
    return options.wait ? this.erasure(started.id, options) : started;
  }

  /** Returns the progress of an erasure and, once it is done, its receipt. */
  async erasure(id: string, options: ErasureOptions = {}): Promise<Erasure> {
    for (;;) {
      const { json } = await this.send(
        'GET',
        `/erasures/${encodedId(id)}`,
        undefined,
        callHeaders(options),
        options,
      );
      const erasure = objectOf<Erasure>(json);
      if (!options.wait || erasure.state === 'done') return erasure;
      await wait(ERASURE_POLL_MS, options.signal);
    }
  }

  /** Deletes all objects of the namespace. Their history stays readable until its retention ends. */
  async deleteAll(options?: BatchOptions): Promise<Deletion> {
    let deleted = 0;
    for (let request = 1; ; request++) {
      const key = options?.idempotencyKey;
      const once = key === undefined ? options : { ...options, idempotencyKey: `${key}-${request}` };
      const part = await this.writeMatching<Deletion>('DELETE', '', undefined, this.fenced(once));
      deleted += part.deleted;
      if (!part.more) return { ...part, deleted };
    }
  }

  /** Lists objects in order of their ids. */
  list(options: GetOptions & PageOptions & { readonly prefix?: string } = {}): Pages<StoredObject<Body>> {
    const { prefix } = options;
    return this.pages(
      '/objects',
      { ...(prefix !== undefined && { prefix }), ...atParameters(options) },
      options,
    );
  }

  /** Returns the objects that match all conditions of a query. */
  query<const Given extends Query = never>(
    query: Query<Body> | Untyped<Given, 'where', Where<Body>>,
    options: GetOptions & PageOptions = {},
  ): Pages<StoredObject<Body>> {
    return new Pages(async (limit, cursor) => {
      checkReadFilter(query);
      const body = { ...query, limit, ...(cursor !== undefined && { cursor }) };
      return pageOf(await this.read('POST', '/query', atParameters(options), options, body));
    }, options);
  }

  /** Returns the objects that best match a text, a vector or both, the best first. A string is short for `{ text }`. */
  async search<const Given extends Filter = never>(
    query:
      string | SearchQuery<Body> | (SearchQuery & { readonly filter: Untyped<Given, 'where', Where<Body>> }),
    options: ReadOptions = {},
  ): Promise<readonly SearchHit<Body>[]> {
    const given = typeof query === 'string' ? { text: query } : query;
    if (given.filter) checkFilter(given.filter);
    const own = given.vector && typeof given.vector !== 'string' ? Array.from(given.vector) : given.vector;
    const vector = own ?? (await this.embedder?.vectorOf(given.text ?? ''));
    return pageOf<SearchHit<Body>>(await this.read('POST', '/search', {}, options, { ...given, vector }))
      .items;
  }

  /** Returns the number of objects that match a filter. */
  async count<const Given extends Filter = never>(
    filter: Filter<Body> | Untyped<Given, 'where', Where<Body>> = {},
    options: GetOptions = {},
  ): Promise<number> {
    checkReadFilter(filter);
    const body = { ...filter, count: true, fields: [], limit: 1 };
    const { headers } = await this.read('POST', '/query', atParameters(options), options, body);
    const total = headers.get('x-total-count');
    if (total === null) throw new ProtocolError(`the response has no X-Total-Count; ${CHECK_ENDPOINT}`);
    return Number(total);
  }

  /**
   * Lists the distinct next segments of ids: the text between `prefix` and the next `delimiter`. With the ids `a/1`,
   * `a/2` and `b`, it yields `a` and `b`.
   */
  prefixes(options: ReadOptions & PageOptions & PrefixOptions = {}): Pages<string> {
    const { prefix, delimiter } = options;
    const search = { ...(prefix !== undefined && { prefix }), ...(delimiter !== undefined && { delimiter }) };
    return this.pages('/prefixes', search, options);
  }

  /** Lists the versions of an object, newest first. */
  history(id: string, options: ReadOptions & PageOptions = {}): Pages<Version<Body>> {
    return this.pages(`${objectPath(id)}/history`, {}, options);
  }

  /** Returns the oldest and the newest moment that can be read, and the origin of a fork. */
  async timeline(options: GetOptions = {}): Promise<Timeline> {
    return objectOf<Timeline>((await this.read('GET', '/timeline', atParameters(options), options)).json);
  }

  /** Lists the objects that differ between two moments, or between this namespace and another, in order of their ids. */
  diff(options: DiffOptions): Pages<Difference<Body>> {
    const { from, to, with: other, prefix } = options;
    const search = {
      ...momentParameter('from', from),
      ...momentParameter('to', to),
      ...(other !== undefined && { with: other }),
      ...(prefix !== undefined && { prefix }),
    };
    return this.pages('/diff', search, options);
  }

  /**
   * Copies this namespace, as it is now or was at a moment, into the independent namespace `to`. Throws
   * `NamespaceNotEmptyError` if that has objects, streams or leases.
   */
  async fork(to: string, options: ForkOptions = {}): Promise<Fork> {
    const body = { to, at_seq: options.atSeq, at: options.at };
    const { json } = await this.send('POST', '/fork', body, writeHeaders(options), {
      ...options,
      waitMs: COPY_MS,
    });
    const fork = objectOf<Fork>(json);
    this.client.session?.saw(to, fork.commit_seq);
    return fork;
  }

  /**
   * Applies the changes of a fork since its creation or its last merge, at one commit position. Throws
   * `MergeConflictError` and changes nothing if both sides changed an object, unless `onConflict` resolves that.
   */
  async merge(from: string, options: MergeOptions = {}): Promise<Merge> {
    const body = { from, on_conflict: options.onConflict };
    const headers = writeHeaders(this.fenced(options));
    return objectOf<Merge>(
      (await this.send('POST', '/merge', body, headers, { ...options, waitMs: COPY_MS })).json,
    );
  }

  /**
   * Returns the objects to a moment of the history by new commits, and stops the unfinished runs. Streams and the ids below
   * `runs/` don't return. Throws `CompactedError` if the history no longer has that moment.
   */
  async rewind(options: RewindOptions): Promise<Rewind> {
    const body = { at_seq: options.atSeq, at: options.at };
    const headers = writeHeaders(options);
    const { json } = await this.inOrder({ prefix: '' }, options, async (turn) => {
      if (turn) await turn();
      return this.send('POST', '/rewind', body, headers, { ...options, waitMs: COPY_MS });
    });
    return objectOf<Rewind>(json);
  }

  /** Applies up to 128 operations atomically, at one commit position. Up to 64 of them can send a run. */
  async batch(
    operations: readonly (BatchOperation | BatchSend)[],
    options?: BatchOptions,
  ): Promise<BatchResult> {
    checkOperations(operations);
    for (const { id } of operations) if (id !== undefined) checkCharacters(id);
    const hasSend = operations.some(isSend);
    const given = hasSend ? withRunIds(operations, options?.idempotencyKey) : operations;
    return this.inOrder(operations, options, async (turn) => {
      const ops = this.embedder ? await this.embedder.completeAll(given) : given;
      const unchanged = wellFormedJson({ ops });
      if (turn) await turn();
      const fenced = this.fenced(options);
      return this.guarded(ops.filter(isOnObject), fenced, (condition, target) => {
        const all = target && ops.map((one) => (one === target ? { ...one, ...condition } : one));
        const body = all ? wellFormedJson({ ops: all }) : unchanged;
        if (hasSend) return this.sendingBatch(body, fenced);
        return this.writeShared<BatchResult>({ op: 'batch' }, 'POST', '/batch', body, fenced);
      });
    });
  }

  /** Yields every change once and in order, and reconnects as needed, until the loop ends. */
  watch<const Options extends WatchOptions = WatchOptions>(
    options?: Options,
  ): AsyncGenerator<Watched<Body, Options>, void, undefined> {
    const watch = this.watchOf(options ?? {}, (id, atSeq, signal) => this.get(id, { atSeq, signal }));
    return watch.events() as AsyncGenerator<Watched<Body, Options>, void, undefined>;
  }

  private watchOf(options: WatchOptions, versionAt?: VersionSource): Watch {
    const { sender, retry, watches } = this.client;
    return new Watch({ sender, retry, shared: watches, versionAt }, this.name, options);
  }

  /** Keeps an up-to-date copy of the namespace, or of the result of a query, in memory. */
  mirror({ signal, ...filter }: MirrorOptions = {}): Mirror<Body> {
    const options = { ...filter, initial: true, bookmarks: true, resync: 'continue' } as const;
    return new Mirror<Body>((stop) => this.watchOf({ ...options, signal: stop }).events(), filter, signal);
  }

  /** Returns an object that writes and reads a stream: `ns.stream<string>('answer-1')` for one that has text. */
  stream<Chunk = unknown>(id: string, options?: StreamOptions): Stream<Chunk> {
    return new Stream<Chunk>(this.client, this.name, id, options);
  }

  /** Acquires a lease and renews it until it is released: `await using lease = await ns.lease('key')`. */
  async lease(key: string, options: LeaseOptions = {}): Promise<Lease> {
    const { ttlSeconds = 30, owner = randomId(), waitMs = 0, signal } = options;
    checkCharacters(key);
    const deadlineMs = performance.now() + waitMs;
    for (;;) {
      const requestedMs = leaseTimeMs();
      try {
        const body = { key, owner, ttl: ttlSeconds };
        let hasTimedOut = false;
        const observed = { ...options, onTimeout: () => (hasTimedOut = true) };
        const record = await this.write<LeaseRecord>('POST', '/lease/acquire', body, observed);
        if (hasTimedOut) return await this.acquireAgain(record, ttlSeconds, signal);
        return new Lease(record, this.leaseRequests(), ttlSeconds, requestedMs);
      } catch (error) {
        if (!(error instanceof LeaseHeldError) || performance.now() >= deadlineMs) throw error;
        const expiresInMs = Date.parse(error.expiresAt ?? '') - Date.now();
        const pollMs = Math.min(
          Math.max(Number.isNaN(expiresInMs) ? LEASE_POLL_MS : expiresInMs, 20),
          LEASE_POLL_MS,
        );
        // A random delay spreads the requests of clients that wait for the same lease.
        const remainingMs = deadlineMs - performance.now();
        await wait(Math.max(0, Math.min(pollMs / 2 + (Math.random() * pollMs) / 2, remainingMs)), signal);
      }
    }
  }

  /**
   * Runs `work` while holding a lease, then releases it. Writes through `view` succeed only while the lease is held.
   * If the lease is lost, `lease.signal` is aborted, and the call rejects with the reason once `work` has finished.
   */
  async withLease<Result>(
    key: string,
    options: LeaseOptions,
    work: (lease: Lease, view: Namespace<Body>) => Promise<Result>,
  ): Promise<Result> {
    const lease = await this.lease(key, options);
    try {
      const result = await work(lease, this.fencedBy(lease));
      lease.throwIfLost();
      return result;
    } finally {
      await lease.release();
    }
  }

  /**
   * Claims the first objects that match, are due and are not leased, in order of their ids. Each has a lease whose key is
   * its id. Returns an empty list if there is none in time.
   */
  async claim(options: ClaimOptions = {}): Promise<readonly Claimed<Body>[]> {
    const { filter, limit, waitMs = 0, ttlSeconds = 30, owner = randomId() } = options;
    if ('filter' in options) checkFilter(filter);
    const requestedMs = leaseTimeMs();
    const body = {
      owner,
      ttl: ttlSeconds,
      ...(filter && { filter }),
      ...(limit !== undefined && { limit }),
      ...(options.fair && { fair: true }),
      wait_seconds: Math.ceil(waitMs / 1_000),
    };
    let hasTimedOut = false;
    const observed = { ...options, waitMs, onTimeout: () => (hasTimedOut = true) };
    const answer = await this.send('POST', '/claim', body, writeHeaders(options), observed);
    if (answer.json === undefined) return [];
    const { items } = pageOf<ClaimRecord<Body>>(answer);
    if (hasTimedOut) return this.claimAgain(items, ttlSeconds, options.signal);
    return items.map(({ object, lease }) => ({
      object,
      lease: this.claimedLease(lease, ttlSeconds, requestedMs),
    }));
  }

  /** Holds a lease that began at an unknown moment of a wait. After a long one, it is renewed at once. @internal */
  claimedLease(record: LeaseRecord, ttlSeconds: number, requestedMs: number, limit?: RequestLimit): Lease {
    const sinceMs = Math.max(requestedMs, leaseTimeMs() - (ttlSeconds * 1_000) / RENEWALS_PER_TTL);
    const requests = this.leaseRequests();
    const renew: typeof requests.renew = (lease, ttl, limits) => {
      const send = (): Promise<LeaseRecord> => requests.renew(lease, ttl, limits);
      return limit ? limit.run(send, limits.attemptMs) : send();
    };
    return new Lease(record, { ...requests, renew }, ttlSeconds, sinceMs, requestedMs);
  }

  /**
   * Processes tasks until `signal` is aborted: claims them, renews their leases, writes the results, and retries failed
   * ones with increasing delays. Each result is written once, even if workers and nodes crash. After `maxAttempts`
   * consecutive failures, a task gets the tags `work: failed` and `error`, and waits until it is restarted.
   */
  work(handler: WorkHandler<Body, Namespace<Body>>, options: WorkOptions = {}): Promise<void> {
    return work(this, handler, options);
  }

  /** Returns the holder of a lease. Throws `NotFoundError` if no client holds it. */
  async leaseHolder(key: string, options?: CallOptions): Promise<LeaseRecord> {
    const path = `/lease/${encodeURIComponent(key)}`;
    const { json } = await this.send('GET', path, undefined, callHeaders(options), options);
    return objectOf<LeaseRecord>(json);
  }

  /** Returns a view of this namespace whose writes succeed only while the lease is held. */
  fencedBy(lease: Fence): Namespace<Body> {
    return new Namespace(this.client, this.name, this.embedder, lease);
  }

  private fenced(options: WriteOptions | undefined): WriteOptions | undefined {
    return this.fence === undefined ? options : { ...options, lease: options?.lease ?? this.fence };
  }

  /**
   * Makes the writes to an object take effect in the order of their calls. `write` encodes its arguments, which the
   * caller may change later, and then awaits `turn`, if an earlier write is still running.
   */
  private inOrder<Result>(
    targets: readonly { readonly id?: string | undefined }[] | { readonly prefix: string },
    options: CallOptions | undefined,
    write: (turn: (() => Promise<unknown>) | undefined) => Promise<Result>,
  ): Promise<Result> {
    const keys =
      'prefix' in targets
        ? { prefix: `${this.name}\n${targets.prefix}` }
        : targets.filter(({ id }) => id !== undefined).map(({ id }) => `${this.name}\n${id}`);
    return this.client.order.start(keys, (turn) =>
      write(turn && (() => unlessAborted(turn, options?.signal))),
    );
  }

  /** Sends a write that can affect every object with the prefix of a filter. */
  private writeMatching<Result>(
    method: string,
    path: string,
    filter: { readonly prefix?: string | undefined } | undefined,
    options: WriteOptions | undefined,
  ): Promise<Result> {
    const body = filter && wellFormedJson(filter);
    return this.inOrder({ prefix: filter?.prefix ?? '' }, options, async (turn) => {
      if (turn) await turn();
      return this.write(method, path, body, options);
    });
  }

  private writeObject<Result extends Deleted>(
    op: 'put' | 'patch' | 'delete',
    id: string,
    options: WriteOptions | undefined,
    send: (options: WriteOptions | undefined) => Promise<Result>,
  ): Promise<Result> {
    const fenced = this.fenced(options);
    if (fenced?.lease === undefined) return send(fenced);
    const operation = { op, id, if_match: fenced.ifMatch, if_none_match: fenced.ifNoneMatch };
    return this.guarded([operation], fenced, (condition) =>
      send(
        condition ? { ...fenced, ifMatch: condition.if_match, ifNoneMatch: condition.if_none_match } : fenced,
      ),
    );
  }

  /** If a worker writes its task, passes the condition that protects a newer version, and the operation that needs it. */
  private guarded<Result extends Deleted>(
    operations: readonly (Pick<BatchOperation, 'op' | 'id'> & BatchCondition)[],
    options: WriteOptions | undefined,
    send: (condition?: BatchCondition, target?: object) => Promise<Result>,
  ): Promise<Result> {
    const version = options?.lease && TASK_VERSIONS.get(options.lease);
    const target = version && operations.find(({ id }) => id === version.id);
    if (!target) return send();
    return version.write(target, async (condition) => {
      if (condition === undefined || options.idempotencyKey === undefined) return send(condition, target);
      // A later run repeats the write with the same key, so the condition must not be part of it.
      await this.write('POST', '/batch', { ops: [{ op: 'check', id: version.id, ...condition }] });
      return send();
    });
  }

  /**
   * Replaces a lease whose request had an attempt that timed out. That attempt may have used up most of the TTL. The new
   * fencing token also protects a claim: a frozen node that recovers releases the leases of abandoned claims.
   */
  private async acquireAgain(
    { key, owner }: LeaseRecord,
    ttl: number,
    signal: AbortSignal | undefined,
  ): Promise<Lease> {
    const requestedMs = leaseTimeMs();
    const record = await this.write<LeaseRecord>(
      'POST',
      '/lease/acquire',
      { key, owner, ttl },
      signal && { signal },
    );
    return new Lease(record, this.leaseRequests(), ttl, requestedMs);
  }

  private async claimAgain(
    items: readonly ClaimRecord<Body>[],
    ttl: number,
    signal: AbortSignal | undefined,
  ): Promise<Claimed<Body>[]> {
    const kept: Claimed<Body>[] = [];
    for (const { object, lease } of items) {
      const { key, owner, token } = lease;
      try {
        // The renewal proves that no other worker has had the object.
        await this.write('POST', '/lease/renew', { key, owner, token, ttl }, signal && { signal });
        kept.push({ object, lease: await this.acquireAgain(lease, ttl, signal) });
      } catch (error) {
        if (error instanceof ConflictError) continue;
        for (const one of kept) one.lease.letExpire();
        throw error;
      }
    }
    return kept;
  }

  private leaseRequests(): ConstructorParameters<typeof Lease>[1] {
    return {
      held: this.client.sender.tokens.leases,
      renew: ({ key, owner, token }, ttl, limits) =>
        this.write('POST', '/lease/renew', { key, owner, token, ttl }, limits),
      release: async ({ key, owner, token }) => {
        await this.send('POST', '/lease/release', { key, owner, token }, writeHeaders(undefined));
      },
    };
  }

  private pages<Item>(
    path: string,
    search: Record<string, string>,
    options: ReadOptions & PageOptions,
  ): Pages<Item> {
    return new Pages(async (limit, cursor) => {
      const paged = { ...search, limit: `${limit}`, ...(cursor !== undefined && { cursor }) };
      return pageOf(await this.read('GET', path, paged, options));
    }, options);
  }

  private async write<Result>(
    method: string,
    path: string,
    body: object | string | undefined,
    options?: WriteOptions,
  ): Promise<Result> {
    return objectOf<Result>((await this.send(method, path, body, writeHeaders(options), options)).json);
  }

  /** The server accepts no send in a shared request. */
  private async sendingBatch(body: string, options: WriteOptions | undefined): Promise<BatchResult> {
    const headers = { ...writeHeaders(options), ...traceHeaders() };
    return objectOf<BatchResult>((await this.send('POST', '/batch', body, headers, options)).json);
  }

  /** Sends a write that can share a request with others. */
  private async writeShared<Result>(
    operation: Operation,
    method: string,
    path: string,
    body: string,
    options: WriteOptions | undefined,
    contentType?: string,
  ): Promise<Result> {
    const headers = conditionHeaders(options);
    if (contentType !== undefined) headers['content-type'] = contentType;
    return objectOf<Result>((await this.send(method, path, body, headers, options, operation)).json);
  }

  private read(
    method: string,
    path: string,
    search: Record<string, string>,
    options: ReadOptions,
    body?: object,
  ): Promise<JsonAnswer> {
    const all = { ...search, ...consistency(this.staleSeq(options)) };
    return this.send(method, withQuery(path, all), body, callHeaders(options), options);
  }

  /** Returns the commit position that a stale read must reflect, or `undefined` for a linearizable read. */
  private staleSeq({ consistency: given, minSeq }: ReadOptions): number | undefined {
    if (this.client.session?.mayHaveDropped(this.name)) return undefined;
    const seen = this.client.session?.get(this.name);
    const kind = given ?? (seen === undefined && minSeq === undefined ? 'linearizable' : 'stale');
    return kind === 'linearizable' ? undefined : Math.max(minSeq ?? 0, seen ?? 0);
  }

  private async send(
    method: string,
    path: string,
    body: object | string | undefined,
    headers: Record<string, string>,
    options?: CallOptions & Pick<OutgoingRequest, 'waitMs' | 'attemptMs' | 'onTimeout'>,
    operation?: Operation,
  ): Promise<JsonAnswer> {
    if (options?.signal?.aborted) throw reasonOf(options.signal);
    if (body !== undefined) headers['content-type'] ??= 'application/json';
    const request = {
      method,
      path: `/v1/${encodeURIComponent(this.name)}${path}`,
      headers,
      ...(body !== undefined && { body: typeof body === 'string' ? body : wellFormedJson(body) }),
      ...(options?.waitMs !== undefined && { waitMs: options.waitMs }),
      ...(options?.attemptMs !== undefined && { attemptMs: options.attemptMs }),
      ...(options?.onTimeout && { onTimeout: options.onTimeout }),
    };
    const { sender, requests, session } = this.client;
    const signal = options?.signal;
    const response = await (operation
      ? requests.send(this.name, operation, request, signal)
      : sender.send(request, { signal }));
    const position = session && positionOf(response);
    if (position !== undefined) session?.saw(this.name, position);
    return response;
  }
}

const objectPath = (id: string): string => `/objects/${encodedId(id)}`;

const withQuery = (path: string, search: Record<string, string>): string =>
  Object.keys(search).length === 0 ? path : `${path}?${new URLSearchParams(search).toString()}`;

function consistency(staleSeq: number | undefined): Record<string, string> {
  if (staleSeq === undefined) return {};
  return { consistency: 'stale', ...(staleSeq > 0 && { min_seq: `${staleSeq}` }) };
}

/** With a replacement character, different ids would name the same object. */
function checkCharacters(id: string): void {
  if (hasLoneSurrogate(id))
    throw new ConfigurationError(`${JSON.stringify(id)} contains half of a character; use another id`);
}

export function callHeaders(options: CallOptions | undefined): Record<string, string> {
  return options?.requestId === undefined ? {} : { 'x-request-id': options.requestId };
}

function writeHeaders(options: WriteOptions | undefined): Record<string, string> {
  const headers = conditionHeaders(options);
  headers['idempotency-key'] ??= randomId();
  return headers;
}

/** Has an idempotency key only if the caller chose one. */
function conditionHeaders(options: WriteOptions | undefined): Record<string, string> {
  const headers = callHeaders(options);
  const key = options?.idempotencyKey ?? undefined;
  if (key !== undefined) headers['idempotency-key'] = key;
  if (options?.ifMatch !== undefined) headers['if-match'] = `"${options.ifMatch}"`;
  if (options?.ifNoneMatch) headers['if-none-match'] = options.ifNoneMatch;
  // If the lease is already known to be lost, no request is sent.
  if (options?.lease instanceof Lease) options.lease.signal.throwIfAborted();
  if (options?.lease !== undefined) Object.assign(headers, fenceHeaders(options.lease));
  return headers;
}

export function positionOf({ headers }: JsonAnswer): number | undefined {
  const position = Number(headers.get('x-commit-seq') ?? NaN);
  return Number.isSafeInteger(position) ? position : undefined;
}

export function objectOf<Result>(json: unknown): Result {
  if (typeof json === 'object' && json !== null && !Array.isArray(json)) return json as Result;
  throw new ProtocolError(`the response is not a JSON object; ${CHECK_ENDPOINT}`);
}

export function pageOf<Item>({ json, headers }: JsonAnswer): Page<Item> {
  if (!Array.isArray(json)) throw new ProtocolError(`the response is not a JSON array; ${CHECK_ENDPOINT}`);
  return { items: json as Item[], nextCursor: headers.get('x-next-cursor') ?? undefined };
}
