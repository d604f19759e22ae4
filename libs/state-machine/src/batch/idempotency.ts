import { ByteReader, ByteWriter, decodeOutcome, decodeUtf8, encodeOutcome, encodeUtf8 } from '#codec';
import {
  type Applied,
  type CallOutcome,
  type CommandOutcome,
  type CommitSeq,
  type IdempotencyKey,
  LIMITS,
  type OperationResult,
} from '#contracts';
import type { BatchState, OpenNamespace } from './batch-state';
import { decodeRecord, encodeRecord, type RecordRow, referredBytes } from './record-row';
import { referToRemaining, referToVersions, releaseVersions, withVersions } from './record-versions';
import { readApplied } from '../rows/counters';
import { requestedRound, ROUND_KEY } from '../rows/erasure-rows';
import { ExpiryKind, NO_VALUE } from '../store/format';
import { expiryKey, idempotencyRecordKey, recordOrderKey, recordTotalsKey } from '../store/keys';
import { type NamespaceRow, readNamespace } from '../rows/namespaces';
import type { Digest } from '../rows/object-row';
import { rejected, unchanged } from '../rows/rejection';
import type { StateReader } from '../store/state-reader';

/** Limits for the idempotency records of a namespace. */
export interface RecordLimits {
  readonly records: number;
  readonly bytes: number;
  readonly lifetimeMs: number;
}

const NAMESPACE_LIMITS: RecordLimits = {
  records: LIMITS.idempotencyKeys,
  bytes: LIMITS.idempotencyBytes,
  lifetimeMs: LIMITS.idempotencyMs,
};

/**
 * Totals of a namespace's idempotency records. Records are numbered from `first` to below `next`; some in between may
 * already be removed.
 */
interface RecordTotals {
  readonly first: number;
  readonly next: number;
  readonly records: number;
  readonly bytes: number;
  /** The time of the namespace's expiry row, at or before the end of the oldest record. 0 if there is no such row. */
  readonly timerMs: number;
}

const NO_RECORDS: RecordTotals = { first: 1, next: 1, records: 0, bytes: 0, timerMs: 0 };

/**
 * Runs a command once per idempotency key of a namespace. Later commands with the same key return the outcome of the
 * first. The outcome is stored in the same write set as the command's changes, so the guarantee holds on every
 * replica and after every crash. A command without a key always runs.
 */
export function applyOnce(
  state: BatchState,
  command: KeyedCommand,
  tsMs: number,
  run: () => Applied,
): Applied {
  return recordedOutcome(state, command, tsMs) ?? recordOutcome(state, command, tsMs, run());
}

interface KeyedCommand {
  readonly ns: string;
  readonly idempotency?: IdempotencyKey | undefined;
}

/** Returns the response to a command whose key was used before; `undefined` if the command must run. */
export function recordedOutcome(
  state: BatchState,
  { ns, idempotency }: KeyedCommand,
  tsMs: number,
): Applied | undefined {
  if (!idempotency) return undefined;
  const namespace = state.namespace(ns);
  const record = namespace && findRecord(state.rows, namespace, encodeUtf8(idempotency.key), state.digest);
  if (!record || record.expiresAtMs <= tsMs) return undefined;
  if (record.fingerprint !== idempotency.fingerprint) {
    const detail = 'the idempotency key was used with another payload in the last 24 hours';
    return rejected('idempotency_key_reused', detail);
  }
  const outcome = outcomeOfRecord(state.rows, namespace.number, record);
  // The retry has put the erased data into the log again. No snapshot has it.
  if (isErased(outcome)) state.rows.put(ROUND_KEY, requestedRound(state.rows, state.counters.commitSeq + 1));
  return unchanged({ ...outcome, replayed: true });
}

function isErased(outcome: CallOutcome): boolean {
  if (outcome.kind !== 'done') return outcome.kind === 'rejected' && outcome.erased === true;
  return outcome.results.some((result) => result.kind === 'call' && isErased(result.outcome));
}

