import { randomUUID } from 'node:crypto';
import {
  Client,
  type Erasure,
  type ErasureOptions,
  type Fence,
  type RunContext,
  type Runs,
} from '@agentstate/client';
import { CallOrder, endRuns, NamespaceScope } from '@agentstate/client/session-log';
import type { RunnableConfig } from '@langchain/core/runnables';
import {
  BaseCheckpointSaver,
  type ChannelVersions,
  type Checkpoint,
  type CheckpointListOptions,
  type CheckpointMetadata,
  type CheckpointPendingWrite,
  type CheckpointTuple,
  compareWritesSortKeys,
  type DeltaChannelHistory,
  getCheckpointId,
  maxChannelVersion,
  type PendingWrite,
  type SerializerProtocol,
  TASKS,
  WRITES_IDX_MAP,
} from '@langchain/langgraph-checkpoint';
import { Backfill, type Description } from './backfill.js';
import {
  type Address,
  type Base,
  type DraftChannel,
  Checkpoints,
  type Found,
  RecentCheckpoints,
  type Serialized,
} from './checkpoints.js';
import { deleteThread } from './deletion.js';
import { Expiry } from './expiry.js';
import { contains, refuseUndefined } from './filters.js';
import { Heads } from './heads.js';
import { checkpointObjectId, type Scope, threadPrefix } from './ids.js';
import { keepingNumbers } from './numbers.js';
import { Ownership } from './ownership.js';
import { Pruning } from './pruning.js';
import { rankOf } from './ranks.js';
import { ignoreChanged } from './responses.js';
import {
  hasNextNodes,
  joined,
  type News,
  newsOfWrites,
  readableNews,
  replayed,
  searchable,
  textsOf,
  WrittenMessages,
} from './summaries.js';
import {
  checkCount,
  listThreads,
  type ListThreadsOptions,
  searchThreads,
  type ThreadMatch,
  type ThreadSummary,
} from './thread-list.js';
import { ThreadObjects } from './thread-objects.js';

const SPECIAL_INDEXES = new Map(Object.entries(WRITES_IDX_MAP));

/** Options of {@link AgentStateSaver}. */
export interface SaverOptions {
  /**
   * The AgentState namespace of all threads. Default `langgraph`. With a pattern, such as `t/eu/*`, serve the graph with `runGraph`,
   * or use the result of {@link AgentStateSaver.forRun}; a direct call throws.
   */
  readonly namespace?: string;
  /** Lets all tenants of a pool use this one namespace. Default: a pool's run in another namespace fails. */
  readonly shared?: boolean;
  /** Converts values to bytes. Default: LangGraph's serializer, extended by `bigint`, NaN and Infinity. */
  readonly serde?: SerializerProtocol;
  /** A thread expires as a whole after this time without a write. Default: never. */
  readonly ttlMinutes?: number;
  /** Each put deletes all but this many checkpoints of its graph. Default: all are kept. */
  readonly keepLast?: number;
}

/** The parts of a checkpointer that belong to one namespace. */
interface Tenant {
  readonly checkpoints: Checkpoints;
  readonly backfill: Backfill;
  readonly order: CallOrder;
  readonly written: WrittenMessages;
  /** The checkpoints of the latest tenancy. Concurrent writes must share them to share a commit. */
  readonly fenced: { latest?: Checkpoints };
}

function checkpointsOf({ checkpoints }: Tenant, ownership?: Ownership, fence?: Fence): Checkpoints {
  const { objects, heads, recent } = checkpoints;
  const owned = new ThreadObjects(objects.client, objects.namespace, ownership, fence);
  return new Checkpoints(new Heads(owned, heads.expiry, heads.ownType), recent);
}

function withFence(tenant: Tenant, { key, token }: Fence): Tenant {
  const { checkpoints, fenced } = tenant;
  if (checkpoints.objects.ownership) return tenant;
  if (fenced.latest?.objects.fence?.token !== token)
    fenced.latest = checkpointsOf(tenant, undefined, { key, token });
  return { ...tenant, checkpoints: fenced.latest };
}

