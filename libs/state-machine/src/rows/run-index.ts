// The index of runs: tables that span all namespaces of a group, so that no claim and no list reads idle tenants. Their
// rows follow from heads and leases alone. Moves, forks, erasures and removals therefore need no code for them.
import { ByteReader, ByteWriter, decodeUtf8, encodeUtf8, readOrdered, writeOrdered } from '#codec';
import {
  RUN_IDS,
  RUN_STATES,
  RUN_STATUSES,
  RUN_TYPES,
  type RunState,
  type RunStatus,
  type Tags,
} from '#contracts';
import { NO_VALUE, Table } from '../store/format';
import { equalBytes, hasPrefix, KeyMap } from '../store/key-map';
import { headKey, leaseKey } from '../store/keys';
import type { Overlay } from '../store/overlay';
import { HeadRow, readLabels } from './head-row';
import { readRules, Rules } from './rules-row';
import { entryOfTrigger, TRIGGER_PREFIX } from './trigger-index';

/** Stands for no agent. No agent has an empty name. */
export const NO_AGENT = '';

const ID_START = 5;
const RUN_PREFIX = encodeUtf8(RUN_IDS.run);
const QUEUE_PREFIX = encodeUtf8(RUN_IDS.queue);
const TIME_BYTES = 6;

export const isIdOfRun = (id: Uint8Array): boolean => hasPrefix(id, 0, RUN_PREFIX);

/** The beginning of the keys of an agent's free queues in a namespace. They are ordered by the time since which they are due. */
export function freeQueuesPrefix(ns: number, agent: string): Uint8Array {
  const writer = new ByteWriter(ID_START + agent.length + 2);
  writer.u8(Table.freeQueues);
  writer.u32(ns);
  writeOrdered(writer, encodeUtf8(agent));
  return writer.finish();
}

export interface FreeQueueKey {
  readonly ns: number;
  readonly agent: string;
  readonly dueMs: number;
  /** The position at which the queue was created. It orders the queues of one millisecond. */
  readonly createdSeq: number;
  readonly id: string;
}

export function readFreeQueueKey(key: Uint8Array): FreeQueueKey {
  const reader = new ByteReader(key, 1);
  return {
    ns: reader.u32(),
    agent: decodeUtf8(readOrdered(reader)),
    dueMs: reader.u48(),
    createdSeq: reader.u64(),
    id: RUN_IDS.queue + decodeUtf8(key, reader.position),
  };
}

/** The beginning of the keys of the runs with a status, which continue with the time of their last change. */
export function runTimesPrefix(status: RunStatus): Uint8Array {
  return Uint8Array.of(Table.runTimes, RUN_STATES.indexOf(status));
}

export function runCountKey(state: RunState, ns: number, agent: string): Uint8Array {
  const writer = new ByteWriter(6 + agent.length);
  writer.u8(Table.runCounts);
  writer.u8(RUN_STATES.indexOf(state));
  writer.u32(ns);
  writer.text(agent);
  return writer.finish();
}

export function readRunCountKey(key: Uint8Array): { state: RunState; ns: number; agent: string } {
  const reader = new ByteReader(key, 1);
  return { state: RUN_STATES[reader.u8()] as RunState, ns: reader.u32(), agent: decodeUtf8(key, 6) };
}

export const decodeRunCount = (row: Uint8Array): number => new ByteReader(row).u48();

/** Returns the number of the namespace that a row of the index belongs to; `undefined` for any other row. */
export function namespaceOfIndexRow(key: Uint8Array): number | undefined {
  if (key[0] === Table.freeQueues || key[0] === Table.triggers) return new ByteReader(key, 1).u32();
  if (key[0] === Table.runTimes) return new ByteReader(key, 2 + TIME_BYTES).u32();
  const isCount = key[0] === Table.runCounts || key[0] === Table.triggerCounts;
  return isCount ? new ByteReader(key, 2).u32() : undefined;
}

/** The row that one object has in the index, and the count that includes it. */
interface Entry {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly countKey?: Uint8Array;
}

interface ChangedObject {
  readonly ns: number;
  readonly id: Uint8Array;
  /** Its entry before the command. The row is missing if the object is older than the index. */
  readonly before: Entry | undefined;
}

/** Keeps the index current. It sees every write of a head or a lease, and acts once for each object after the command. */
export class RunIndexer {
  /** By the keys of their heads. */
  private changed = new KeyMap<ChangedObject>();

  constructor(private readonly rows: Overlay) {}

