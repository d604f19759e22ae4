import { ByteReader, ByteWriter, type CommandView } from '#codec';
import type { Applied, CommitSeq } from '#contracts';
import type { BatchState, OpenNamespace } from '../batch/batch-state';
import { decodeCommit } from '../rows/change-row';
import { NO_VALUE, Table } from '../store/format';
import { decodeNamespace } from '../rows/namespaces';
import { type PortableRow, decodeRows, keyOfRow } from './portable-rows';
import { encodeOwnership, type Ownership, ownershipKey, readOwnership } from '../rows/ownerships';

type ImportView = Extract<CommandView, { kind: 'import' }>;

/**
 * Writes the rows of a namespace that is being moved in, and deletes the rows that are marked as missing. Rejected
 * unless the namespace is loading at this generation. An import without rows marks the copy as complete.
 */
export function applyImport(state: BatchState, { ns, generation, rows }: ImportView): Applied {
  const { counters } = state;
  const ownership = readOwnership(state.rows, ns);
  if (ownership?.state !== 'loading' || ownership.generation !== generation) {
    const detail = `the namespace is not loading at generation ${generation}`;
    return { outcome: { kind: 'rejected', code: 'conflict', detail }, changes: [] };
  }
  setLoaded(state, ns, ownership, rows.length === 0);
  const namespace = state.namespace(ns) ?? state.createNamespace(ns);
  for (const row of decodeRows(rows)) importRow(state, namespace, row);
  return { outcome: { kind: 'done', commitSeq: counters.commitSeq, results: [] }, changes: [] };
}

export function setLoaded(state: BatchState, ns: string, ownership: Ownership, isLoaded: boolean): void {
  if ((ownership.isLoaded ?? false) === isLoaded) return;
  state.rows.put(ownershipKey(ns), encodeOwnership({ ...ownership, isLoaded: isLoaded || undefined }));
}

function importRow(state: BatchState, namespace: OpenNamespace, row: PortableRow): void {
  const { counters, rows } = state;
  const { value } = row;
  if (value === undefined) {
    rows.delete(keyOfRow(row, namespace.number));
    return;
  }
  if (row.table === Table.namespaces) {
    Object.assign(namespace, decodeNamespace(value), { number: namespace.number });
    return;
  }
  const key = keyOfRow(row, namespace.number);
  rows.put(key, row.from === undefined ? value : withPiece(rows.get(key), row.from, value));
  // Lowers the starting points of expiry and compaction, so that they include the imported rows.
  if (row.table === Table.commits) {
    const seq = new ByteReader(row.rest).u64() as CommitSeq;
    if (seq < counters.historyFrom) counters.historyFrom = seq;
    counters.lastTsMs = Math.max(counters.lastTsMs, decodeCommit(value).tsMs);
  } else if (row.table === Table.expiryIndex) {
    counters.expiryFromMs = Math.min(counters.expiryFromMs, new ByteReader(row.rest).u48());
  }
}

/** Appends a piece to the stored value. Importing the same piece again changes nothing. */
function withPiece(stored: Uint8Array | undefined, from: number, piece: Uint8Array): Uint8Array {
  const writer = new ByteWriter(from + piece.length);
  writer.raw((stored ?? NO_VALUE).subarray(0, from));
  writer.raw(piece);
  return writer.finish();
}