/** A LangGraph checkpointer. Each write is durable on a quorum when it resolves. */
export class AgentStateSaver extends BaseCheckpointSaver {
  private readonly client: Client;
  private readonly options: SaverOptions;
  private tenants: NamespaceScope<Tenant>;
  /** The default serializer. Any other one may encrypt. */
  private plainSerde: SerializerProtocol;

  /** Creates a checkpointer from a client, or from the URL of a node. It needs no setup. */
  constructor(client: Client | string, options: SaverOptions = {}) {
    super();
    const { namespace = 'langgraph', serde, ttlMinutes, keepLast, shared } = options;
    if (keepLast !== undefined) checkCount('keepLast', keepLast);
    this.options = { ...options };
    this.client = typeof client === 'string' ? new Client(client) : client;
    this.plainSerde = keepingNumbers(this.serde);
    this.serde = serde ?? this.plainSerde;
    const ownType = async (): Promise<string> => (await this.serde.dumpsTyped({}))[0];
    const expiry = new Expiry(ttlMinutes);
    const recent = new RecentCheckpoints();
    const create = (name: string): Tenant => {
      // The scope also creates a tenant again after its removal or rewind.
      recent.forget(name);
      const objects = new ThreadObjects(this.client, this.client.namespace(name));
      const checkpoints = new Checkpoints(new Heads(objects, expiry, ownType), recent);
      const backfill = new Backfill(checkpoints, (found) =>
        this.withScope(this.tenants.boundTo(name, tenant)).describe(found),
      );
      const tenant: Tenant = {
        checkpoints,
        backfill,
        order: new CallOrder(),
        written: new WrittenMessages(),
        fenced: {},
      };
      return tenant;
    };
    this.tenants = new NamespaceScope(namespace, create, {
      subject: 'checkpointer',
      client: this.client,
      shared,
      fenced: withFence,
    });
  }

  /** The AgentState namespace of all threads, or the pattern. */
  get namespace(): string {
    return this.tenants.name;
  }

  private get checkpoints(): Checkpoints {
    return this.tenants.current.checkpoints;
  }

  /**
   * Returns this checkpointer for a run. With a pattern, the result uses the run's namespace, in any async context. In
   * that namespace, it writes only while the run's lease is held, and then throws `StaleWriteOwnerError`. Throws `RunFailed` if
   * the run is outside the pattern, or would share a namespace with other tenants.
   */
  forRun(run: RunContext): AgentStateSaver {
    const scope = this.tenants.forRun(run);
    const tenant = scope.current;
    if (scope.name !== run.namespace || tenant.checkpoints.objects.ownership) return this.withScope(scope);
    const checkpoints = checkpointsOf(tenant, undefined, run.lease);
    return this.withScope(scope.boundTo(scope.name, { ...tenant, checkpoints }));
  }

  /** Returns a bound checkpointer for a graph. A library may keep it for the runs of other tenants. @internal */
  injected(run: RunContext): AgentStateSaver {
    return this.withScope(this.tenants.injected(run));
  }

  private withScope(tenants: NamespaceScope<Tenant>): AgentStateSaver {
    if (tenants === this.tenants) return this;
    const bound = Object.create(this) as AgentStateSaver;
    bound.tenants = tenants;
    return bound;
  }

  /** Creates a checkpointer from the URL of a node. */
  static fromConnString(url: string, options?: SaverOptions): AgentStateSaver {
    return new AgentStateSaver(url, options);
  }

  /** Does nothing, because there are no tables to create. Code for the PostgreSQL checkpointer calls it. */
  setup(): Promise<void> {
    return Promise.resolve();
  }

  /** Does nothing, because a client needs no closing. Code for the PostgreSQL checkpointer calls it. */
  end(): Promise<void> {
    return Promise.resolve();
  }

  /**
   * Takes over a thread at once, and returns a checkpointer for it. Writes of earlier owners then throw
   * `StaleWriteOwnerError`. Ownership needs no release: it ends with the next claim, or after about a day without writes.
   */
  async claimWriteOwnership(threadId: string): Promise<AgentStateSaver> {
    return this.ownedBy(
      await Ownership.claim(this.client, this.checkpoints.objects.namespace.name, threadId),
    );
  }

