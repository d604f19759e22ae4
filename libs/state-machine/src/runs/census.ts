// Counts the unfinished runs of a namespace for metrics. The state may change between two steps, so the results are estimates.
import { encodeUtf8 } from '#codec';
import { RUN_IDS, RUN_TYPES, UNFINISHED_STATUSES } from '#contracts';
import { fieldsAt } from '../json/json-members';
import { findValue } from '../json/json-spans';
import { readVersion } from '../query/matches';
import { HeadRow, readLabels } from '../rows/head-row';
import { heldLease } from '../rows/lease-row';
import { NO_VALUE } from '../store/format';
import { headKey, keyAfter, prefixRange, tagKey, typeKey } from '../store/keys';
import type { StateReader } from '../store/state-reader';
import type { Steps } from '../store/steps';
import { isRunName } from './stored-run';
import { isQueue } from './threads';

const PAGE_ROWS = 200;

/** `paused` runs are delayed, or wait for a time or for children. They don't count as `queued`. */
export type RunCounts = Readonly<Record<'queued' | 'running' | 'waiting' | 'paused', number>>;
export const NO_RUNS: RunCounts = { queued: 0, running: 0, waiting: 0, paused: 0 };

/** Reads at most one key for each status. */
export function hasUnfinishedRuns(reader: StateReader, ns: number): boolean {
  const exists = (prefix: Uint8Array): boolean =>
    [...reader.scan({ limit: 1, ...prefixRange(prefix) })].length > 0;
  return (
    exists(typeKey(ns, encodeUtf8(RUN_TYPES.run), NO_VALUE)) &&
    UNFINISHED_STATUSES.some((status) => exists(tagPrefix(ns, 'status', status, RUN_IDS.run)))
  );
}

/** Reads only the keys of the tag index. */
export function* countRuns(reader: StateReader, ns: number): Steps<RunCounts> {
  function* count(tag: string, value: string): Steps<number> {
    let sum = 0;
    for (const keys of pagesOf(reader, tagPrefix(ns, tag, value, RUN_IDS.run))) {
      sum += keys.length;
      yield;
    }
    return sum;
  }
  const queued = yield* count('status', 'queued');
  const paused = (yield* count('paused', 'delay')) + (yield* count('paused', 'wait'));
  const running = yield* count('status', 'running');
  const waiting = yield* count('status', 'waiting');
  return { queued: Math.max(0, queued - paused), running, waiting, paused };
}

/** Returns the longest time for which the first run of a queue has been free for a worker; 0 if none is free. */
export function* oldestDueMs(reader: StateReader, ns: number, nowMs: number): Steps<number> {
  const idStart = tagPrefix(ns, 'state', 'ready', '').length;
  let sinceMs = nowMs;
  for (const keys of pagesOf(reader, tagPrefix(ns, 'state', 'ready', RUN_IDS.queue)))
    for (const key of keys) {
      sinceMs = Math.min(sinceMs, dueSinceMs(reader, ns, key.subarray(idStart), nowMs));
      yield;
    }
  return nowMs - sinceMs;
}

/** The time of the queue's own change would be wrong, because every further run of the thread resets it. */
function dueSinceMs(reader: StateReader, ns: number, queueId: Uint8Array, nowMs: number): number {
  const queue = headOf(reader, ns, queueId);
  const isReady = queue && isQueue(queue) && readLabels(queue.labels).tags['state'] === 'ready';
  if (!isReady || heldLease(reader, ns, queueId, nowMs)) return Infinity;
  const { json } = readVersion(reader, ns, queue);
  const ids: unknown = JSON.parse(fieldsAt(json, findValue(json, 0, ['body'])?.start).get('runs') ?? '[]');
  const first = Array.isArray(ids) ? ids.find(isRunName) : undefined;
  const run = first === undefined ? undefined : headOf(reader, ns, encodeUtf8(RUN_IDS.run + first));
  return run ? Math.max(queue.notBeforeMs, readVersion(reader, ns, run).tsMs) : Infinity;
}

function headOf(reader: StateReader, ns: number, id: Uint8Array): HeadRow | undefined {
  const row = reader.get(headKey(ns, id, 0, id.length));
  return row && new HeadRow(row);
}

const tagPrefix = (ns: number, tag: string, value: string, idPrefix: string): Uint8Array =>
  tagKey(ns, encodeUtf8(tag), encodeUtf8(value), encodeUtf8(idPrefix));

/** No scan stays open between two pages. */
function* pagesOf(reader: StateReader, prefix: Uint8Array): Generator<readonly Uint8Array[]> {
  for (let range = prefixRange(prefix); ;) {
    const keys = Array.from(reader.scan({ ...range, limit: PAGE_ROWS }), ([key]) => key);
    yield keys;
    const last = keys[PAGE_ROWS - 1];
    if (!last) return;
    range = { ...range, gte: keyAfter(last, NO_VALUE) };
  }
}
