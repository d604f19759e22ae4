import type { BatchSend } from './batch-sends.js';
import { CallOrder } from './call-order.js';
import { ConfigurationError } from './errors.js';
import { stringifyJson } from './json.js';
import type { Lease, LeaseRecord } from './lease/lease.js';
import type { LeaseOptions } from './lease/options.js';
import type { Mirror, MirrorOptions } from './mirror.js';
import { type ClientParts, Namespace, pageOf, type Watched } from './namespace.js';
import { NamespaceAdmin } from './namespace-admin.js';
import type {
  DeleteSettingsOptions,
  NamespaceSettings,
  SettingsOptions,
  StoredSettings,
} from './namespace-settings.js';
import type {
  BatchOperation,
  BatchResult,
  Deleted,
  Deletion,
  Filter,
  NamespaceTotals,
  Patch,
  PutObject,
  Query,
  StoredObject,
  Version,
} from './objects.js';
import { type ClientOptions, type Endpoint, settingsOf } from './options.js';
import { type PageOptions, Pages } from './pages.js';
import type {
  BatchOptions,
  CallOptions,
  GetOptions,
  PrefixOptions,
  ReadOptions,
  WriteOptions,
} from './request-options.js';
import { type RunPool, Runs, type RunsOptions } from './runs/runs.js';
import {
  Embedder,
  type NamespaceOptions,
  type SearchHit,
  type SearchQuery,
  type SearchSettings,
} from './search.js';
import { SessionPositions } from './session.js';
import { SharedRequests } from './sharing/shared-requests.js';
import { AppendWindow } from './streams/append-window.js';
import type { Stream, StreamOptions } from './streams/stream.js';
import type {
  Difference,
  DiffOptions,
  Fork,
  ForkOptions,
  Merge,
  MergeOptions,
  Rewind,
  RewindOptions,
  Timeline,
} from './time.js';
import { deriveToken, ParentToken, type TokenLimits } from './tokens.js';
import { transportFor } from './transport/carriers/selection.js';
import { type Answer, Sender } from './transport/sender.js';
import { CONNECTION_DEFAULTS } from './watch/connection.js';
import type { WatchOptions } from './watch/options.js';
import { SharedConnection } from './watch/shared.js';
import type { Claimed, ClaimOptions, WorkHandler, WorkOptions } from './work.js';
import type { Erasure, ErasureOptions, RemovalOptions } from './erasure.js';
import { attempts } from './runs/tenancy.js';

/**
 * A client of AgentState. It needs no closing.
 *
 * ```ts
 * import { Client } from '@agentstate/client';
 *
 * const client = new Client('http://127.0.0.1:8080');
 * await client.put('agent://demo', { id: 'task-1', body: { status: 'running' } });
 * for await (const event of client.watch('agent://demo', { initial: true })) console.log(event.type, event.id);
 * // PUT task-1
 * ```
 */
export class Client {
  readonly #options: ClientOptions;
  readonly #parts: ClientParts;
  readonly #token: ParentToken;
  readonly #admin: NamespaceAdmin;

  /**
   * Creates a client from endpoints, options or both: `new Client('http://a')`,
   * `new Client(['http://a', 'http://b'], options)` or `new Client({ endpoints, … })`. Omitted options come from the
   * environment or have defaults.
   */
  constructor(endpoints?: string | readonly (string | Endpoint)[] | ClientOptions, options?: ClientOptions) {
    const isOptions = typeof endpoints === 'object' && !Array.isArray(endpoints);
    const merged = isOptions ? { ...(endpoints as ClientOptions), ...options } : { ...options };
    const given = isOptions
      ? merged.endpoints
      : ((endpoints as ClientOptions['endpoints']) ?? merged.endpoints);
    this.#options = { ...merged, ...(given !== undefined && { endpoints: given }) };
    const settings = settingsOf(this.#options);
    const sender = new Sender(settings, transportFor(merged.fetch));
    attempts().endpoints.set(this, settings.endpoints);
    this.#token = new ParentToken(settings.token);
    this.#admin = new NamespaceAdmin(sender);
    this.#parts = {
      sender,
      requests: new SharedRequests(sender, settings),
      order: new CallOrder(),
      appendWindow: new AppendWindow(),
      watches: settings.shareWatches ? new SharedConnection(sender, CONNECTION_DEFAULTS) : undefined,
      retry: settings.retry,
      session: merged.session ? new SessionPositions() : undefined,
    };
  }

  /** Returns a view of one namespace whose objects have bodies of one type. */
  namespace<Body = unknown>(ns: string, options?: NamespaceOptions): Namespace<Body> {
    return new Namespace<Body>(this.#parts, ns, options?.embed && new Embedder(options.embed, options));
  }

