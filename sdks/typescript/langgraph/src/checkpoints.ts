// Stores and finds checkpoints, their values and their writes as bytes; see FORMAT.md.
import type { BatchOperation, StoredObject } from '@agentstate/client';
import {
  BUNDLE,
  type BundleBody,
  type BundledPart,
  bundleId,
  type Bundles,
  fitIntoBundles,
  rebundled,
} from './bundles.js';
import { Changes } from './changes.js';
import { DELETION } from './deletion.js';
import { WRITES } from './expiry.js';
import { checkFormat, CHECKPOINT, FORMAT, type Heads, THREAD } from './heads.js';
import { checkpointObjectId, checkpointPrefix, digest, type Scope, valuePrefix } from './ids.js';
import { firstRankOf, rankOf } from './ranks.js';
import { ignoreChanged, LATEST } from './responses.js';
import type { News, Said } from './summaries.js';
import { type Content, pack, type Streams, type ThreadObjects } from './thread-objects.js';
import { isSettled, join, type Layout, split, tailOf, type Value } from './values.js';

/** An attempt fails if another client deletes, prunes or renews the thread at the same time. */
const ATTEMPTS = 8;
/** Memory for the values of recent checkpoints, and the estimated overhead of each value and checkpoint. */
const CACHE_BYTES = 64 * 1024 * 1024;
const CACHE_ENTRY_BYTES = 2_048;
/** Most reads need the head, two bundles, and one checkpoint with few writes. Later pages are larger. */
const FIRST_PAGE_OBJECTS = 6;
const PAGE_OBJECTS = 200;

export type Serialized = readonly [type: string, bytes: Uint8Array];

export interface Address extends Scope {
  readonly checkpoint_id: string;
}

export type CheckpointBody = Address &
  Content & {
    readonly format: number;
    readonly parent?: string;
    readonly type: string;
    readonly values: readonly Layout[];
    readonly said?: Said;
  };

type WritesBody = Content & {
  readonly task_id: string;
  readonly task_path: string;
  readonly writes: readonly (readonly [channel: string, index: number, type: string, size: number])[];
};

/** A checkpoint's object, and the objects of its writes. */
export interface Found extends StoredObject<CheckpointBody> {
  readonly writes: readonly StoredObject<WritesBody>[];
  /** The bundles that the same scan has returned. */
  readonly bundles: ReadonlyMap<string, BundleBody>;
}

export interface Write {
  readonly channel: string;
  readonly index: number;
  readonly value: Serialized;
}

export interface Task {
  readonly task_id: string;
  readonly task_path: string;
}

/** A channel of a new checkpoint. */
export interface DraftChannel {
  readonly channel: string;
  readonly version: string;
  readonly isChanged: boolean;
  /** Returns `undefined` if the channel has no value to store. */
  readonly serialize: () => Promise<Serialized | undefined>;
}

export interface Draft {
  readonly address: Address;
  readonly parent: string | undefined;
  readonly state: Serialized;
  readonly channels: readonly DraftChannel[];
  readonly news: News;
  /** Returns the fields for searches, given the parent. Absent if the messages may not be stored as readable text. */
  readonly searchable: ((base: Base | undefined) => Promise<{ readonly said: Said }>) | undefined;
}

/** A stored checkpoint whose values a child can share. */
export interface Base {
  readonly id: string;
  readonly commit_seq: number;
  readonly values: readonly Value[];
  /** Empty if its parts don't fit into bundles. */
  readonly parts: readonly BundledPart[];
  readonly bundles: Bundles;
  readonly said: Said | undefined;
}

/** The last used checkpoint of each scope, for all tenants. It saves a read before each write; reads never use it. */
export class RecentCheckpoints {
  private readonly entries = new Map<string, { base: Base; bytes: number }>();
  private bytes = 0;

  get(namespace: string, scope: Scope): Base | undefined {
    return this.entries.get(`${namespace}\n${checkpointPrefix(scope)}`)?.base;
  }

