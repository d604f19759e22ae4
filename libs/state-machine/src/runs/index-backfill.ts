// Adds the runs that earlier releases have stored to the index. Expire commands continue this work until it is done.
import { ByteReader, ByteWriter, compareBytes, encodeUtf8, prefixEnd } from '#codec';
import { RUN_IDS } from '#contracts';
import type { BatchState } from '../batch/batch-state';
import { readVersion } from '../query/matches';
import { encodeHead, HeadRow } from '../rows/head-row';
import { nameOfNumber } from '../rows/namespaces';
import { readOwnership } from '../rows/ownerships';
import { readRules, Rules } from '../rows/rules-row';
import { isIdOfRun } from '../rows/run-index';
import { TRIGGER_PREFIX } from '../rows/trigger-index';
import { ExpiryKind, NO_VALUE, Table } from '../store/format';
import { expiryKey, headKey, keyAfter, tableRange } from '../store/keys';
import type { StateReader } from '../store/state-reader';

const PROGRESS_KEY = Uint8Array.of(Table.runBackfill);
const HEADS = tableRange(Table.heads);
const ID_START = 5;
const PREFIXES = [RUN_IDS.queue, RUN_IDS.run].map((prefix) => encodeUtf8(prefix));
/** A new group can receive a namespace with triggers before it has any rules. */
const PREFIXES_WITH_TRIGGERS = [...PREFIXES, TRIGGER_PREFIX];
/** The rows that one command visits, and the bytes of the runs among them. */
const STEP_ROWS = 256;
const STEP_BYTES = 4_194_304;
/** The expiry row belongs to no namespace. */
const NO_NAMESPACE = 0;

/** Whether the index has all runs of a state. */
export function hasRunIndex(reader: StateReader): boolean {
  if (readRules(reader) >= Rules.budget) return reader.get(PROGRESS_KEY) === undefined;
  return [...reader.scan({ limit: 1, ...HEADS })].length === 0;
}

/** Takes the first step, or the one after the stored progress. */
export function backfillRunIndex(state: BatchState, tsMs: number): void {
  const { rows } = state;
  const progress = rows.get(PROGRESS_KEY);
  if (progress) rows.delete(dueKey(new ByteReader(progress).u48()));
  const next = indexFrom(state, progress?.subarray(6) ?? HEADS.gte);
  if (!next) return progress && rows.delete(PROGRESS_KEY);
  const writer = new ByteWriter(6 + next.length);
  writer.u48(tsMs + 1);
  writer.raw(next);
  rows.put(PROGRESS_KEY, writer.finish());
  rows.put(dueKey(tsMs + 1), NO_VALUE);
}

function dueKey(dueMs: number): Uint8Array {
  return expiryKey(dueMs, ExpiryKind.runBackfill, NO_NAMESPACE, NO_VALUE);
}

/** Returns the key at which the next step continues; `undefined` at the end. */
function indexFrom(state: BatchState, first: Uint8Array): Uint8Array | undefined {
  let from = first;
  for (let visited = 0, bytes = 0; visited < STEP_ROWS && bytes < STEP_BYTES; visited++) {
    const [found] = state.rows.scan({ gte: from, lt: HEADS.lt, limit: 1 });
    if (!found) return undefined;
    const [key, row] = found;
    from = nextKeyOfRuns(key, state.rulesVersion >= Rules.runErrors ? PREFIXES_WITH_TRIGGERS : PREFIXES);
    if (from !== key) continue;
    bytes += index(state, key, new HeadRow(row));
    from = keyAfter(key, NO_VALUE);
  }
  return from;
}

/** Returns the key itself if its id has one of the prefixes, and otherwise the next one that can. */
function nextKeyOfRuns(key: Uint8Array, prefixes: readonly Uint8Array[]): Uint8Array {
  const ns = new ByteReader(key, 1).u32();
  for (const prefix of prefixes) {
    const start = headKey(ns, prefix, 0, prefix.length);
    if (compareBytes(key, start) < 0) return start;
    if (compareBytes(key, prefixEnd(start)) < 0) return key;
  }
  return headKey(ns + 1, NO_VALUE, 0, 0);
}

/** Writing a head indexes it. Returns the bytes that were read. */
function index({ rows }: BatchState, key: Uint8Array, head: HeadRow): number {
  const ns = new ByteReader(key, 1).u32();
  const lacksTime = head.changedMs === 0 && isIdOfRun(key.subarray(ID_START)) && isServed(rows, ns);
  const changedMs = lacksTime ? readVersion(rows, ns, head).shownMs : head.changedMs;
  rows.put(key, encodeHead(Object.assign(new HeadRow(head.row), { changedMs }), head.labels));
  return lacksTime ? head.jsonBytes : 0;
}

/** A copy may lack versions, and must stay equal to its source. Its runs are listed at the time of their creation. */
function isServed(reader: StateReader, ns: number): boolean {
  const name = nameOfNumber(reader, ns);
  return name !== undefined && (readOwnership(reader, name)?.state ?? 'owned') === 'owned';
}