  /** Returns a checkpointer that writes a thread only while a lease of the same namespace is held. */
  fencedBy(threadId: string, lease: Fence): AgentStateSaver {
    return this.ownedBy(new Ownership(threadId, lease));
  }

  /** Until its next write, this checkpointer reads without a quorum, from this commit position on. @internal */
  readFrom(minSeq: number | undefined): void {
    this.checkpoints.objects.minSeq = minSeq;
  }

  /** The runs of this namespace. @internal */
  runs(): Runs {
    return this.client.runs(this.tenants.namespace());
  }

  /** Returns the `checkpoint_ns` of the root graph, and of the subgraphs that have written after it. @internal */
  async namespacesOfStep(threadId: string): Promise<Set<string>> {
    const all = await this.checkpoints.addresses(`${threadPrefix(threadId)}c/`, () => true);
    const names = all.map(({ checkpoint_ns }) => checkpoint_ns);
    return new Set(names.slice(0, names.indexOf('') + 1));
  }

  /** Throws `StaleWriteOwnerError` if this checkpointer no longer owns its thread. */
  async checkWriteOwnership(): Promise<void> {
    const { objects } = this.checkpoints;
    if (!objects.ownership)
      throw new Error('this saver owns no thread; use the result of claimWriteOwnership');
    await objects.checkOwnership(objects.ownership.threadId);
  }

  /** Returns the checkpoint with the `checkpoint_id` of the config, or else the latest one of the thread. */
  async getTuple(config: RunnableConfig): Promise<CheckpointTuple | undefined> {
    if (config.configurable?.['thread_id'] === undefined) return undefined;
    for (;;) {
      const found = await this.checkpoints.find(scopeOf(config), getCheckpointId(config));
      if (!found) return undefined;
      const tuple = await this.checkpoints.unlessDeleted(found, () => this.tupleOf(found));
      if (tuple) return tuple;
    }
  }

  /**
   * Yields the matching checkpoints, newest first. The metadata must contain `filter`, as with PostgreSQL: nested values
   * may have more keys or elements.
   */
  async *list(config: RunnableConfig, options: CheckpointListOptions = {}): AsyncGenerator<CheckpointTuple> {
    let remaining = options.limit ?? Infinity;
    const filter = options.filter ?? {};
    refuseUndefined(filter);
    if (remaining <= 0 || config.configurable?.['thread_id'] === null) return;
    for await (const found of this.candidates(config, getCheckpointId(options.before ?? {}))) {
      const tuple = await this.checkpoints.unlessDeleted(found, () => this.tupleOf(found, filter));
      if (!tuple) continue;
      yield tuple;
      if (--remaining <= 0) return;
    }
  }

  /** Returns the threads that match all conditions, the one with the latest write first. */
  async listThreads(options: ListThreadsOptions = {}): Promise<ThreadSummary[]> {
    await this.tenants.current.backfill.ensure();
    return listThreads(this.checkpoints.objects, options);
  }

  /** Returns the threads with one of the words in their current `messages`, the best match first. Default: 10. */
  async searchThreads(
    words: string,
    { limit = 10 }: { readonly limit?: number } = {},
  ): Promise<ThreadMatch[]> {
    await this.tenants.current.backfill.ensure();
    return searchThreads(
      this.checkpoints.objects,
      words,
      limit,
      async (id) => (await this.latestTexts(id))?.texts,
    );
  }

  /**
   * Adds the threads of earlier releases to lists and searches, and returns their number. Skips threads that this saver
   * cannot read. Workers can keep running. After a failure, call it again.
   */
  backfillThreads(): Promise<number> {
    return this.tenants.current.backfill.run();
  }

