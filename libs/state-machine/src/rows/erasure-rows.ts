import { ByteReader, ByteWriter, decodeUtf8, encodeUtf8 } from '#codec';
import type { ErasureFilter, ErasureStatus, LogIndex, NodeConfirmation, ReadOutcome } from '#contracts';
import type { Counters } from './counters';
import { readFieldIndexes } from './field-indexes';
import { hasDraft } from './fork-rows';
import { Table } from '../store/format';
import { namespaceNameKey, namespacePrefix, prefixRange, tableRange } from '../store/keys';
import { type NamespaceRow, readNamespace } from './namespaces';
import { readOwnership } from './ownerships';
import type { StateReader } from '../store/state-reader';

/** Each phase but the last scans one table. In `files`, the erasure waits for its round. */
export const PHASES = ['objects', 'versions', 'streams', 'records', 'marks', 'files'] as const;

/** An erasure in progress; see FORMAT.md, "Erasures". */
export interface Erasure extends Pick<ErasureStatus, 'id' | 'provenance' | 'startedMs'> {
  /** The nodes that rewrite their named snapshots before the phase `marks`, because they need the filter and the marks. */
  snapshots?: readonly NodeConfirmation[] | undefined;
  givenUp?: ErasureStatus['givenUp'];
  phase: (typeof PHASES)[number];
  /** Dropped before the files are rewritten, because it often names the erased person. */
  filter?: ErasureFilter | undefined;
  /** See `ErasureCommand`. */
  readonly digestsKeys?: true | undefined;
  /** The number of erased streams. Without `coversStreams` it is absent, and the phase `streams` is skipped. */
  streams?: number | undefined;
  /** See `ErasureReport`. */
  isInLog?: true | undefined;
  objects: number;
  versions: number;
  /** No state before this commit position contains erased data. */
  since: number;
  /** The time of the last deletion of a live object. */
  deletedMs: number;
  /** The next row of the scan. Like the next two fields: the key behind the namespace, one character per byte. */
  from: string;
  /** The oldest version of the current object, if the scan has passed it without a match. */
  passed?: string | undefined;
  /** A matching version. The scan has returned to `passed`, and erases everything up to here. */
  matched?: string | undefined;
  /** The round that covers the erasure, as long as the namespace has this generation of ownership. */
  round: number;
  generation: number;
}

/** The newest round in which the nodes rewrite their files of a group. One round serves all waiting erasures. */
export interface ErasureRound {
  readonly number: number;
  /** The log entry that opened it. */
  readonly index: LogIndex;
  /** The lowest {@link Erasure.since} of this round and of the next. The latter is absent while no erasure waits. */
  readonly since: number;
  readonly nextSince?: number | undefined;
  /** The time at which the whole allowance of rounds is available again. */
  readonly spentUntilMs: number;
  readonly nodes: readonly NodeConfirmation[];
  /** The newest round that all nodes have confirmed. */
  readonly confirmed: Pick<ErasureRound, 'number' | 'nodes'>;
}

/** The `since` of a round whose erasures have matched nothing. */
export const NOTHING_ERASED = Number.MAX_SAFE_INTEGER;

export const ROUND_KEY = Uint8Array.of(Table.erasureRound);
const NO_ROUND: ErasureRound = {
  number: 0,
  index: 0 as LogIndex,
  since: 0,
  spentUntilMs: 0,
  nodes: [],
  confirmed: { number: 0, nodes: [] },
};

export function erasureKey(table: number, ns: number, id: number): Uint8Array {
  const writer = new ByteWriter(13);
  writer.raw(namespacePrefix(table, ns));
  writer.u64(id);
  return writer.finish();
}

export function encodeRow(value: Erasure | ErasureRound | ErasureStatus): Uint8Array {
  return encodeUtf8(JSON.stringify(value));
}

export function readRow<Row>(reader: StateReader, key: Uint8Array): Row | undefined {
  const row = reader.get(key);
  return row && (JSON.parse(decodeUtf8(row)) as Row);
}

export function readErasureRound(reader: StateReader): ErasureRound {
  return readRow<ErasureRound>(reader, ROUND_KEY) ?? NO_ROUND;
}

/** Returns the row of the rounds with a request for one more, which covers the snapshots from the position `since` on. */
export function requestedRound(reader: StateReader, since: number): Uint8Array {
  const round = readErasureRound(reader);
  return encodeRow({ ...round, nextSince: Math.min(since, round.nextSince ?? Infinity) });
}

export function isRoundOpen({ number, confirmed }: ErasureRound): boolean {
  return number > confirmed.number;
}

export function generationOf(reader: StateReader, ns: string): number {
  return readOwnership(reader, ns)?.generation ?? 0;
}

