// Lists and counts the runs of many namespaces. Both read only the index of runs.
import { ByteReader, ByteWriter, compareBytes, decodeBase64url, decodeUtf8, encodeBase64url } from '#codec';
import {
  type FoundRun,
  matchesPattern,
  type NamespacePattern,
  type ReadOutcome,
  RUN_STATES,
  RUN_STATUSES,
  type RunCount,
  type RunCountsRequest,
  type RunPlace,
  type RunsRequest,
  wakingAgent,
} from '#contracts';
import { readApplied } from '../rows/counters';
import { nameOfNumber, readNamespace } from '../rows/namespaces';
import { type Ownership, readOwnership } from '../rows/ownerships';
import {
  decodeRunCount,
  freeQueuesPrefix,
  NO_AGENT,
  readRunCountKey,
  runCountKey,
  runTimesPrefix,
} from '../rows/run-index';
import { Table } from '../store/format';
import { joinKey, prefixRange, tableRange } from '../store/keys';
import type { KeyRange, StateReader } from '../store/state-reader';
import { freeQueuesFrom } from './free-queues';

/** The rows of the index that one page visits. */
const PAGE_ROWS = 2_000;
const LAST_MS = 2 ** 48 - 2;

type Row = readonly [key: Uint8Array, value: Uint8Array];

/** Returns the runs that changed last. If more may follow, `through` is the last place that was visited. */
export function readRuns(reader: StateReader, request: RunsRequest): ReadOutcome {
  const { patterns, status, agent, limit } = request;
  // The rows of a namespace that has just left still lead to its runs, until the routes name its new group.
  const nameOf = namesAmong(reader, patterns, ['owned', 'frozen', 'released']);
  const scans = (status ? [status] : RUN_STATUSES).map((one) =>
    reader.scan(rangeOf(runTimesPrefix(one), request)),
  );
  const found: FoundRun[] = [];
  let visited = 0;
  for (const [key, value] of newestFirst(scans)) {
    const text = new ByteReader(value);
    const isWanted = text.string() === agent || agent === undefined;
    const ns = isWanted ? nameOf(new ByteReader(key, 8).u32()) : undefined;
    if (ns !== undefined) found.push({ ns, id: decodeUtf8(value, text.position), place: placeOf(key) });
    if (found.length >= limit || ++visited >= PAGE_ROWS)
      return { kind: 'runs', found, through: placeOf(key) };
  }
  return { kind: 'runs', found };
}

function rangeOf(prefix: Uint8Array, { sinceMs = 0, untilMs = Infinity, before }: RunsRequest): KeyRange {
  const keyOf = ([ms = 0, ...rest]: RunPlace): Uint8Array => {
    const writer = new ByteWriter(20);
    writer.u48(Math.min(Math.max(ms, 0), LAST_MS));
    const [ns = 0, seq = 0, operation = 0] = rest;
    writer.u32(ns);
    writer.u64(seq);
    writer.u16(operation);
    return joinKey(prefix, writer.finish());
  };
  const [gte, end, cursor] = [keyOf([sinceMs]), keyOf([untilMs]), before && keyOf(before)];
  const lt = cursor && compareBytes(cursor, end) < 0 ? cursor : end;
  return { gte, lt: compareBytes(lt, gte) < 0 ? gte : lt, reverse: true };
}

function placeOf(key: Uint8Array): RunPlace {
  const reader = new ByteReader(key, 2);
  return [reader.u48(), reader.u32(), reader.u64(), reader.u16()];
}

/** Merges the descending scans of several statuses. */
function* newestFirst(scans: readonly Iterable<Row>[]): Generator<Row> {
  const open = scans.map((scan) => {
    const rows = scan[Symbol.iterator]();
    return { rows, next: rows.next() };
  });
  try {
    for (;;) {
      let newest: { scan: (typeof open)[number]; row: Row } | undefined;
      for (const scan of open) {
        if (scan.next.done) continue;
        const row = scan.next.value;
        if (!newest || compareBytes(row[0], newest.row[0], 2) > 0) newest = { scan, row };
      }
      if (!newest) return;
      yield newest.row;
      newest.scan.next = newest.scan.rows.next();
    }
  } finally {
    for (const { rows } of open) rows.return?.();
  }
}

/** Returns a page of the numbers of runs, for each namespace, agent and state. */
export function readRunCounts(reader: StateReader, { patterns, cursor }: RunCountsRequest): ReadOutcome {
  const nameOf = namesAmong(reader, patterns, ['owned', 'frozen']);
  const from = cursor === undefined ? undefined : decodeBase64url(cursor);
  const { lastTsMs } = readApplied(reader);
  const counts: RunCount[] = [];
  let visited = 0;
  for (const { gte, lt } of countRanges(reader, patterns)) {
    if (from && compareBytes(from, lt) >= 0) continue;
    for (const [key, value] of reader.scan({ gte: from && compareBytes(from, gte) > 0 ? from : gte, lt })) {
      if (visited++ >= PAGE_ROWS) return { kind: 'runCounts', counts, nextCursor: encodeBase64url(key) };
      const { state, ns: number, agent } = readRunCountKey(key);
      const ns = nameOf(number);
      if (ns === undefined) continue;
      const mayBeDue = state === 'queued' || state === 'running';
      const oldestMs = mayBeDue
        ? Math.min(firstDueMs(reader, number, agent), firstDueMs(reader, number, wakingAgent(agent)))
        : Infinity;
      const dueMs = oldestMs <= lastTsMs ? oldestMs : undefined;
      counts.push({
        ns,
        agent: agent === NO_AGENT ? null : agent,
        state,
        count: decodeRunCount(value),
        dueMs,
      });
    }
  }
  return { kind: 'runCounts', counts };
}

function firstDueMs(reader: StateReader, ns: number, agent: string): number {
  const [first] = freeQueuesFrom(reader, { ns, agent, key: freeQueuesPrefix(ns, agent) });
  return first?.dueMs ?? Infinity;
}

/** A single namespace doesn't read the counts of others. */
function countRanges(reader: StateReader, patterns: readonly NamespacePattern[]): readonly KeyRange[] {
  const [only] = patterns;
  if (patterns.length > 1 || only?.isPrefix !== false) return [tableRange(Table.runCounts)];
  const namespace = readNamespace(reader, only.text);
  return namespace
    ? RUN_STATES.map((state) => prefixRange(runCountKey(state, namespace.number, NO_AGENT)))
    : [];
}

/** Returns a function that finds the name of a number, if it matches. The drafts of forks have no name. */
function namesAmong(
  reader: StateReader,
  patterns: readonly NamespacePattern[],
  states: readonly Ownership['state'][],
): (number: number) => string | undefined {
  const names = new Map<number, string | undefined>();
  return (number) => {
    if (!names.has(number)) {
      const name = nameOfNumber(reader, number);
      const isMatch = name !== undefined && matchesPattern(name, patterns);
      names.set(
        number,
        isMatch && states.includes(readOwnership(reader, name)?.state ?? 'owned') ? name : undefined,
      );
    }
    return names.get(number);
  };
}