  private async describe(found: Found): Promise<Description> {
    const { checkpoint_id } = found.body;
    const [state, tails] = await this.checkpoints.open(found);
    const [, metadata] = (await this.deserialize(state)) as [Checkpoint, CheckpointMetadata];
    const values: Record<string, unknown> = {};
    let size = 0;
    for (const { layout, bytes } of (await this.checkpoints.load(found, tails)).values) {
      values[layout.channel] = await this.deserialize([layout.type, bytes]);
      size += bytes.length;
    }
    const messages = this.serde === this.plainSerde ? await this.allMessages(found, values['messages']) : [];
    const news = { checkpoint_id, size, ...this.newsOf(checkpoint_id, values, metadata, messages) };
    const pauses = found.writes
      .toSorted((a, b) => rankOf(a) - rankOf(b))
      .map(({ body }) =>
        newsOfWrites(
          checkpoint_id,
          body.task_id,
          body.writes.map(([channel]) => [channel, null]),
        ),
      );
    return [[news, ...pauses], joined(textsOf(messages))];
  }

  private newsOf(
    checkpointId: string,
    values: Record<string, unknown>,
    metadata: CheckpointMetadata,
    messages: unknown[] | undefined,
  ): News {
    const opaque = this.serde !== this.plainSerde;
    const steps = Number.isInteger(metadata.step) ? Math.max(metadata.step, 0) : 0;
    const unfinished = hasNextNodes(values) ? checkpointId : null;
    return { steps, opaque, unfinished, ...(!opaque && readableNews(messages, metadata)) };
  }

  /** Stores a checkpoint, and the parts of its values that its parent doesn't have. */
  async put(
    config: RunnableConfig,
    checkpoint: Checkpoint,
    metadata: CheckpointMetadata,
    newVersions: ChannelVersions,
  ): Promise<RunnableConfig> {
    return this.afterDeletions(config, () => this.store(config, checkpoint, metadata, newVersions));
  }

  private async store(
    config: RunnableConfig,
    checkpoint: Checkpoint,
    metadata: CheckpointMetadata,
    newVersions: ChannelVersions,
  ): Promise<RunnableConfig> {
    const address = { ...scopeOf(config), checkpoint_id: checkpoint.id };
    const parent = getCheckpointId(config) || undefined;
    const { channel_values: values, ...rest } = checkpoint;
    const versions = Object.entries({ ...newVersions, ...checkpoint.channel_versions });
    const channels = versions.map(async ([channel, number]): Promise<DraftChannel> => {
      const version = String(number);
      const isChanged = Object.hasOwn(newVersions, channel);
      const serialize = async (): Promise<Serialized | undefined> => {
        if (!Object.hasOwn(values, channel)) return undefined;
        // LangGraph's contract: a version that no put has declared as new has no value.
        const exists = isChanged || parent || (await this.checkpoints.hasVersion(address, channel, version));
        return exists ? this.serde.dumpsTyped(values[channel]) : undefined;
      };
      if (!isChanged) return { channel, version, isChanged, serialize };
      // Before the first request, because the next step may already run, and modify the value.
      const serialized = await serialize();
      return { channel, version, isChanged, serialize: () => Promise.resolve(serialized) };
    });
    const opaque = this.serde !== this.plainSerde;
    const list = this.tenants.current.written.after(address.thread_id, parent, values['messages']);
    const messages = !opaque && !address.checkpoint_ns ? list : undefined;
    const news = this.newsOf(checkpoint.id, values, { ...config.metadata, ...metadata }, messages);
    const texts = textsOf(messages);
    const fieldsForSearches = (base: Base | undefined): ReturnType<typeof searchable> =>
      searchable(texts, base?.said, async () => textsOf(await this.messagesOf(base)), this.options.keepLast);
    const [state, ...ready] = await Promise.all([this.serde.dumpsTyped([rest, metadata]), ...channels]);
    await this.checkpoints.put({
      address,
      parent,
      state,
      channels: ready,
      news,
      searchable: messages && fieldsForSearches,
    });
    if (this.options.keepLast) await this.pruning().keepLast(address, this.options.keepLast);
    return { configurable: address };
  }

