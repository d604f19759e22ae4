// Reads the queues that a worker can claim from the index of runs. Like other reads, it uses the time of the last command.
import { ByteReader, decodeUtf8, encodeUtf8, prefixEnd } from '#codec';
import { RUN_IDS, RUN_TYPES } from '#contracts';
import type { FreeObject } from '../leases/free-objects';
import { readVersion } from '../query/matches';
import { HeadRow, readLabels } from '../rows/head-row';
import {
  agentOfQueue,
  decodeRunCount,
  type FreeQueueKey,
  freeQueuesPrefix,
  NO_AGENT,
  readFreeQueueKey,
  readRunCountKey,
  runCountKey,
} from '../rows/run-index';
import { ExpiryKind, Table } from '../store/format';
import { headKeyOf, leaseKey, prefixRange, readExpiryKey, tableRange, tagKey } from '../store/keys';
import type { StateReader, WriteSet } from '../store/state-reader';
import { isQueue, runsOfQueue } from './threads';

const FREE_QUEUES = tableRange(Table.freeQueues);

export interface FreeQueue extends FreeQueueKey {
  /** Its place in the index. */
  readonly key: Uint8Array;
}

/** Yields the free queues of one namespace and agent, the oldest first. The last ones may not be due yet. */
export function* freeQueuesFrom(
  reader: StateReader,
  { ns, agent, key: from }: Pick<FreeQueue, 'ns' | 'agent' | 'key'>,
): Generator<FreeQueue> {
  for (const [key] of reader.scan({ gte: from, lt: prefixEnd(freeQueuesPrefix(ns, agent)) }))
    yield freeQueueOf(key);
}

/** Returns the first free queue of the next namespace and agent that has one. */
export function nextFirstQueue(reader: StateReader, after: FreeQueue | undefined): FreeQueue | undefined {
  const gte = after ? prefixEnd(freeQueuesPrefix(after.ns, after.agent)) : FREE_QUEUES.gte;
  const [row] = reader.scan({ gte, lt: FREE_QUEUES.lt, limit: 1 });
  return row && freeQueueOf(row[0]);
}

const freeQueueOf = (key: Uint8Array): FreeQueue => ({ key, ...readFreeQueueKey(key) });

/** Returns the version of a queue, with the size of the run that a claim would return. */
export function candidateOf(
  reader: StateReader,
  { ns, id }: Pick<FreeQueue, 'ns' | 'id'>,
  nowMs: number,
): FreeObject | undefined {
  const queue = headOf(reader, ns, id);
  if (!queue?.isLive(nowMs)) return undefined;
  const [first = ''] = runsOfQueue(readVersion(reader, ns, queue).json);
  const jsonBytes = queue.jsonBytes + (headOf(reader, ns, RUN_IDS.run + first)?.jsonBytes ?? 0);
  return { id, commitSeq: queue.commitSeq, jsonBytes };
}

/** Returns the id of the first run of a queue. */
export function firstOfQueue(reader: StateReader, ns: number, id: string): string | undefined {
  const queue = headOf(reader, ns, id);
  return queue && isQueue(queue) ? runsOfQueue(readVersion(reader, ns, queue).json)[0] : undefined;
}

export function countRunning(reader: StateReader, ns: number): number {
  let running = 0;
  for (const [, row] of reader.scan(prefixRange(runCountKey('running', ns, NO_AGENT))))
    running += decodeRunCount(row);
  return running;
}

/** Returns the runs that are `running` although their workers have died, with the ids of their queues. Reads all running runs. */
function abandonedRuns(
  reader: StateReader,
  ns: number,
): readonly { readonly runId: string; readonly id: string }[] {
  const running = tagKey(ns, encodeUtf8('status'), encodeUtf8('running'), encodeUtf8(RUN_IDS.run));
  return [...reader.scan(prefixRange(running))].flatMap(([key]) => {
    const runId = decodeUtf8(key, running.length);
    const run = headOf(reader, ns, RUN_IDS.run + runId);
    const labels = run && readLabels(run.labels);
    const id = RUN_IDS.queue + (labels?.tags['thread'] ?? '');
    return labels?.type !== RUN_TYPES.run || reader.get(leaseKey(ns, encodeUtf8(id))) ? [] : { runId, id };
  });
}

export const countAbandoned = (reader: StateReader, ns: number): number => abandonedRuns(reader, ns).length;

/** Returns the free queues whose first run is abandoned. */
export function abandonedQueues(
  reader: StateReader,
  ns: number,
  nowMs: number,
): readonly Pick<FreeQueue, 'ns' | 'id' | 'agent' | 'dueMs' | 'createdSeq'>[] {
  return abandonedRuns(reader, ns).flatMap(({ runId, id }) => {
    const queue = headOf(reader, ns, id);
    if (!queue || queue.notBeforeMs > nowMs) return [];
    const { type, tags } = readLabels(queue.labels);
    const agent = agentOfQueue(type, tags);
    const isFirst = agent !== undefined && runsOfQueue(readVersion(reader, ns, queue).json)[0] === runId;
    if (!isFirst || tags['state'] !== 'ready') return [];
    return { ns, id, agent, dueMs: queue.notBeforeMs || queue.createdMs, createdSeq: queue.createdSeq };
  });
}

/** A write that can change which runs a namespace offers. `ns` is the number of the namespace. */
export type QueueSignal =
  | { readonly kind: 'added' | 'removed'; readonly ns: number; readonly queue: FreeQueue }
  | { readonly kind: 'changed'; readonly ns: number };

export function queueSignals({ puts, deletes }: WriteSet): readonly QueueSignal[] {
  const signals: QueueSignal[] = [];
  const note = (key: Uint8Array, kind: 'added' | 'removed'): void => {
    const queue = key[0] === Table.freeQueues ? freeQueueOf(key) : undefined;
    if (queue) signals.push({ kind, ns: queue.ns, queue });
    const ns = changedNamespace(key);
    if (ns !== undefined) signals.push({ kind: 'changed', ns });
  };
  for (const [key] of puts) note(key, 'added');
  for (const key of deletes) note(key, 'removed');
  return signals;
}

function changedNamespace(key: Uint8Array): number | undefined {
  switch (key[0]) {
    case Table.namespaceNames:
    case Table.rewinds:
      return new ByteReader(key, 1).u32();
    case Table.runCounts: {
      const { state, ns } = readRunCountKey(key);
      return state === 'running' ? ns : undefined;
    }
    case Table.expiryIndex: {
      const { kind, ns } = readExpiryKey(key);
      return kind === ExpiryKind.notBefore ? ns : undefined;
    }
    default:
      return undefined;
  }
}

export function headOf(reader: StateReader, ns: number, id: string): HeadRow | undefined {
  const row = reader.get(headKeyOf(ns, id));
  return row && new HeadRow(row);
}