  /**
   * Creates a client with the same options and `session: true`: the nearest replica may serve its reads, which always
   * reflect its earlier reads and writes.
   */
  session(): Client {
    return new Client({ ...this.#options, session: true });
  }

  /**
   * Returns the newest commit position that this session has seen. Another program can pass it to `saw`. A session keeps
   * the positions of the 10,000 namespaces that it has used last; its next read in any other is linearizable.
   */
  position(ns: string): number | undefined {
    return this.#parts.session?.get(ns);
  }

  /** Makes all later reads of this session reflect at least this commit position. */
  saw(ns: string, position: number): void {
    const { session } = this.#parts;
    if (session === undefined)
      throw new ConfigurationError('this client has no session; create one with client.session()');
    // The session may have dropped a newer position. Its next read is linearizable, so it reflects both.
    if (!session.mayHaveDropped(ns)) session.saw(ns, position);
  }

  /**
   * Creates or replaces an object and resolves once the write is durable on a quorum. If the token does not grant `GET`,
   * every write returns only `id`, `ns` and `commit_seq`.
   */
  put<Body>(ns: string, object: PutObject<Body>, options?: WriteOptions): Promise<StoredObject<Body>> {
    return this.namespace<Body>(ns).put(object, options);
  }

  /** Returns the current version of an object, or an earlier one. Throws `NotFoundError` if there is none. */
  get<Body = unknown>(ns: string, id: string, options?: GetOptions): Promise<StoredObject<Body>> {
    return this.namespace<Body>(ns).get(id, options);
  }

  /** Returns the objects with these ids, and `null` for each id without an object: see {@link Namespace.getMany}. */
  getMany<Body = unknown>(
    ns: string,
    ids: readonly string[],
    options?: ReadOptions,
  ): Promise<readonly (StoredObject<Body> | null)[]> {
    return this.namespace<Body>(ns).getMany(ids, options);
  }

  /** Returns an object as of a commit position or a time. */
  at<Body = unknown>(
    ns: string,
    moment: number | Date | string,
    id: string,
    options?: ReadOptions,
  ): Promise<StoredObject<Body>> {
    return this.namespace<Body>(ns).at(moment, id, options);
  }

  /** Applies a merge patch or, given an array, a JSON patch. Throws `NotFoundError` if there is no such object. */
  patch<Body = unknown>(
    ns: string,
    id: string,
    patch: Patch,
    options?: WriteOptions,
  ): Promise<StoredObject<Body>> {
    return this.namespace(ns).patch(id, patch, options) as Promise<StoredObject<Body>>;
  }

  /** Deletes an object. Throws `NotFoundError` if there is no such object. */
  delete(ns: string, id: string, options?: WriteOptions): Promise<Deleted> {
    return this.namespace(ns).delete(id, options);
  }

  /** Deletes the objects that match a filter, at most 10,000: see {@link Namespace.deleteMatching}. */
  deleteMatching(ns: string, filter: Filter, options?: BatchOptions): Promise<Deletion> {
    return this.namespace(ns).deleteMatching(filter, options);
  }

  /** Erases every matching version, and all earlier versions of the same object, from the files of every node. */
  erase(ns: string, filter: Filter, options?: ErasureOptions): Promise<Erasure> {
    return this.namespace(ns).erase(filter, options);
  }

  /** Returns the progress of an erasure and, once it is done, its receipt. */
  erasure(ns: string, id: string, options?: ErasureOptions): Promise<Erasure> {
    return this.namespace(ns).erasure(id, options);
  }

  /** Deletes all objects of a namespace. Their history stays readable until its retention ends. */
  deleteAll(ns: string, options?: BatchOptions): Promise<Deletion> {
    return this.namespace(ns).deleteAll(options);
  }

  /** Lists the namespaces with objects that the token may read, by name. */
  namespaces(options: CallOptions & PageOptions & { readonly prefix?: string } = {}): Pages<NamespaceTotals> {
    return new Pages(async (limit, cursor) => {
      const { prefix, requestId, signal } = options;
      const search = new URLSearchParams({
        limit: `${limit}`,
        ...(prefix !== undefined && { prefix }),
        ...(cursor !== undefined && { cursor }),
      });
      const headers: Record<string, string> = requestId === undefined ? {} : { 'x-request-id': requestId };
      return pageOf(await this.request('GET', `/v1/namespaces?${search.toString()}`, { headers, signal }));
    }, options);
  }

  /** Lists objects in order of their ids. */
  list<Body = unknown>(
    ns: string,
    options?: GetOptions & PageOptions & { readonly prefix?: string },
  ): Pages<StoredObject<Body>> {
    return this.namespace<Body>(ns).list(options);
  }

  /** Returns the objects that match all conditions of a query. */
  query<Body = unknown>(
    ns: string,
    query: Query,
    options?: GetOptions & PageOptions,
  ): Pages<StoredObject<Body>> {
    return this.namespace(ns).query(query, options) as Pages<StoredObject<Body>>;
  }

  /** Returns the objects that best match a text, a vector or both: see {@link Namespace.search}. */
  search<Body = unknown>(
    ns: string,
    query: string | SearchQuery,
    options?: ReadOptions,
  ): Promise<readonly SearchHit<Body>[]> {
    return this.namespace(ns).search(query, options) as Promise<readonly SearchHit<Body>[]>;
  }

  /** Sets the searchable fields of a namespace, and keeps its other settings. Needs a token with `ADMIN`. */
  async configureSearch(ns: string, settings: SearchSettings, options?: CallOptions): Promise<void> {
    await this.request('PUT', `/admin/namespaces/${encodeURIComponent(ns)}/search`, {
      ...options,
      body: settings,
    });
  }

  /** Returns the number of objects that match a filter. */
  count(ns: string, filter?: Filter, options?: GetOptions): Promise<number> {
    return this.namespace(ns).count(filter, options);
  }

  /** Lists the distinct next segments of ids: see {@link Namespace.prefixes}. */
  prefixes(ns: string, options?: ReadOptions & PageOptions & PrefixOptions): Pages<string> {
    return this.namespace(ns).prefixes(options);
  }

  /** Lists the versions of an object, newest first. */
  history<Body = unknown>(ns: string, id: string, options?: ReadOptions & PageOptions): Pages<Version<Body>> {
    return this.namespace<Body>(ns).history(id, options);
  }

  /** Returns the oldest and the newest moment that can be read, and the origin of a fork. */
  timeline(ns: string, options?: GetOptions): Promise<Timeline> {
    return this.namespace(ns).timeline(options);
  }

  /** Lists the objects that differ between two moments or namespaces: see {@link Namespace.diff}. */
  diff<Body = unknown>(ns: string, options: DiffOptions): Pages<Difference<Body>> {
    return this.namespace<Body>(ns).diff(options);
  }

  /** Copies a namespace at one moment into the namespace `to`: see {@link Namespace.fork}. */
  fork(ns: string, to: string, options?: ForkOptions): Promise<Fork> {
    return this.namespace(ns).fork(to, options);
  }

  /** Applies the changes of the fork `from` to its origin `ns`: see {@link Namespace.merge}. */
  merge(ns: string, from: string, options?: MergeOptions): Promise<Merge> {
    return this.namespace(ns).merge(from, options);
  }

  /** Returns the objects of a namespace to a moment of its history: see {@link Namespace.rewind}. */
  rewind(ns: string, options: RewindOptions): Promise<Rewind> {
    return this.namespace(ns).rewind(options);
  }

  /** Applies up to 128 operations atomically, at one commit position. Up to 64 of them can send a run. */
  batch(
    ns: string,
    operations: readonly (BatchOperation | BatchSend)[],
    options?: BatchOptions,
  ): Promise<BatchResult> {
    return this.namespace(ns).batch(operations, options);
  }

  /** Yields every change once and in order, and reconnects as needed, until the loop ends. */
  watch<Body = unknown, const Options extends WatchOptions = WatchOptions>(
    ns: string,
    options?: Options,
  ): AsyncGenerator<Watched<Body, Options>, void, undefined> {
    return this.namespace<Body>(ns).watch(options);
  }

  /** Keeps an up-to-date copy of a namespace in memory. */
  mirror<Body = unknown>(ns: string, options?: MirrorOptions): Mirror<Body> {
    return this.namespace<Body>(ns).mirror(options);
  }

  /** Returns an object that writes and reads a stream: `client.stream<string>(ns, 'answer-1')` for one that has text. */
  stream<Chunk = unknown>(ns: string, id: string, options?: StreamOptions): Stream<Chunk> {
    return this.namespace(ns).stream<Chunk>(id, options);
  }

  /** Acquires a lease and renews it until it is released: `await using lease = await client.lease(ns, 'key')`. */
  lease(ns: string, key: string, options?: LeaseOptions): Promise<Lease> {
    return this.namespace(ns).lease(key, options);
  }

  /** Runs `work` while holding a lease: see {@link Namespace.withLease}. */
  withLease<Result>(
    ns: string,
    key: string,
    options: LeaseOptions,
    work: (lease: Lease, view: Namespace) => Promise<Result>,
  ): Promise<Result> {
    return this.namespace(ns).withLease(key, options, work);
  }

  /** Claims the first objects that match, are due and are not leased: see {@link Namespace.claim}. */
  claim<Body = unknown>(ns: string, options?: ClaimOptions): Promise<readonly Claimed<Body>[]> {
    return this.namespace<Body>(ns).claim(options);
  }

  /** Processes tasks until `signal` is aborted: see {@link Namespace.work}. */
  work<Body = unknown>(
    ns: string,
    handler: WorkHandler<Body, Namespace<Body>>,
    options?: WorkOptions,
  ): Promise<void> {
    return this.namespace<Body>(ns).work(handler, options);
  }

  /** Returns the runs of all namespaces of a pattern, such as `t/eu/*`, to serve or list them. Sends no request. */
  runs<Input = unknown, Output = unknown>(
    pattern: `${string}*`,
    options?: RunsOptions,
  ): RunPool<Input, Output>;
  /** Returns the runs of a namespace, or of a pattern if the name ends with `*`. Sends no request. */
  runs<Input = unknown, Output = unknown>(ns: string, options?: RunsOptions): Runs<Input, Output>;
  runs<Input = unknown, Output = unknown>(ns: string, options?: RunsOptions): Runs<Input, Output> {
    return new Runs(this.namespace(ns), this.#parts, options);
  }

  /** Returns the holder of a lease. Throws `NotFoundError` if no client holds it. */
  leaseHolder(ns: string, key: string, options?: CallOptions): Promise<LeaseRecord> {
    return this.namespace(ns).leaseHolder(key, options);
  }

  /** Lists the namespaces and patterns that have settings of their own. Needs a token with `ADMIN`. */
  listSettings(options?: CallOptions): Promise<readonly StoredSettings[]> {
    return this.#admin.listSettings(options);
  }

  /** Returns the own settings of a namespace or a pattern, or throws `NotFoundError`. Needs a token with `ADMIN`. */
  getSettings(ns: string, options?: SettingsOptions): Promise<StoredSettings> {
    return this.#admin.getSettings(ns, options);
  }

  /**
   * Replaces all settings of a namespace, or of a pattern such as `t/eu/*`. Throws `ConflictError` if a region is outside
   * the pin of an enclosing pattern. Needs a token with `ADMIN`.
   */
  setSettings(ns: string, settings: NamespaceSettings, options?: SettingsOptions): Promise<StoredSettings> {
    return this.#admin.setSettings(ns, settings, options);
  }

  /**
   * Deletes the settings of a namespace or a pattern, if it has any. The data and the history stay, and can move to other
   * regions; {@link Client.removeNamespace} erases them. Needs a token with `ADMIN`.
   */
  deleteSettings(ns: string, options?: DeleteSettingsOptions): Promise<void> {
    return this.#admin.deleteSettings(ns, options);
  }

  /**
   * Erases everything of a namespace from the files of every node, and then deletes its own settings. Its writes fail until
   * the receipt. Needs a token with `ADMIN`.
   */
  removeNamespace(ns: string, options?: RemovalOptions): Promise<Erasure> {
    return this.#admin.remove(ns, options);
  }

  /** Returns the progress or the receipt of a namespace's last removal, or throws `NotFoundError`. Needs `ADMIN`. */
  removal(ns: string, options?: RemovalOptions): Promise<Erasure> {
    return this.#admin.removal(ns, options);
  }

  /**
   * Derives a token with fewer permissions from this client's token, for instance for a sub-agent. Sends no request,
   * except once for each token of an identity provider.
   */
  async deriveToken(limits: TokenLimits, options?: CallOptions): Promise<string> {
    return deriveToken(
      await this.#token.derivable(() => this.request('POST', '/v1/token/seal', options)),
      limits,
    );
  }

  /**
   * Sends any other request, for instance to `/admin`, with this client's endpoints, token and errors. It is retried
   * like all requests, so it must be idempotent or carry an idempotency key.
   */
  async request(
    method: string,
    path: string,
    options: CallOptions & {
      readonly body?: unknown;
      readonly headers?: Readonly<Record<string, string>>;
    } = {},
  ): Promise<Answer> {
    const { body, signal } = options;
    const headers: Record<string, string> = body === undefined ? {} : { 'content-type': 'application/json' };
    for (const [name, value] of Object.entries(options.headers ?? {})) headers[name.toLowerCase()] = value;
    const content = body !== undefined && { body: stringifyJson(body) };
    const request = { method: method.toUpperCase(), path, headers, ...content };
    const answer = await this.#parts.sender.send(request, { signal });
    const received = new Headers();
    answer.headers.forEach((value, name) => received.append(name, value));
    return { ...answer, headers: received };
  }
}