  set(namespace: string, scope: Scope, base: Base): void {
    const key = `${namespace}\n${checkpointPrefix(scope)}`;
    this.drop(key);
    const bytes = base.values.reduce(
      (sum, one) => sum + one.bytes.length + CACHE_ENTRY_BYTES,
      base.parts.reduce((sum, [, data]) => sum + data.length, CACHE_ENTRY_BYTES),
    );
    this.bytes += bytes;
    for (const oldest of this.entries.keys()) {
      if (this.bytes <= CACHE_BYTES) break;
      this.drop(oldest);
    }
    this.entries.set(key, { base, bytes });
  }

  forget(namespace: string): void {
    for (const key of this.entries.keys()) if (key.startsWith(`${namespace}\n`)) this.drop(key);
  }

  private drop(key: string): void {
    this.bytes -= this.entries.get(key)?.bytes ?? 0;
    this.entries.delete(key);
  }
}

/** Returns the ids of the objects with the values of a checkpoint. */
export const partIds = (scope: Scope, layouts: readonly Layout[]): string[] =>
  layouts.flatMap(({ channel, parts }) => parts.map(([key]) => valuePrefix(scope, channel) + key));

/** Returns the parts of a checkpoint, if bundles can hold all of them. */
function bundled(scope: Scope, layouts: readonly Layout[], known: Map<string, Content>): BundledPart[] {
  const parts: BundledPart[] = [];
  for (const id of scope.checkpoint_ns ? [] : partIds(scope, layouts)) {
    const content = known.get(id);
    if (!content || !('data' in content)) return [];
    parts.push([id, content.data]);
  }
  return fitIntoBundles(parts) ? parts : [];
}

/** Repeats a write after a conflict. */
async function repeated(attempt: (isFirst: boolean) => Promise<unknown>): Promise<void> {
  for (let number = 1; ; number++) {
    try {
      await attempt(number === 1);
      return;
    } catch (error) {
      if (number === ATTEMPTS) throw error;
      ignoreChanged(error);
    }
  }
}

/** Returns the values of a new checkpoint, and their new parts. */
async function valuesOf(
  base: Base | undefined,
  { address, channels }: Draft,
  streams: Streams,
): Promise<[Value[], Map<string, Content>]> {
  const before = new Map(base?.values.map((value) => [value.layout.channel, value]));
  const values: Value[] = [];
  const parts = new Map<string, Content>();
  for (const { channel, version, isChanged, serialize } of channels) {
    const previous = before.get(channel);
    const same = !isChanged && previous?.layout.version === version ? previous : undefined;
    if (same && isSettled(same)) {
      values.push(same);
      continue;
    }
    const serialized = same ? ([same.layout.type, same.bytes] as const) : await serialize();
    if (!serialized) continue;
    const bytes = Buffer.from(serialized[1]);
    const { layout, part } = split({ channel, version, type: serialized[0] }, bytes, previous, !!same);
    if (part) parts.set(valuePrefix(address, channel) + part.key, pack(part.added, streams));
    values.push({ layout, bytes });
  }
  return [values, parts];
}

export class Checkpoints {
  readonly objects: ThreadObjects;
  private readonly changes: Changes;

  constructor(
    readonly heads: Heads,
    readonly recent: RecentCheckpoints,
  ) {
    this.objects = heads.objects;
    this.changes = new Changes(heads);
  }

  put(draft: Draft): Promise<void> {
    return repeated(async (isFirst) =>
      this.putOn(
        await this.baseOf(
          draft,
          isFirst ? this.recent.get(this.objects.namespace.name, draft.address) : undefined,
        ),
        draft,
      ),
    );
  }

  private async baseOf({ address, parent }: Draft, cached: Base | undefined): Promise<Base | undefined> {
    if (parent === undefined || parent === address.checkpoint_id) return undefined;
    if (cached?.id === checkpointObjectId(address, parent)) return cached;
    // The parent is usually the latest checkpoint, which comes with the head and the bundles.
    const latest = await this.find(address);
    const found = latest && latest.body.checkpoint_id !== parent ? await this.find(address, parent) : latest;
    return found && this.unlessDeleted(found, () => this.load(found));
  }

