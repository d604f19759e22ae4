import { ByteWriter, decodeUtf8, encodeUtf8 } from '#codec';
import type {
  ErasureFilter,
  ErasureStatus,
  LogIndex,
  NodeConfirmation,
  ReadOutcome,
  RoundPace,
} from '#contracts';
import type { Counters } from './counters';
import { readFieldIndexes } from './field-indexes';
import { namesWithDrafts } from './fork-rows';
import { Table } from '../store/format';
import { namespacePrefix, prefixRange } from '../store/keys';
import { type NamespaceRow, readNamespace } from './namespaces';
import { readOwnership } from './ownerships';
import type { StateReader } from '../store/state-reader';

/** Each phase but the last scans one table. In `files`, the erasure waits for its round. */
export const PHASES = ['objects', 'versions', 'streams', 'records', 'marks', 'files'] as const;

/** An erasure in progress; see FORMAT.md, "Erasures". */
export interface Erasure extends Pick<
  ErasureStatus,
  'id' | 'provenance' | 'startedMs' | 'forks' | 'foundNothing'
> {
  /** Set if it erases the whole namespace. It then has no filter, and begins in the phase `marks`. */
  readonly isRemoval?: true | undefined;
  /** In the removal of a fork: the namespace that links to it. */
  readonly origin?: string | undefined;
  /** The result of a removal whose round is complete. The row stays until the settings are deleted. */
  receipt?: Pick<ErasureStatus, 'nodes' | 'completedMs'> | undefined;
  /** The ids at which the searches for other erasures that need the marks continue. */
  unchecked?: { newer: number; older: number } | undefined;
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
  /** Set once it has removed its rows, and no longer counts toward the limit of its namespace. */
  isUncounted?: true | undefined;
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
export interface ErasureRound extends RoundPace {
  readonly number: number;
  /** The log entry that opened it. */
  readonly index: LogIndex;
  /** The lowest {@link Erasure.since} of this round and of the next. The latter is absent while no erasure waits. */
  readonly since: number;
  readonly nextSince?: number | undefined;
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
  const pending = readPendingErasure(reader, number, id);
  const erasure = pending
    ? { ...statusOf(reader, ns, pending), pace: paceOf(reader, ns, pending) }
    : readRow<ErasureStatus>(reader, erasureKey(Table.erasureReceipts, number, id));
  return erasure ? { kind: 'erasure', erasure } : { kind: 'absent' };
}

export function readRemoval(reader: StateReader, ns: string): ReadOutcome {
  const id = readNamespace(reader, ns)?.removalId;
  return id === undefined ? { kind: 'absent' } : readErasure(reader, ns, id);
}

/** Returns the receipt of a removal whose round is complete, until that removal ends. */
export function readRemovalReceipt(reader: StateReader, ns: string): ErasureStatus | undefined {
  const { number = 0, removalId = 0 } = readNamespace(reader, ns) ?? {};
  const erasure = readPendingErasure(reader, number, removalId);
  if (!erasure?.receipt) return undefined;
  return { ...statusOf(reader, ns, erasure), ...erasure.receipt, state: 'done', forks: erasure.forks };
}

export function readPendingErasure(reader: StateReader, number: number, id: number): Erasure | undefined {
  return readRow<Erasure>(reader, erasureKey(Table.erasures, number, id));
}

function paceOf(
  reader: StateReader,
  ns: string,
  { phase, round, generation }: Erasure,
): ErasureStatus['pace'] {
  const { number, spentUntilMs, openedMs, costMs, tookMs, requestedMs } = readErasureRound(reader);
  const isInRound = phase === 'files' && round <= number && generation === generationOf(reader, ns);
  return { spentUntilMs, openedMs, costMs, tookMs, requestedMs, isInRound };
}

export function statusOf(reader: StateReader, ns: string, erasure: Erasure): ErasureStatus {
  const { id, provenance, startedMs, objects, versions, streams, snapshots, givenUp, foundNothing } = erasure;
  const status = {
    id,
    provenance,
    startedMs,
    objects,
    versions,
    streams,
    nodes: [],
    ...(givenUp && { givenUp }),
    ...(foundNothing && { foundNothing }),
  };
  if (erasure.receipt) return { ...status, state: 'rewriting', nodes: erasure.receipt.nodes };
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
  return Array.from(rows, ([, row]) => decodeErasure(row));
}

export function hasErasures(reader: StateReader, ns: string): boolean {
  const number = readNamespace(reader, ns)?.number;
  if (number === undefined) return false;
  const [row] = reader.scan({ limit: 1, ...prefixRange(namespacePrefix(Table.erasures, number)) });
  return row !== undefined;
}

export function decodeErasure(row: Uint8Array): Erasure {
  return JSON.parse(decodeUtf8(row)) as Erasure;
}

/** The number of a namespace's erasures without `isUncounted`. It is stored, so that a request doesn't read all filters. */
export function countedErasures(reader: StateReader, number: number): number {
  return reader.get(namespacePrefix(Table.erasureReceipts, number))?.[0] ?? 0;
}

/** Whether requests may still return data of an erasure. */
export function isRemoving({ phase }: Erasure): boolean {
  return phase !== 'marks' && phase !== 'files';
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
  { versions, isInLog, isRemoval }: Erasure,
  ns: Pick<NamespaceRow, 'compactedThrough' | 'erasedThrough'> | undefined,
  { historyFloor }: Pick<Counters, 'historyFloor'>,
): boolean {
  if (isRemoval) return false;
  return (
    versions === 0 && !isInLog && Math.max(ns?.compactedThrough ?? 0, ns?.erasedThrough ?? 0) < historyFloor
  );
}

/** Whether rows that an erasure doesn't scan can still have its data. */
export function hasUnscannedRows(
  reader: StateReader,
  ns: string,
  number: number,
  drafts = namesWithDrafts(reader),
): boolean {
  // An index that is being built or dropped can still contain ids and values of deleted objects.
  return drafts.has(ns) || readFieldIndexes(reader, number).some(({ state }) => state !== 'ready');
}