  /** Must be called before the row with this key changes. */
  note(key: Uint8Array): void {
    const isRunOrTrigger =
      key[0] === Table.heads &&
      (hasPrefix(key, ID_START, RUN_PREFIX) || hasPrefix(key, ID_START, TRIGGER_PREFIX));
    if (!isRunOrTrigger && !hasPrefix(key, ID_START, QUEUE_PREFIX)) return;
    const ns = new ByteReader(key, 1).u32();
    const ofHead = key[0] === Table.heads ? key : headKey(ns, key, ID_START, key.length);
    if (this.changed.get(ofHead)) return;
    const id = key.slice(ID_START);
    this.changed.set(ofHead, { ns, id, before: this.entryOf(ofHead, ns, id) });
  }

  /** Updates the rows of the noted objects. Yields after each one. */
  *update(): Generator<void, void> {
    const { rows, changed } = this;
    if (changed.entries.length === 0) return;
    this.changed = new KeyMap();
    for (const { key, value } of changed.entries) {
      const { ns, id, before } = value;
      const stored = before && rows.get(before.key) ? before : undefined;
      const entry = this.entryOf(key, ns, id);
      if (!isSameKey(stored?.key, entry?.key)) {
        if (stored) rows.delete(stored.key);
        if (entry) rows.put(entry.key, entry.value);
      }
      if (!isSameKey(stored?.countKey, entry?.countKey)) {
        if (stored?.countKey) this.count(stored.countKey, -1);
        if (entry?.countKey) this.count(entry.countKey, 1);
      }
      yield;
    }
  }

  private entryOf(key: Uint8Array, ns: number, id: Uint8Array): Entry | undefined {
    const row = this.rows.get(key);
    if (!row) return undefined;
    const head = new HeadRow(row);
    const { type, tags } = readLabels(head.labels);
    if (isIdOfRun(id)) return type === RUN_TYPES.run ? entryOfRun(ns, id, head, tags) : undefined;
    if (hasPrefix(id, 0, TRIGGER_PREFIX)) {
      const isTrigger = type === RUN_TYPES.trigger && readRules(this.rows) >= Rules.runErrors;
      return isTrigger ? entryOfTrigger(ns, id, head, tags) : undefined;
    }
    const agent = agentOfQueue(type, tags);
    if (agent === undefined || tags['state'] !== 'ready' || this.rows.get(leaseKey(ns, id))) return undefined;
    return entryOfQueue(ns, id, head, agent);
  }

  private count(key: Uint8Array, by: 1 | -1): void {
    const row = this.rows.get(key);
    const count = (row ? decodeRunCount(row) : 0) + by;
    if (count <= 0) return this.rows.delete(key);
    const writer = new ByteWriter(6);
    writer.u48(count);
    this.rows.put(key, writer.finish());
  }
}

/** Returns the agent whose workers claim an object; `undefined` if it is no queue. */
export function agentOfQueue(type: string, tags: Tags): string | undefined {
  if (type === RUN_TYPES.agentQueue) return tags['agent'] || undefined;
  return type.startsWith(RUN_TYPES.queue) ? NO_AGENT : undefined;
}

function entryOfQueue(ns: number, id: Uint8Array, head: HeadRow, agent: string): Entry {
  const prefix = freeQueuesPrefix(ns, agent);
  const writer = new ByteWriter(prefix.length + TIME_BYTES + 8 + id.length - QUEUE_PREFIX.length);
  writer.raw(prefix);
  writer.u48(head.notBeforeMs || head.createdMs);
  writer.u64(head.createdSeq);
  writer.copy(id, QUEUE_PREFIX.length, id.length);
  return { key: writer.finish(), value: NO_VALUE };
}

/** The key has no text, because the cursors of lists contain it. */
function entryOfRun(ns: number, id: Uint8Array, head: HeadRow, tags: Tags): Entry | undefined {
  const { agent = NO_AGENT } = tags;
  const status = RUN_STATUSES.find((one) => one === tags['status']);
  if (status === undefined) return undefined;
  const key = new ByteWriter(22);
  key.raw(runTimesPrefix(status));
  key.u48(head.changedMs || head.createdMs);
  key.u32(ns);
  key.u64(head.commitSeq);
  key.u16(head.operation);
  const value = new ByteWriter(2 + agent.length + id.length);
  value.string(agent);
  value.copy(id, RUN_PREFIX.length, id.length);
  return {
    key: key.finish(),
    value: value.finish(),
    countKey: runCountKey(stateOf(status, tags), ns, agent),
  };
}

function stateOf(status: RunStatus, { paused, successor }: Tags): RunState {
  if (status === 'queued' && paused !== undefined) return 'paused';
  return status === 'failed' && successor !== undefined ? 'retried' : status;
}

function isSameKey(left: Uint8Array | undefined, right: Uint8Array | undefined): boolean {
  return left && right ? equalBytes(left, right) : left === right;
}