  private async putOn(base: Base | undefined, draft: Draft): Promise<void> {
    const { address, parent, state } = draft;
    const streams: Streams = new Map();
    const [values, added] = await valuesOf(base, draft, streams);
    const layouts = values.map(({ layout }) => layout);
    const content = pack(Buffer.concat([...values.map(tailOf), state[1]]), streams);
    const text = await draft.searchable?.(base);
    const body = { format: FORMAT, ...address, parent, type: state[0], values: layouts, ...content, ...text };
    const inherited = (base?.parts ?? []).map(([id, data]): [string, Content] => [id, { data }]);
    const parts = bundled(address, layouts, new Map([...inherited, ...added]));
    const [bundles, puts] = rebundled(address.thread_id, base?.bundles ?? [[], []], parts);
    const id = checkpointObjectId(address, address.checkpoint_id);
    const last: BatchOperation[] = [{ op: 'put', id, type: CHECKPOINT, body }, ...puts];
    if (base) last.push({ op: 'check', id: base.id, if_match: base.commit_seq });
    const first = [...added].map(([partId, part]): BatchOperation => ({
      op: 'put',
      id: partId,
      type: 'langgraph.value',
      body: part,
    }));
    const size = values.reduce((sum, { bytes }) => sum + bytes.length, 0);
    const news = address.checkpoint_ns ? {} : { ...draft.news, checkpoint_id: address.checkpoint_id, size };
    const commit_seq = await this.changes.store({ scope: address, last, first, streams, news });
    this.recent.set(this.objects.namespace.name, address, {
      id,
      commit_seq,
      values,
      parts,
      bundles,
      said: text?.said,
    });
  }

  /** Stores the writes of one call as one object. Its checkpoint need not exist yet. */
  putWrites(address: Address, task: Task, list: readonly Write[], ofWrites: News): Promise<void> {
    const writes = list.map(({ channel, index, value }) => [channel, index, value[0], value[1].length]);
    const bytes = Buffer.concat(list.map(({ value }) => value[1]));
    const prefix = checkpointObjectId(address, address.checkpoint_id);
    const id = prefix + digest(JSON.stringify([task, writes]), bytes);
    const news = address.checkpoint_ns ? {} : ofWrites;
    return repeated(() => {
      const streams: Streams = new Map();
      const body = { ...task, writes, ...pack(bytes, streams) };
      const last = [{ op: 'put', id, type: WRITES, body } as const];
      const key = `${prefix} ${task.task_id}`;
      return this.changes.store({ scope: address, last, first: [], streams, news, task: key });
    });
  }

  async hasVersion(scope: Scope, channel: string, version: string): Promise<boolean> {
    for await (const { body } of this.scan(scope))
      if (body.values.some((one) => one.channel === channel && one.version === version)) return true;
    return false;
  }

  /** Returns a checkpoint; without an id, the latest one. */
  async find(scope: Scope, checkpointId?: string): Promise<Found | undefined> {
    return (await this.scan(scope, checkpointId).next()).value;
  }

  /** Yields checkpoints of a scope, newest first. In this order, writes come directly before their checkpoint. */
  async *scan(scope: Scope, only?: string, below?: string): AsyncGenerator<Found, undefined> {
    const bundles = new Map<string, BundleBody>();
    let writes: StoredObject<WritesBody>[] = [];
    let isLive = false;
    for await (const object of this.descending(scope, only, below)) {
      if (object.type === DELETION) return;
      if (object.type === THREAD) {
        this.heads.saw(scope.thread_id, object);
        isLive = true;
      } else if (object.type === BUNDLE) bundles.set(object.id, object.body as BundleBody);
      else if (object.type !== CHECKPOINT) writes.push(object as StoredObject<WritesBody>);
      else {
        checkFormat(object);
        await this.heads.sawCheckpoint(scope.thread_id, object);
        // The objects of an expired thread outlive its head.
        if (object.expires_at && !(isLive ||= await this.heads.isLive(scope.thread_id))) return;
        const own = writes.filter((one) => one.id.startsWith(object.id));
        yield { ...(object as StoredObject<CheckpointBody>), writes: own, bundles };
        writes = [];
      }
    }
  }

