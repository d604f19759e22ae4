import { ByteReader, compareBytes } from '#codec';
import type { Applied, LogIndex } from '#contracts';
import { ApplyBatch } from './apply-batch';
import { readApplied } from './rows/counters';
import { Table } from './store/format';
import { namespaceKey, namespacePrefix, prefixRange } from './store/keys';
import { decodeNamespace, type NamespaceRow, readNamespace } from './rows/namespaces';
import type { Digest } from './rows/object-row';
import type { StateReader, WriteSet } from './store/state-reader';
import type { Steps } from './store/steps';
import { decodeStream } from './streams/stream-row';

/** The live data of a namespace, or a change of it. `bytes` covers the JSON of objects and the data of streams. */
export interface Usage {
  readonly objects: number;
  readonly bytes: number;
  readonly streams: number;
}

export const NO_USAGE: Usage = { objects: 0, bytes: 0, streams: 0 };

export function addUsage(left: Usage, right: Usage, sign: 1 | -1 = 1): Usage {
  return {
    objects: left.objects + sign * right.objects,
    bytes: left.bytes + sign * right.bytes,
    streams: left.streams + sign * right.streams,
  };
}

/** Applies a command without storing anything. Returns its results, and how much it would add to a namespace. */
export function* dryRun(
  reader: StateReader,
  digest: Digest,
  ns: string,
  command: Uint8Array,
): Steps<Applied & { readonly growth: Usage; readonly writes: WriteSet }> {
  const { appliedIndex, appliedTerm } = readApplied(reader);
  // Index rows don't count, so they need not be derived.
  const batch = new ApplyBatch(reader, digest, true);
  const applied = yield* batch.applyInSteps((appliedIndex + 1) as LogIndex, appliedTerm, command);
  const writes = batch.finish();
  const wanted = namespaceKey(ns);
  const row = writes.puts.find(([key]) => compareBytes(key, wanted) === 0)?.[1];
  const before = readNamespace(reader, ns) ?? NO_USAGE;
  const after = row ? decodeNamespace(row) : before;
  let growth = { objects: after.objects - before.objects, bytes: after.bytes - before.bytes, streams: 0 };
  for (const change of streamChanges(reader, writes, () => true)) growth = addUsage(growth, change.growth);
  return { growth, writes, ...applied };
}

/** Streams that one call of {@link UsageMeter.read} counts. */
const PAGE_STREAMS = 256;
/** Namespaces whose totals stay in memory. Others are counted again. */
const COUNTED_NAMESPACES = 10_000;

interface StreamTotals {
  usage: Usage;
  /** The first key that is not counted yet; `undefined` once all are. */
  next: Uint8Array | undefined;
}

/**
 * Measures the namespaces of one state. The state stores totals of objects, but not of streams: the meter counts those
 * once, and then follows their changes. The host calls {@link willWrite} before each write, and {@link wrote} after it.
 */
export class UsageMeter {
  private readonly totals = new Map<number, StreamTotals>();
  private changes: readonly StreamChange[] | undefined;

  /** Returns `undefined` if streams remain to be counted. The next call continues. */
  read(reader: StateReader, row: NamespaceRow | undefined): Usage | undefined {
    if (row === undefined) return NO_USAGE;
    const totals = this.totals.get(row.number) ?? this.begin(row.number);
    if (totals.next !== undefined) {
      const range = { gte: totals.next, lt: prefixRange(namespacePrefix(Table.streams, row.number)).lt };
      const rows = [...reader.scan({ limit: PAGE_STREAMS + 1, ...range })];
      totals.next = rows.length > PAGE_STREAMS ? rows.pop()?.[0] : undefined;
      for (const [, stream] of rows) totals.usage = addUsage(totals.usage, usageOfStream(stream));
    }
    if (totals.next !== undefined) return undefined;
    return { objects: row.objects, bytes: row.bytes + totals.usage.bytes, streams: totals.usage.streams };
  }

  willWrite(reader: StateReader, writes: WriteSet): void {
    this.changes = streamChanges(reader, writes, (ns) => this.totals.has(ns));
  }

  wrote(): void {
    if (this.changes === undefined) this.totals.clear();
    for (const { ns, key, growth } of this.changes ?? []) {
      const totals = this.totals.get(ns);
      if (totals && (totals.next === undefined || compareBytes(key, totals.next) < 0))
        totals.usage = addUsage(totals.usage, growth);
    }
  }

  private begin(ns: number): StreamTotals {
    // A write may be waiting for disk space, with changes that were collected without this namespace.
    this.changes = undefined;
    if (this.totals.size >= COUNTED_NAMESPACES) this.makeRoom();
    const totals = { usage: NO_USAGE, next: namespacePrefix(Table.streams, ns) };
    this.totals.set(ns, totals);
    return totals;
  }

  /** Many small namespaces must not displace one whose writes would wait while its streams are counted again. */
  private makeRoom(): void {
    for (const [ns, { usage }] of this.totals) if (usage.streams < PAGE_STREAMS) this.totals.delete(ns);
    if (this.totals.size >= COUNTED_NAMESPACES / 2) this.totals.clear();
  }
}

interface StreamChange {
  readonly ns: number;
  readonly key: Uint8Array;
  readonly growth: Usage;
}

/** Compares the streams of a write set with the state before it. */
function streamChanges(
  reader: StateReader,
  { puts, deletes }: WriteSet,
  isWanted: (ns: number) => boolean,
): StreamChange[] {
  const changes: StreamChange[] = [];
  const compare = (key: Uint8Array, row?: Uint8Array): void => {
    if (key[0] !== Table.streams) return;
    const ns = new ByteReader(key, 1).u32();
    if (isWanted(ns))
      changes.push({ ns, key, growth: addUsage(usageOfStream(row), usageOfStream(reader.get(key)), -1) });
  };
  for (const [key, row] of puts) compare(key, row);
  for (const key of deletes) compare(key);
  return changes;
}

/** Data that a fork shares with its source counts for the source. */
function usageOfStream(row: Uint8Array | undefined): Usage {
  if (row === undefined) return NO_USAGE;
  const { tail, inherited } = decodeStream(row);
  return { objects: 0, bytes: tail - (inherited.at(-1)?.end ?? 0), streams: 1 };
}
