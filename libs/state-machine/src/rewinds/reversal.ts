// Returns objects to their versions at the moment of a rewind, by ordinary writes.
import { decodeUtf8, encodeCommand, viewCommand, type WriteView } from '#codec';
import type { ChangeBatch, ErrorCode, Operation, PutOperation } from '#contracts';
import { hasSameContent } from '../history/object-content';
import { versionOf } from '../history/read-history';
import { applyWrite } from '../objects/apply-write';
import { readVersion } from '../query/matches';
import { ChangeRow } from '../rows/change-row';
import { STREAM_MARKER_TYPE } from '../rows/conversations';
import { HeadRow, readLabels } from '../rows/head-row';
import { countLabelRows } from '../rows/label-rows';
import type { ChangePosition, Rewind } from '../rows/rewind-rows';
import { changeKey, headKey } from '../store/keys';
import { ROW_BYTES, type Steps } from '../store/steps';
import type { RewindContext } from './context';
import { restoredExpiry } from './restored-expiry';
import { renewStream } from './skipped-threads';
import { type TrailingFields, trailingFields } from '../rows/trailing-fields';

/** The change that a rewind makes to one object. */
interface Reversal {
  /** Absent if the object needs no new version. */
  readonly effect?: 'added' | 'changed' | 'removed' | undefined;
  readonly live?: ChangeRow | undefined;
  readonly restored?: ChangeRow;
  readonly expiresAtMs?: number;
  /** Whether the version of that moment has expired since. */
  readonly hasExpired?: boolean;
}

/** The work of writing an object, however small it is. Fixed, because logs are replayed. */
const WRITE_BYTES = 2_048;

/** `first` is the object's first change after the moment, so it has ended the version of that moment. */
export function reversalOf(context: RewindContext, first: ChangeRow): Reversal {
  const { state, ns, tsMs } = context;
  const { rows } = state;
  const { id, endedSeq, endedOperation } = first;
  const headRow = rows.get(headKey(ns.number, id, 0, id.length));
  const head = headRow && new HeadRow(headRow);
  const live = head?.isLive(tsMs) ? readVersion(rows, ns.number, head) : undefined;
  state.spend(live?.jsonBytes ?? 0);
  // Its stream stays too, and no erasure would find that without it.
  if (live && readLabels(live.labels).type === STREAM_MARKER_TYPE) return {};
  if (endedSeq === 0) return { effect: live && 'removed', live };
  const past = versionOf(rows, ns.number, endedSeq, endedOperation).row;
  state.spend(past.jsonBytes);
  if (live && hasSameContent(past.json, live.json)) return {};
  const expiresAtMs = restoredExpiry(context, past, live);
  if (expiresAtMs !== 0 && expiresAtMs <= tsMs) return { effect: live && 'removed', live, hasExpired: true };
  return { effect: live ? 'changed' : 'added', live, restored: past, expiresAtMs };
}

/** Estimates the bytes that a reversal adds to the state. Deletions need no room, as on a nearly full disk. */
export function storedBytes({ restored }: Reversal): number {
  return restored ? restored.row.length + labelBytes(restored) : 0;
}

function labelBytes(version: ChangeRow): number {
  return 2 * version.labels.length + (ROW_BYTES + version.id.length) * countLabelRows(version);
}

/** Reverses the objects of these first changes in one commit. Pays for each before it takes the next. */
export function* writeReversals(
  context: RewindContext,
  firstChanges: Iterable<ChangePosition>,
): Steps<readonly ChangeBatch[]> {
  const { state, ns, rewind, tsMs } = context;
  const operations: Operation[] = [];
  const commits = new Set<string>();
  for (const { seq, operation } of firstChanges) {
    if (state.takePause()) yield;
    const row = state.rows.get(changeKey(ns.number, seq, operation));
    // The state was restored from a snapshot, in which a later erasure has removed the change.
    if (!row) continue;
    state.spend(row.length);
    const first = new ChangeRow(row);
    const reversal = reversalOf(context, first);
    const { effect, live, restored, expiresAtMs = 0 } = reversal;
    if (reversal.hasExpired) rewind.report.expired += 1;
    if (effect === undefined) continue;
    rewind.report[effect] += 1;
    rewind.unwrittenBytes -= storedBytes(reversal);
    state.spend(WRITE_BYTES + storedBytes(reversal) + (live ? labelBytes(live) : 0));
    if (restored) {
      renewStream(context, restored);
      const fields = trailingFields(restored);
      commits.add(`${first.endedSeq} ${fields.merge_order}`);
      const createdMs = timeOf(fields.created_at) ?? 0;
      const copied = { timeMs: tsMs, createdMs, expiresAtMs, mergeOrder: commits.size - 1 };
      operations.push({ copied, ...putOf(restored, fields) });
    } else {
      operations.push({ op: 'delete', id: decodeUtf8(first.id) });
    }
  }
  return operations.length === 0 ? [] : yield* write(context, operations);
}

function* write(context: RewindContext, operations: readonly Operation[]): Steps<readonly ChangeBatch[]> {
  const { ns, rewind, tsMs } = context;
  const options = { provenance: rewind.provenance, withCreatedAt: true, countsHistory: true } as const;
  const bytes = encodeCommand({ kind: 'write', ns: ns.name, operations, ...options }, tsMs);
  const { outcome, changes } = yield* applyWrite(viewCommand(bytes) as WriteView, context);
  if (outcome.kind === 'rejected') abandon(rewind, outcome.code);
  return changes;
}

/**
 * The writes have no conditions and no limits, so only an inconsistent plan gets here. An exception would stop every replica,
 * and a repetition would keep the namespace locked.
 */
function abandon(rewind: Rewind, code: ErrorCode): void {
  const detail = `the rewind is incomplete, because one of its writes was rejected (${code}); repeat it, or undo it with a rewind to commit position ${rewind.report.undoSeq}`;
  rewind.refusal = { code: 'conflict', detail, extras: {} };
  rewind.phase = 'discarding';
}

function putOf({ id, labels, json, body }: ChangeRow, fields: TrailingFields): PutOperation {
  const { type, tags } = readLabels(labels);
  return {
    op: 'put',
    id: decodeUtf8(id),
    type,
    tags,
    bodyJson: decodeUtf8(json, body.start, body.end),
    parents: fields.parents,
    attempts: fields.attempts ?? 0,
    ttlSeconds: fields.ttl_seconds,
    notBeforeMs: timeOf(fields.not_before),
  };
}

function timeOf(text: string | undefined): number | undefined {
  return text === undefined ? undefined : Date.parse(text);
}