export function readErasure(reader: StateReader, ns: string, id: number): ReadOutcome {
  const number = readNamespace(reader, ns)?.number;
  if (number === undefined) return { kind: 'absent' };
  const pending = readRow<Erasure>(reader, erasureKey(Table.erasures, number, id));
  const erasure = pending
    ? statusOf(reader, ns, pending)
    : readRow<ErasureStatus>(reader, erasureKey(Table.erasureReceipts, number, id));
  return erasure ? { kind: 'erasure', erasure } : { kind: 'absent' };
}

export function statusOf(reader: StateReader, ns: string, erasure: Erasure): ErasureStatus {
  const { id, provenance, startedMs, objects, versions, streams, snapshots, givenUp } = erasure;
  const status = {
    id,
    provenance,
    startedMs,
    objects,
    versions,
    streams,
    nodes: [],
    ...(givenUp && { givenUp }),
  };
  const waiting = snapshots ? 'rewriting' : 'queued';
  if (erasure.phase === 'marks') return { ...status, state: waiting, nodes: snapshots ?? [] };
  if (erasure.phase !== 'files') return { ...status, state: 'removing' };
  const { number, nodes, confirmed } = readErasureRound(reader);
  if (erasure.round > number || erasure.generation !== generationOf(reader, ns))
    return { ...status, state: waiting };
  return { ...status, state: 'rewriting', nodes: erasure.round > confirmed.number ? nodes : confirmed.nodes };
}

/** Returns the erasures of a namespace that are in progress, oldest first. */
export function readErasures(reader: StateReader, number: number): readonly Erasure[] {
  const rows = reader.scan(prefixRange(namespacePrefix(Table.erasures, number)));
  return Array.from(rows, ([, row]) => JSON.parse(decodeUtf8(row)) as Erasure);
}

/** Whether an erasure has removed its rows, and some node may still have them in a named snapshot. */
export function awaitsSnapshots({ phase, snapshots }: Erasure): boolean {
  return phase === 'marks' && !snapshots?.every(({ erasedMs }) => erasedMs !== undefined);
}

/**
 * Whether an erasure found no match in a history that has every version since the cluster began or was restored, and no
 * node has reported a refused write. No snapshot and no log of this cluster has a match then. After an earlier erasure the
 * history is incomplete, and the filter may name the erased person.
 */
export function hasErasedNothing(
  { versions, isInLog }: Erasure,
  ns: Pick<NamespaceRow, 'compactedThrough' | 'erasedThrough'> | undefined,
  { historyFloor }: Pick<Counters, 'historyFloor'>,
): boolean {
  return (
    versions === 0 && !isInLog && Math.max(ns?.compactedThrough ?? 0, ns?.erasedThrough ?? 0) < historyFloor
  );
}

/** Whether rows that an erasure doesn't scan can still have its data. */
export function hasUnscannedRows(reader: StateReader, ns: string, number: number): boolean {
  // An index that is being built or dropped can still contain ids and values of deleted objects.
  return hasDraft(reader, ns) || readFieldIndexes(reader, number).some(({ state }) => state !== 'ready');
}

/** Returns the first namespace with an erasure in progress whose number is at least `from`. */
export function nextErasingNamespace(
  reader: StateReader,
  from: number,
): { readonly number: number; readonly ns: string | undefined } | undefined {
  const range = { ...tableRange(Table.erasures), gte: namespacePrefix(Table.erasures, from), limit: 1 };
  for (const [key] of reader.scan(range)) {
    const number = new ByteReader(key, 1).u32();
    const name = reader.get(namespaceNameKey(number));
    return { number, ns: name && decodeUtf8(name) };
  }
  return undefined;
}

/** Time for watchers that read from the history to receive a deletion, before it is erased too. */
const WATCHERS_MS = 1_000;

/**
 * Returns the erasure of a namespace that can take a step. Live objects are deleted at once. Then erasures run one after
 * another: they share their marks, and a later one must not complete while an earlier one still removes the same data.
 */
export function dueErasure(
  reader: StateReader,
  { ns, number }: { readonly ns: string; readonly number: number },
  nowMs: number,
  isHeld: (erasure: Erasure) => boolean = () => false,
): Erasure | undefined {
  const all = readErasures(reader, number);
  const removing =
    all.find(({ phase }) => phase === 'objects') ?? all.find((one) => one.phase !== 'files' && !isHeld(one));
  const isWaiting = ({ phase, deletedMs }: Erasure): boolean =>
    (phase === 'versions' && nowMs < deletedMs + WATCHERS_MS) ||
    (phase === 'marks' && hasUnscannedRows(reader, ns, number));
  if (removing && !isWaiting(removing)) return removing;
  const { confirmed } = readErasureRound(reader);
  const current = generationOf(reader, ns);
  return all.find(
    ({ phase, round, generation }) =>
      phase === 'files' && (generation !== current || round <= confirmed.number),
  );
}
