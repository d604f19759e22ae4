// Stores and finds checkpoints, their values and their writes as bytes; see FORMAT.md.
import type { BatchOperation, Filter, StoredObject } from '@agentstate/client';
import { checkpointObjectId, checkpointPrefix, digest, type Scope, segment, valuePrefix } from './ids.js';
import { hasCode, LATEST } from './responses.js';
import type { Content, ThreadObjects } from './thread-objects.js';
import { join, type Layout, split, type Value } from './values.js';

const FORMAT = 1;
export const CHECKPOINT = 'langgraph.checkpoint';
/** Memory for the values of recent checkpoints, and the estimated overhead of each value and checkpoint. */
const CACHE_BYTES = 64 * 1024 * 1024;
const CACHE_ENTRY_BYTES = 2_048;
/** Most reads need one checkpoint with few writes. Later pages are larger. */
const FIRST_PAGE_OBJECTS = 3;
const PAGE_OBJECTS = 200;

export type Serialized = readonly [type: string, bytes: Uint8Array];

export interface Address extends Scope {
  readonly checkpoint_id: string;
}

type CheckpointBody = Address &
  Content & {
    readonly format: number;
    readonly parent?: string;
    readonly type: string;
    readonly values: readonly Layout[];
  };

type WritesBody = Content & {
  readonly task_id: string;
  readonly task_path: string;
  readonly writes: readonly (readonly [channel: string, index: number, type: string, size: number])[];
};

/** A checkpoint's object, and the objects of its writes. */
export interface Found extends StoredObject<CheckpointBody> {
  readonly writes: readonly StoredObject<WritesBody>[];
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
export interface Channel {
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
  readonly channels: readonly Channel[];
}

/** A stored checkpoint whose values a child can share. */
interface Base {
  readonly id: string;
  readonly commit_seq: number;
  readonly values: readonly Value[];
}

/** The last used checkpoint of each scope. It saves a read before each write; reads never use it. */
class RecentCheckpoints {
  private readonly entries = new Map<string, { base: Base; bytes: number }>();
  private bytes = 0;

  get(scope: Scope): Base | undefined {
    return this.entries.get(checkpointPrefix(scope))?.base;
  }

  set(scope: Scope, base: Base): void {
    const key = checkpointPrefix(scope);
    this.drop(key);
    const bytes = base.values.reduce(
      (sum, one) => sum + one.bytes.length + CACHE_ENTRY_BYTES,
      CACHE_ENTRY_BYTES,
    );
    this.bytes += bytes;
    for (const oldest of this.entries.keys()) {
      if (this.bytes <= CACHE_BYTES) break;
      this.drop(oldest);
    }
    this.entries.set(key, { base, bytes });
  }

  private drop(key: string): void {
    this.bytes -= this.entries.get(key)?.bytes ?? 0;
    this.entries.delete(key);
  }
}

export class Checkpoints {
  constructor(
    readonly objects: ThreadObjects,
    readonly recent: RecentCheckpoints = new RecentCheckpoints(),
  ) {}

  async put(draft: Draft): Promise<void> {
    try {
      await this.putOn(await this.baseOf(draft), draft);
    } catch (error) {
      if (!hasCode(error, 'precondition_failed')) throw error;
      // The parent was deleted, and its values may be gone too.
      await this.putOn(undefined, draft);
    }
  }

  private async baseOf({ address, parent }: Draft): Promise<Base | undefined> {
    if (parent === undefined || parent === address.checkpoint_id) return undefined;
    const cached = this.recent.get(address);
    if (cached?.id === checkpointObjectId(address, parent)) return cached;
    const found = await this.find(address, parent);
    return found && this.unlessDeleted(found, () => this.load(found));
  }

  private async putOn(base: Base | undefined, { address, parent, state, channels }: Draft): Promise<void> {
    const before = new Map(base?.values.map((value) => [value.layout.channel, value]));
    const values: Value[] = [];
    const parts: BatchOperation[] = [];
    for (const { channel, version, isChanged, serialize } of channels) {
      const previous = before.get(channel);
      if (!isChanged && previous?.layout.version === version) {
        values.push(previous);
        continue;
      }
      const serialized = await serialize();
      if (!serialized) continue;
      const bytes = Buffer.from(serialized[1]);
      const { layout, key, added } = split({ channel, version, type: serialized[0] }, bytes, previous);
      const body = await this.objects.pack(address.thread_id, added);
      parts.push({ op: 'put', id: valuePrefix(address, channel) + key, type: 'langgraph.value', body });
      values.push({ layout, bytes });
    }
    const id = checkpointObjectId(address, address.checkpoint_id);
    const content = await this.objects.pack(address.thread_id, state[1]);
    const layouts = values.map(({ layout }) => layout);
    const body = { format: FORMAT, parent, type: state[0], values: layouts, ...address, ...content };
    const last: BatchOperation[] = [{ op: 'put', id, type: CHECKPOINT, body }];
    if (base) last.push({ op: 'check', id: base.id, if_match: base.commit_seq });
    const commit_seq = await this.objects.commit(address.thread_id, last, parts);
    this.recent.set(address, { id, commit_seq, values });
  }