/** Stores the outcome of a command that has run, if it has a key, with the results that `shorten` returns. Returns `applied`. */
export function recordOutcome(
  state: BatchState,
  { ns, idempotency }: KeyedCommand,
  tsMs: number,
  applied: Applied,
  shorten?: (results: readonly OperationResult[]) => readonly OperationResult[],
): Applied {
  let { outcome } = applied;
  // A claim that found no free object, or a merge that another write has overtaken: a retry may succeed.
  if (!idempotency || (outcome.kind === 'done' && outcome.results.length === 0)) return applied;
  const namespace = state.namespace(ns) ?? state.createNamespace(ns);
  if (shorten && outcome.kind === 'done') outcome = { ...outcome, results: shorten(outcome.results) };
  storeRecord(state, namespace, idempotency, outcome, { tsMs, limits: NAMESPACE_LIMITS });
  return applied;
}

/** Whether a command with this key was applied in the last 24 hours. */
export function hasIdempotencyRecord(reader: StateReader, ns: string, key: string, digest?: Digest): boolean {
  const namespace = readNamespace(reader, ns);
  const record = namespace && findRecord(reader, namespace, encodeUtf8(key), digest);
  return record !== undefined && record.expiresAtMs > readApplied(reader).lastTsMs;
}

function findRecord(
  reader: StateReader,
  ns: NamespaceRow,
  key: Uint8Array,
  digest?: Digest,
): RecordRow | undefined {
  let row = reader.get(idempotencyRecordKey(ns.number, key));
  if (ns.erasedThrough !== undefined && digest)
    row ??= reader.get(idempotencyRecordKey(ns.number, erasedKey(digest, key)));
  return row && decodeRecord(row);
}

/** Limits of the records that a namespace keeps when a fork replaces it. */
const KEPT_RECORDS = 1_000;
const KEPT_BYTES = 1_048_576;

/** Copies the newest records of a replaced namespace, so that a retry of the request that emptied it doesn't run again. */
export function copyNewestRecords(state: BatchState, from: number, to: OpenNamespace, tsMs: number): void {
  const { first, next } = readTotals(state.rows, from);
  const newest: (readonly [key: Uint8Array, record: RecordRow])[] = [];
  let bytes = 0;
  for (
    let number = next - 1;
    number >= Math.max(first, next - KEPT_RECORDS) && bytes < KEPT_BYTES;
    number--
  ) {
    const key = state.rows.get(recordOrderKey(from, number));
    const row = key && state.rows.get(idempotencyRecordKey(from, key));
    if (!key || !row) continue;
    const record = decodeRecord(row);
    bytes += row.length + referredBytes(record);
    newest.push([key, record]);
  }
  for (const [key, record] of newest.reverse()) {
    const { fingerprint, expiresAtMs } = record;
    if (expiresAtMs <= tsMs) continue;
    // Digests are only looked up in a namespace that had an erasure.
    if (isDigest(key)) to.erasedThrough ??= 0 as CommitSeq;
    const made = { tsMs: expiresAtMs - LIMITS.idempotencyMs, limits: NAMESPACE_LIMITS };
    storeRecord(
      state,
      to,
      { key: decodeUtf8(key), fingerprint },
      outcomeOfRecord(state.rows, from, record),
      made,
    );
  }
}