  /** Stores the writes of a task atomically, before or after their checkpoint. */
  async putWrites(
    config: RunnableConfig,
    writes: PendingWrite[],
    taskId: string,
    taskPath = '',
  ): Promise<void> {
    const address = { ...scopeOf(config), checkpoint_id: required(config, 'checkpoint_id') };
    this.tenants.current.written.add(address, `${taskPath}\0${taskId}`, writes);
    const serialized = writes.map(async ([channel, value], index) => ({
      channel,
      index: SPECIAL_INDEXES.get(channel) ?? index,
      value: await this.serde.dumpsTyped(value),
    }));
    const [task, ready] = [{ task_id: taskId, task_path: taskPath }, Promise.all(serialized)];
    const news = newsOfWrites(address.checkpoint_id, taskId, writes);
    await Promise.all([
      ready,
      this.afterDeletions(config, async () => this.checkpoints.putWrites(address, task, await ready, news)),
    ]);
  }

  /** Puts wait for the earlier deletions of their thread, but not for each other, so that they can share a commit. */
  private afterDeletions<Result>(config: RunnableConfig, put: () => Promise<Result>): Promise<Result> {
    return this.tenants.current.order.run(threadPrefix(scopeOf(config).thread_id) + randomUUID(), put);
  }

  /** An aborted run leaves its last puts running, and they must not restore a deleted thread. */
  private async afterWrites(threadId: string, deletion: () => Promise<void>): Promise<void> {
    const prefix = threadPrefix(threadId);
    await this.tenants.current.order.run({ prefix }, () =>
      this.checkpoints.objects.unsettled.settle(prefix).then(deletion),
    );
  }

  /** Deletes all checkpoints, values and writes of a thread, and ends its runs. After a failure, call it again. */
  async deleteThread(threadId: string): Promise<void> {
    await this.removeThread(threadId);
  }

  /** Returns the thread if it has ended its runs. */
  private async removeThread(threadId: string): Promise<string | undefined> {
    const { objects } = this.checkpoints;
    let runsOf: string | undefined;
    await this.afterWrites(threadId, async () => {
      // A worker that has lost its run must not end other runs.
      if (objects.ownership ?? objects.fence) await objects.checkOwnership(threadId);
      runsOf = await endRuns(objects.client, objects.namespace.name, `${threadId}`, this.tenants.boundRun);
      await deleteThread(objects, threadId);
    });
    return runsOf;
  }

  /** Deletes a thread, and erases its history, its streams and its runs from the files of every node. */
  async eraseThread(threadId: string, options?: ErasureOptions): Promise<Erasure> {
    // The deletion comes first, because it checks the ownership and never shows a part of the thread.
    const runsOf = await this.removeThread(threadId);
    return this.checkpoints.objects.namespace.erase(
      { prefix: threadPrefix(threadId) },
      { ...options, runsOf },
    );
  }

  /**
   * Deletes old checkpoints of threads or, with the strategy `delete`, all of them. `keep_latest` keeps the latest one of
   * each graph and subgraph, and the ancestors that its delta channels need. After a failure, call it again.
   */
  async prune(
    threadIds: readonly string[],
    { strategy = 'keep_latest' }: { readonly strategy?: 'keep_latest' | 'delete' } = {},
  ): Promise<void> {
    if (!['keep_latest', 'delete'].includes(strategy))
      throw new RangeError(`unknown strategy ${strategy}; use 'keep_latest' or 'delete'`);
    if (typeof threadIds === 'string')
      throw new TypeError('threadIds must be a list of ids, but is a string');
    // Checks all ids before the first deletion.
    threadIds.forEach(threadPrefix);
    for (const id of threadIds)
      await (strategy === 'delete' ? this.deleteThread(id) : this.afterWrites(id, () => this.keepLatest(id)));
  }

  /** The latest checkpoint first gets the text of all its messages, which searches have found in the others. */
  private async keepLatest(threadId: string): Promise<void> {
    const latest = this.serde === this.plainSerde ? await this.latestTexts(threadId) : undefined;
    const text = joined(latest?.texts ?? []);
    if (latest?.id && text) {
      const patch = { op: 'patch', id: latest.id, patch: { body: { text } } } as const;
      await this.checkpoints.objects.write(threadId, [patch]).catch(ignoreChanged);
    }
    await this.pruning().prune(threadId);
  }