  /** Stores the writes of one call as one object. Its checkpoint need not exist yet. */
  async putWrites(address: Address, task: Task, list: readonly Write[]): Promise<void> {
    const writes = list.map(({ channel, index, value }) => [channel, index, value[0], value[1].length]);
    const bytes = Buffer.concat(list.map(({ value }) => value[1]));
    const id =
      checkpointObjectId(address, address.checkpoint_id) + digest(JSON.stringify([task, writes]), bytes);
    const body = { writes, ...task, ...(await this.objects.pack(address.thread_id, bytes)) };
    await this.objects.commit(address.thread_id, [{ op: 'put', id, type: 'langgraph.writes', body }]);
  }

  async hasVersion(scope: Scope, channel: string, version: string): Promise<boolean> {
    const prefix = `${valuePrefix(scope, channel)}${segment(version)}/`;
    return (await this.objects.namespace.count({ prefix }, LATEST)) > 0;
  }

  /** Returns a checkpoint; without an id, the latest one. */
  async find(scope: Scope, checkpointId?: string): Promise<Found | undefined> {
    const prefix = checkpointId ? checkpointObjectId(scope, checkpointId) : checkpointPrefix(scope);
    return (await this.scan({ prefix }).next()).value;
  }

  /** Yields checkpoints of one scope, newest first. In this order, writes come directly before their checkpoint. */
  async *scan({ prefix, id }: Filter & { prefix: string }): AsyncGenerator<Found, undefined> {
    let writes: StoredObject<WritesBody>[] = [];
    for (let limit = FIRST_PAGE_OBJECTS; ; limit = Math.min(limit * 4, PAGE_OBJECTS)) {
      const query = { prefix, order: '-id', ...(id && { id }) } as const;
      const page = await this.objects.namespace.query(query, { limit, pageSize: limit, ...LATEST }).all();
      for (const object of page) {
        id = { lt: object.id };
        if (object.type !== CHECKPOINT) writes.push(object as StoredObject<WritesBody>);
        else {
          yield { writes: writes.filter((one) => one.id.startsWith(object.id)), ...supported(object) };
          writes = [];
        }
      }
      if (page.length < limit) return;
    }
  }

  /** Yields checkpoints of several scopes, newest first. */
  async *scanScopes(prefix: string, accepts: (address: Address) => boolean): AsyncGenerator<Found> {
    const query = { prefix, type: CHECKPOINT, fields: ['thread_id', 'checkpoint_ns', 'checkpoint_id'] };
    const addresses: Address[] = [];
    for await (const { body } of this.objects.namespace.query(query, { pageSize: 1_000, ...LATEST }))
      if (accepts(body as Address)) addresses.push(body as Address);
    for (const address of addresses.sort((a, b) => (a.checkpoint_id < b.checkpoint_id ? 1 : -1))) {
      const found = await this.find(address, address.checkpoint_id);
      if (found) yield found;
    }
  }

  /** Reads the values of a checkpoint. */
  async load({ id, commit_seq, body }: Found): Promise<Base> {
    const ids = body.values.flatMap(({ channel, parts }) =>
      parts.map(([key]) => valuePrefix(body, channel) + key),
    );
    const contents: Buffer[] = [];
    for (const part of ids.length > 0 ? await this.objects.namespace.getMany(ids, LATEST) : []) {
      if (!part) throw new Error(`a value of checkpoint ${id} is missing; restore or delete the thread`);
      contents.push(await this.objects.unpack(part.body as Content));
    }
    const values = body.values.map((layout) => join(layout, contents.splice(0, layout.parts.length)));
    const base = { id, commit_seq, values };
    this.recent.set(body, base);
    return base;
  }

  /** Of a task's writes with the same index, the first counts; for errors, interrupts and the like, the last. */
  async writesOf(found: Found): Promise<(Write & Task)[]> {
    const winners = new Map<string, Write & Task & { rank: number }>();
    for (const { body, created_seq, commit_seq } of found.writes) {
      const { task_id, task_path } = body;
      let rest = await this.objects.unpack(body);
      for (const [channel, index, type, size] of body.writes) {
        const key = `${index} ${task_id}`;
        const rank = index < 0 ? commit_seq : -created_seq;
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

function supported(object: StoredObject): StoredObject<CheckpointBody> {
  const { format } = object.body as CheckpointBody;
  if (format === FORMAT) return object as StoredObject<CheckpointBody>;
  throw new Error(`checkpoint ${object.id} has format ${format}; upgrade @agentstate/langgraph`);
}