  private async *descending(scope: Scope, only?: string, below?: string): AsyncGenerator<StoredObject> {
    const prefix = only ? checkpointObjectId(scope, only) : checkpointPrefix(scope);
    for (let limit = FIRST_PAGE_OBJECTS, lt = below; ; limit = Math.min(limit * 4, PAGE_OBJECTS)) {
      const page = await this.objects.query({ prefix, order: '-id', ...(lt && { id: { lt } }) }, limit);
      yield* page;
      if (page.length < limit) return;
      lt = page.at(-1)?.id;
    }
  }

  /** Yields checkpoints of several scopes, newest first. */
  async *scanScopes(prefix: string, accepts: (address: Address) => boolean): AsyncGenerator<Found> {
    for (const address of await this.addresses(prefix, accepts)) {
      const found = await this.find(address, address.checkpoint_id);
      if (found) yield found;
    }
  }

  /** Returns the addresses of checkpoints, newest first. */
  async addresses(prefix: string, accepts: (address: Address) => boolean): Promise<Address[]> {
    const query = { prefix, type: CHECKPOINT, fields: ['thread_id', 'checkpoint_ns', 'checkpoint_id'] };
    const addresses: Address[] = [];
    for await (const { body } of this.objects.namespace.query(query, { pageSize: 1_000, ...LATEST }))
      if (accepts(body as Address)) addresses.push(body as Address);
    return addresses.sort((a, b) => (a.checkpoint_id < b.checkpoint_id ? 1 : -1));
  }

  /** Returns the checkpoint with its metadata, and the tail of each value. */
  async open({ body }: Found): Promise<[Serialized, Buffer[]]> {
    const content = await this.objects.unpack(body);
    let end = 0;
    const tails = body.values.map(({ tail = 0 }) => content.subarray(end, (end += tail)));
    return [[body.type, content.subarray(end)], tails];
  }

  /** Reads the values of a checkpoint. */
  async load(found: Found, knownTails?: readonly Buffer[]): Promise<Base> {
    const { id, commit_seq, body } = found;
    const tails = knownTails ?? (await this.open(found))[1];
    const known = new Map<string, Content>();
    for (const { ids, data } of found.bundles.values())
      ids.forEach((partId, at) => known.set(partId, { data: data[at]! }));
    const ids = partIds(body, body.values);
    for (const part of await this.objects.get(ids.filter((partId) => !known.has(partId)))) {
      if (!part) throw new Error(`a value of checkpoint ${id} is missing; restore or delete the thread`);
      known.set(part.id, part.body as Content);
    }
    const contents: Buffer[] = [];
    for (const partId of ids) contents.push(await this.objects.unpack(known.get(partId)!));
    const values = body.values.map((one, at) => join(one, contents.splice(0, one.parts.length), tails[at]!));
    const idsIn = (number: 0 | 1): readonly string[] =>
      found.bundles.get(bundleId(body.thread_id, number))?.ids ?? [];
    const parts = bundled(body, body.values, known);
    const base: Base = { id, commit_seq, values, parts, bundles: [idsIn(0), idsIn(1)], said: body.said };
    this.recent.set(this.objects.namespace.name, body, base);
    return base;
  }

  /** Of a task's writes with the same index, the first counts; for errors, interrupts and the like, the last. */
  async writesOf(found: Found): Promise<(Write & Task)[]> {
    const winners = new Map<string, Write & Task & { rank: number }>();
    for (const object of found.writes) {
      const { body } = object;
      const { task_id, task_path } = body;
      let rest = await this.objects.unpack(body);
      for (const [channel, index, type, size] of body.writes) {
        const key = `${index} ${task_id}`;
        const rank = index < 0 ? rankOf(object) : -firstRankOf(object);
        if (rank >= (winners.get(key)?.rank ?? rank))
          winners.set(key, {
            task_id,
            task_path,
            channel,
            index,
            rank,
            value: [type, rest.subarray(0, size)],
          });
        rest = rest.subarray(size);
      }
    }
    return [...winners.values()];
  }

  /** Returns `undefined` if a read fails because another client has deleted the checkpoint since it was found. */
  async unlessDeleted<Result>(found: Found, read: () => Promise<Result>): Promise<Result | undefined> {
    try {
      return await read();
    } catch (error) {
      const [current] = await this.objects.namespace.getMany([found.id], LATEST);
      if (current?.commit_seq === found.commit_seq) throw error;
      return undefined;
    }
  }
}