  /** Returns the texts of a thread's current messages, and the id of their object; `undefined` for a thread of Python. */
  private async latestTexts(threadId: string): Promise<{ id?: string; texts: string[] } | undefined> {
    for (;;) {
      const found = await this.checkpoints.find({ thread_id: threadId, checkpoint_ns: '' });
      if (!found) return { texts: [] };
      if (await this.checkpoints.heads.isForeign(found)) return undefined;
      const texts = await this.checkpoints.unlessDeleted(found, async () =>
        textsOf(await this.allMessages(found, await this.messagesOf(await this.checkpoints.load(found)))),
      );
      if (texts) return { id: found.id, texts };
    }
  }

  /** `value` is that of the channel `messages`. A delta channel has a snapshot, or no value. */
  private async allMessages(found: Found, value: unknown): Promise<unknown[]> {
    if (value !== undefined) return Array.isArray(value) ? (value as unknown[]) : replayed([value]);
    const config = { configurable: found.body };
    const { messages } = await this.getDeltaChannelHistory({ config, channels: ['messages'] });
    return replayed([messages?.seed ?? [], ...(messages?.writes ?? []).map((write) => write[2])]);
  }

  private async messagesOf(base: Base | undefined): Promise<unknown> {
    const value = base?.values.find(({ layout }) => layout.channel === 'messages');
    return value && this.deserialize([value.layout.type, value.bytes]);
  }

  private pruning(): Pruning {
    return new Pruning(this.checkpoints.objects, async (scope, checkpointId) => {
      const child = await this.checkpoints.find(scope, checkpointId);
      if (!child) return [];
      const state = await this.deserialize((await this.checkpoints.open(child))[0]);
      const [, metadata] = state as [Checkpoint, { counters_since_delta_snapshot?: object }];
      const open = new Set(Object.keys(metadata.counters_since_delta_snapshot ?? {}));
      const isSeeded = ({ body }: Found): boolean => {
        for (const { channel } of body.values) open.delete(channel);
        return open.size === 0;
      };
      const needed: string[] = [];
      if (isSeeded(child)) return needed;
      for await (const found of this.ancestors(child)) {
        needed.push(found.body.checkpoint_id);
        if (isSeeded(found)) break;
      }
      return needed;
    });
  }

  /** Returns the last stored value and the later writes of delta channels. Reads many ancestors per request. */
  override async getDeltaChannelHistory(options: {
    config: RunnableConfig;
    channels: string[];
  }): Promise<Record<string, DeltaChannelHistory>> {
    const open = new Map(
      options.channels.map((name): [string, DeltaChannelHistory] => [name, { writes: [] }]),
    );
    const histories = Object.fromEntries(open);
    if (open.size === 0) return histories;
    const child = await this.checkpoints.find(scopeOf(options.config), getCheckpointId(options.config));
    for await (const found of child ? this.ancestors(child) : []) {
      for (const write of (await this.writesOf(found)).reverse()) open.get(write[1])?.writes.push(write);
      const hasSeed = found.body.values.some(({ channel }) => open.has(channel));
      for (const [channel, seed] of hasSeed ? await this.valuesOf(found) : []) {
        const history = open.get(channel);
        if (history) history.seed = seed;
        open.delete(channel);
      }
      if (open.size === 0) break;
    }
    for (const { writes } of Object.values(histories)) writes.reverse();
    return histories;
  }

  private async *ancestors({ body: scope }: Found): AsyncGenerator<Found> {
    const seen = new Set<string>();
    let wanted = scope.parent;
    // One scan follows the parents until it meets another branch.
    while (wanted && !seen.has(wanted)) {
      seen.add(wanted);
      const below = `${checkpointObjectId(scope, wanted)}~`;
      for await (const found of this.checkpoints.scan(scope, undefined, below)) {
        if (found.body.checkpoint_id !== wanted) break;
        seen.add(found.body.checkpoint_id);
        yield found;
        wanted = found.body.parent;
      }
    }
  }

  private ownedBy(ownership: Ownership): AgentStateSaver {
    const tenant = this.tenants.current;
    const saver = new AgentStateSaver(this.client, { ...this.options, serde: this.serde });
    saver.tenants = this.tenants.boundTo(this.tenants.name, {
      ...tenant,
      checkpoints: checkpointsOf(tenant, ownership),
      written: new WrittenMessages(),
    });
    saver.plainSerde = this.plainSerde;
    return saver;
  }