/** Stores an idempotency record and removes the oldest ones beyond the limits. Exported for tests of the limits. */
export function storeRecord(
  state: BatchState,
  ns: OpenNamespace,
  { key, fingerprint }: IdempotencyKey,
  outcome: CommandOutcome,
  { tsMs, limits }: { readonly tsMs: number; readonly limits: RecordLimits },
): void {
  const keyBytes = encodeUtf8(key);
  const before = readTotals(state.rows, ns.number);
  const replaced = state.rows.get(idempotencyRecordKey(ns.number, keyBytes));
  let totals = replaced ? dropRecord(state, ns.number, keyBytes, replaced, before) : before;
  const expiresAtMs = tsMs + limits.lifetimeMs;
  const number = totals.next;
  const short = state.budget.isOn
    ? referToVersions(state.rows, ns.number, outcome, state.rulesVersion)
    : { outcome, versions: [] };
  const record = {
    number,
    expiresAtMs,
    fingerprint,
    versions: short.versions,
    outcome: encodeOutcome(short.outcome),
  };
  const row = encodeRecord(record);
  state.rows.put(idempotencyRecordKey(ns.number, keyBytes), row);
  state.rows.put(recordOrderKey(ns.number, number), keyBytes);
  totals = {
    ...totals,
    next: number + 1,
    records: totals.records + 1,
    bytes: totals.bytes + sizeOf(keyBytes, row, record),
  };
  if (totals.timerMs === 0) totals = setTimer(state, ns.number, totals, expiresAtMs);
  while (totals.records > limits.records || (totals.bytes > limits.bytes && totals.records > 1)) {
    totals = dropFirst(state, ns.number, totals);
  }
  state.rows.put(recordTotalsKey(ns.number), encodeTotals(totals));
}

/**
 * Removes expired idempotency records, oldest first, about `limit` of them. Called when the namespace's expiry row is
 * due. Returns the number of removed records, and the time of the new expiry row; `undefined` if no record is left.
 */
export function expireRecords(
  state: BatchState,
  ns: number,
  tsMs: number,
  limit: number,
): { readonly dropped: number; readonly nextMs: number | undefined } {
  let totals = readTotals(state.rows, ns);
  state.rows.delete(expiryKey(totals.timerMs, ExpiryKind.idempotencyRecords, ns, NO_VALUE));
  totals = { ...totals, timerMs: 0 };
  let dropped = 0;
  let oldestMs = expiryOfFirst(state, ns, totals);
  for (; totals.records > 0 && dropped < limit; dropped++) {
    if (oldestMs !== undefined && oldestMs > tsMs) break;
    totals = dropFirst(state, ns, totals);
    oldestMs = expiryOfFirst(state, ns, totals);
  }
  // If the first record was already removed, its time is unknown, so the next expire command must continue
  // immediately.
  const nextMs = totals.records === 0 ? undefined : (oldestMs ?? tsMs);
  if (nextMs !== undefined) totals = setTimer(state, ns, totals, nextMs);
  state.rows.put(recordTotalsKey(ns), encodeTotals(totals));
  return { dropped, nextMs };
}

export function outcomeOfRecord(reader: StateReader, ns: number, record: RecordRow): CommandOutcome {
  return withVersions(reader, ns, { outcome: decodeOutcome(record.outcome), versions: record.versions });
}

/**
 * Removes a record that refers to erased data. With a `replacement` for its outcome, the record stays under the digest of
 * its key, so that a late retry doesn't write the data again.
 */
export function eraseRecord(
  state: BatchState,
  ns: OpenNamespace,
  [keyBytes, row]: readonly [key: Uint8Array, row: Uint8Array],
  replacement: CommandOutcome | undefined,
): void {
  const drop = replacement ? dropRows : dropRecord;
  let totals = drop(state, ns.number, keyBytes, row, readTotals(state.rows, ns.number));
  if (replacement) {
    const key = erasedKey(state.digest, keyBytes);
    const expired = state.rows.get(idempotencyRecordKey(ns.number, key));
    if (expired) totals = dropRecord(state, ns.number, key, expired, totals);
    const before = decodeRecord(row);
    const { outcome, versions } = referToRemaining(state.rows, ns.number, replacement, before.versions);
    const record = { ...before, versions, outcome: encodeOutcome(outcome) };
    const replaced = encodeRecord(record);
    state.rows.put(idempotencyRecordKey(ns.number, key), replaced);
    state.rows.put(recordOrderKey(ns.number, record.number), key);
    totals = { ...totals, records: totals.records + 1, bytes: totals.bytes + sizeOf(key, replaced, record) };
    ns.erasedThrough ??= 0 as CommitSeq;
  }
  state.rows.put(recordTotalsKey(ns.number), encodeTotals(totals));
}

