// Reads the leases, the due runs and the timers of a whole group, for the test clock. The cost grows with their number.
import { ByteReader, decodeUtf8 } from '#codec';
import { type CommitSeq, type Lease, RUN_IDS, TENANCY_KEY } from '#contracts';
import { readVersion } from '../query/matches';
import { readApplied } from '../rows/counters';
import { HeadRow } from '../rows/head-row';
import { decodeLease } from '../rows/lease-row';
import { nameOfNumber } from '../rows/namespaces';
import { ExpiryKind, Table } from '../store/format';
import { expiryRange, headKeyOf, readExpiryKey, tableRange } from '../store/keys';
import type { StateReader } from '../store/state-reader';
import { nextFirstQueue } from './free-queues';
import { StoredRun } from './stored-run';
import { isQueue, runsOfQueue } from './threads';

export interface HeldLease extends Lease {
  readonly ns: string;
  readonly nsNumber: number;
}

export interface DueThread {
  readonly ns: string;
  readonly agent: string;
  /** The id of its queue. */
  readonly id: string;
}

/** Returns the leases that are held at `nowMs`, except for tenancies, which never expire. */
export function expiringLeases(reader: StateReader, nowMs: number): readonly HeldLease[] {
  return [...reader.scan(tableRange(Table.leases))].flatMap(([rowKey, row]) => {
    const bytes = new ByteReader(rowKey, 1);
    const nsNumber = bytes.u32();
    const key = decodeUtf8(bytes.raw(bytes.remaining));
    const lease = decodeLease(row);
    const ns = nameOfNumber(reader, nsNumber);
    if (ns === undefined || key === TENANCY_KEY || lease.expiresAtMs <= nowMs) return [];
    return { ...lease, key, ns, nsNumber };
  });
}

/** Returns the run that a worker serves with a lease, and the position of its last change. */
export function leasedRun(
  reader: StateReader,
  { nsNumber, key }: HeldLease,
): { readonly run: StoredRun; readonly commitSeq: CommitSeq } | undefined {
  const queue = key.startsWith(RUN_IDS.queue) ? headOf(reader, nsNumber, key) : undefined;
  if (!queue || !isQueue(queue)) return undefined;
  const [id] = runsOfQueue(readVersion(reader, nsNumber, queue).json);
  const head = id === undefined ? undefined : headOf(reader, nsNumber, RUN_IDS.run + id);
  const run = head && StoredRun.parse(readVersion(reader, nsNumber, head).json);
  return run && { run, commitSeq: head.commitSeq };
}

/** Yields the oldest due thread of each namespace and agent. */
export function* firstDueThreads(reader: StateReader): Generator<DueThread> {
  const { lastTsMs } = readApplied(reader);
  for (let queue = nextFirstQueue(reader, undefined); queue; queue = nextFirstQueue(reader, queue)) {
    const ns = queue.dueMs <= lastTsMs ? nameOfNumber(reader, queue.ns) : undefined;
    if (ns !== undefined) yield { ns, agent: queue.agent, id: queue.id };
  }
}

/** Returns the earliest `not_before` up to `throughMs`, such as the end of a sleep; `Infinity` if there is none. */
export function nextTimerMs(
  reader: StateReader,
  throughMs: number,
  { withTriggers }: { readonly withTriggers: boolean },
): number {
  const { expiryFromMs } = readApplied(reader);
  if (throughMs < expiryFromMs) return Infinity;
  for (const [key] of reader.scan(expiryRange(expiryFromMs, throughMs))) {
    const { expiresAtMs, kind, id } = readExpiryKey(key);
    if (kind !== ExpiryKind.notBefore) continue;
    if (withTriggers || !decodeUtf8(id).startsWith(RUN_IDS.trigger)) return expiresAtMs;
  }
  return Infinity;
}

function headOf(reader: StateReader, ns: number, id: string): HeadRow | undefined {
  const row = reader.get(headKeyOf(ns, id));
  return row && new HeadRow(row);
}