  private candidates(config: RunnableConfig, before: string): AsyncIterable<Found> {
    const { thread_id, checkpoint_ns, checkpoint_id } = (config.configurable ?? {}) as Partial<Address>;
    if (thread_id !== undefined && checkpoint_ns !== undefined) {
      const scope = scopeOf(config);
      return this.checkpoints.scan(scope, checkpoint_id, before && checkpointObjectId(scope, before));
    }
    return this.checkpoints.scanScopes(
      thread_id === undefined ? 'thread/' : `${threadPrefix(thread_id)}c/`,
      (address) =>
        (checkpoint_ns === undefined || address.checkpoint_ns === checkpoint_ns) &&
        (!checkpoint_id || address.checkpoint_id === checkpoint_id) &&
        (!before || address.checkpoint_id < before),
    );
  }

  private async tupleOf(found: Found, filter: object = {}): Promise<CheckpointTuple | undefined> {
    const { thread_id, checkpoint_ns, checkpoint_id, parent } = found.body;
    const [serialized, tails] = await this.checkpoints.open(found);
    const state = await this.deserialize(serialized);
    const [checkpoint, metadata] = state as [Checkpoint, CheckpointMetadata<Record<string, unknown>>];
    if (!contains({ ...metadata }, filter)) return undefined;
    checkpoint.channel_values = Object.fromEntries(await this.valuesOf(found, tails));
    if (checkpoint.v < 4 && parent)
      await this.addSends(checkpoint, await this.checkpoints.find(found.body, parent));
    return {
      config: { configurable: { thread_id, checkpoint_ns, checkpoint_id } },
      checkpoint,
      metadata,
      pendingWrites: await this.writesOf(found),
      ...(parent && { parentConfig: { configurable: { thread_id, checkpoint_ns, checkpoint_id: parent } } }),
    };
  }

  /** Before version 4 of LangGraph's checkpoints, pending sends existed only as writes of the parent. */
  private async addSends(checkpoint: Checkpoint, parent: Found | undefined): Promise<void> {
    const writes = parent ? await this.writesOf(parent) : [];
    const versions = Object.values(checkpoint.channel_versions);
    checkpoint.channel_values[TASKS] = writes.filter((write) => write[1] === TASKS).map((write) => write[2]);
    checkpoint.channel_versions[TASKS] = versions.length > 0 ? maxChannelVersion(...versions) : 1;
  }

  private async valuesOf(found: Found, tails?: readonly Buffer[]): Promise<[string, unknown][]> {
    const { values } = await this.checkpoints.load(found, tails);
    return Promise.all(
      values.map(async ({ layout, bytes }) => [layout.channel, await this.deserialize([layout.type, bytes])]),
    );
  }

  private async writesOf(found: Found): Promise<CheckpointPendingWrite[]> {
    const writes = (await this.checkpoints.writesOf(found)).sort((a, b) =>
      compareWritesSortKeys([a.task_path, a.task_id, a.index], [b.task_path, b.task_id, b.index]),
    );
    return Promise.all(
      writes.map(async (one) => [one.task_id, one.channel, await this.deserialize(one.value)]),
    );
  }

  /** Copies the bytes, because the serializer returns binary values as they are, and callers may modify them. */
  private deserialize([type, bytes]: Serialized): Promise<unknown> {
    return this.serde.loadsTyped(type, new Uint8Array(bytes));
  }
}

function scopeOf(config: RunnableConfig): Scope {
  const checkpoint_ns = (config.configurable?.['checkpoint_ns'] ?? '') as string;
  return { thread_id: required(config, 'thread_id'), checkpoint_ns };
}

function required(config: RunnableConfig, name: string): string {
  const value: unknown = config.configurable?.[name];
  if (typeof value === 'string' || typeof value === 'number' || typeof value === 'bigint')
    return String(value);
  throw new Error(`the config has no ${name}; pass { configurable: { ${name}: '…' } }`);
}