/** A digest begins with a zero byte, which no client can send. */
export function isDigest(key: Uint8Array): boolean {
  return key[0] === 0;
}

function erasedKey(digest: Digest, key: Uint8Array): Uint8Array {
  return isDigest(key) ? key : encodeUtf8(`\0${digest(key)}`);
}

function setTimer(state: BatchState, ns: number, totals: RecordTotals, timerMs: number): RecordTotals {
  state.rows.put(expiryKey(timerMs, ExpiryKind.idempotencyRecords, ns, NO_VALUE), NO_VALUE);
  return { ...totals, timerMs };
}

/** Advances past the lowest number, and removes its record if it still exists. */
function dropFirst(state: BatchState, ns: number, totals: RecordTotals): RecordTotals {
  const orderKey = recordOrderKey(ns, totals.first);
  const keyBytes = state.rows.get(orderKey);
  const moved = { ...totals, first: totals.first + 1 };
  if (!keyBytes) return moved;
  const row = state.rows.get(idempotencyRecordKey(ns, keyBytes));
  if (!row) throw new Error('missing idempotency record');
  return dropRecord(state, ns, keyBytes, row, moved);
}

function dropRecord(
  state: BatchState,
  ns: number,
  keyBytes: Uint8Array,
  row: Uint8Array,
  totals: RecordTotals,
): RecordTotals {
  releaseVersions(state.rows, ns, decodeRecord(row).versions);
  return dropRows(state, ns, keyBytes, row, totals);
}

/** Removes a record, but keeps the versions that it refers to. */
function dropRows(
  state: BatchState,
  ns: number,
  keyBytes: Uint8Array,
  row: Uint8Array,
  totals: RecordTotals,
): RecordTotals {
  const record = decodeRecord(row);
  state.rows.delete(idempotencyRecordKey(ns, keyBytes));
  state.rows.delete(recordOrderKey(ns, record.number));
  return { ...totals, records: totals.records - 1, bytes: totals.bytes - sizeOf(keyBytes, row, record) };
}

function expiryOfFirst(state: BatchState, ns: number, { first, next }: RecordTotals): number | undefined {
  const keyBytes = first < next ? state.rows.get(recordOrderKey(ns, first)) : undefined;
  const row = keyBytes && state.rows.get(idempotencyRecordKey(ns, keyBytes));
  return row && decodeRecord(row).expiresAtMs;
}

/** The key is stored twice: in the record and in the order table. Versions count, because a record can outlive the history. */
function sizeOf(keyBytes: Uint8Array, row: Uint8Array, record: RecordRow): number {
  return 2 * keyBytes.length + row.length + referredBytes(record);
}

function readTotals(reader: StateReader, ns: number): RecordTotals {
  const row = reader.get(recordTotalsKey(ns));
  return row ? decodeTotals(row) : NO_RECORDS;
}

/** Returns the time of the expiry row from a row of totals; 0 if there is none. */
export function expiryOfTotals(row: Uint8Array): number {
  return decodeTotals(row).timerMs;
}

function decodeTotals(row: Uint8Array): RecordTotals {
  const bytes = new ByteReader(row);
  const totals: RecordTotals = {
    first: bytes.u64(),
    next: bytes.u64(),
    records: bytes.u64(),
    bytes: bytes.u64(),
    timerMs: bytes.u48(),
  };
  bytes.expectEnd('the totals of idempotency records');
  return totals;
}

function encodeTotals(totals: RecordTotals): Uint8Array {
  const writer = new ByteWriter(38);
  writer.u64(totals.first);
  writer.u64(totals.next);
  writer.u64(totals.records);
  writer.u64(totals.bytes);
  writer.u48(totals.timerMs);
  return writer.finish();
}
