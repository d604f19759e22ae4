import { decodeUtf8 } from '#codec';
import {
  type Applied,
  type ChangeBatch,
  type ChangeEvent,
  type CommitSeq,
  type ExpireCommand,
  RUN_IDS,
} from '#contracts';
import { dropLease } from '../leases/apply-lease';
import type { BatchState, OpenNamespace } from '../batch/batch-state';
import { sweepDraft } from '../forks/drafts';
import { ExpiryKind } from '../store/format';
import { HeadRow } from '../rows/head-row';
import { expireRecords } from '../batch/idempotency';
import {
  type ExpiryKey,
  expiryKey,
  expiryRange,
  headKey,
  namespaceNameKey,
  readExpiryKey,
} from '../store/keys';
import { readNamespaceName } from '../rows/namespaces';
import { hasRunRules } from '../rows/rules-row';
import type { Steps } from '../store/steps';
import { eraseStream, expireStream } from '../streams/stored-streams';
import { UnservedRows } from '../moves/unserved-rows';
import { backfillRunIndex } from '../runs/index-backfill';
import type { CommitContext } from '../runs/runs-commit';
import { recordExpiredLease } from '../runs/lost-attempts';
import { serveDueRuns } from './due-runs';

interface NamespaceEvents {
  readonly ns: OpenNamespace;
  readonly prevCommitSeq: CommitSeq;
  readonly events: ChangeEvent[];
}

/**
 * Maximum rows per command, regardless of its `limit`: operations are numbered with two bytes, and a command must not
 * stall the event loop.
 */
const MAX_ROWS = 10_000;
/** Idempotency records that are removed between two chances to pause. Each can have megabytes. */
const STEP_RECORDS = 2;
/** One command rings the alarms of 8 small runs, or of fewer large ones, so that other callers keep their share. */
const ALARMS_BYTES = 1_048_576;
const ALARM_BYTES = 131_072;
/** These rows expire without a change, so no compaction follows that would find their namespace empty. */
const WITHOUT_HISTORY: ReadonlySet<ExpiryKind> = new Set([
  ExpiryKind.lease,
  ExpiryKind.idempotencyRecords,
  ExpiryKind.stream,
  ExpiryKind.removedStream,
]);

/**
 * Removes rows that expired by `tsMs`, soonest first, at most `limit`: objects (all at one commit position), leases,
 * idempotency records and streams. Takes no commit position if no object has expired. Also rings the alarms of runs, and
 * continues their repairs. The rows that exceed the budget stay due.
 */
export function* applyExpire(command: ExpireCommand, context: CommitContext): Steps<Applied> {
  const { state, tsMs } = context;
  const limit = Math.min(command.limit, MAX_ROWS);
  const { counters, budget } = state;
  const { due, nextMs } = findDue(state, { ...command, limit }, tsMs);
  counters.expiryFromMs = nextMs;
  budget.renew();
  const objects: ExpiryKey[] = [];
  const ofRuns: ExpiryKey[] = [];
  let recordsLeft = limit;
  let alarmBytes = 0;
  const draft = due.find(({ kind }) => kind === ExpiryKind.draft);
  for (const row of due) {
    if (state.takePause()) yield;
    if (budget.isSpent) {
      state.leaveDue(row);
    } else if (row.kind === ExpiryKind.object) {
      objects.push(row);
    } else if (row.kind === ExpiryKind.repair) {
      ofRuns.push(row);
    } else if (row.kind === ExpiryKind.lease) {
      dropLease(state, row.ns, row.id);
      recordExpiredLease(state, row);
    } else if (row.kind === ExpiryKind.stream) {
      expireStream(state, row.ns, decodeUtf8(row.id), tsMs);
    } else if (row.kind === ExpiryKind.removedStream) {
      if (!eraseStream(state, row.ns, row.id)) state.leaveDue(row);
    } else if (row.kind === ExpiryKind.draft) {
      if (row === draft) sweepDraft(state, row.ns, tsMs);
      else state.leaveDue(row);
    } else if (row.kind === ExpiryKind.runBackfill) {
      backfillRunIndex(state, tsMs);
    } else if (row.kind === ExpiryKind.notBefore) {
      if (alarmBytes >= ALARMS_BYTES) state.leaveDue(row);
      else alarmBytes += makeDue(state, row, ofRuns);
    } else {
      const records = yield* expireRecordsInSteps(state, row.ns, tsMs, recordsLeft);
      recordsLeft -= records.dropped;
      if (records.nextMs !== undefined) state.leaveDue({ expiresAtMs: records.nextMs });
    }
  }
  for (const { kind, ns } of due) if (WITHOUT_HISTORY.has(kind)) state.noteEmptied(ns);
  const expired = expireObjects(state, objects, tsMs);
  if (ofRuns.length === 0) return expired;
  return { ...expired, changes: [...expired.changes, ...(yield* serveDueRuns(ofRuns, context))] };
}

/** Claims follow the deletion of the row. For a run, it is an alarm, which joins `alarms`; returns the cost of that. */
function makeDue(state: BatchState, due: ExpiryKey, alarms: ExpiryKey[]): number {
  const { rows, budget } = state;
  const { expiresAtMs, kind, ns, id } = due;
  // An unfinished fork has no name yet. It rings its alarms at its end.
  const isRun = decodeUtf8(id).startsWith(RUN_IDS.run) && hasRunRules(rows) && rows.get(namespaceNameKey(ns));
  const row = isRun && rows.get(headKey(ns, id, 0, id.length));
  if (!row || !budget.isOn) rows.delete(expiryKey(expiresAtMs, kind, ns, id));
  if (!row) return 0;
  const previous = new HeadRow(row);
  const { commitSeq: seq, operation } = previous;
  if (budget.isOn) alarms.push(due);
  // Before the rules of the budget, the repair after the command rings it.
  else state.touchedRuns.push({ ns: readNamespaceName(rows, ns), seq, operation, id, previous });
  return ALARM_BYTES + previous.jsonBytes;
}

function* expireRecordsInSteps(
  state: BatchState,
  ns: number,
  tsMs: number,
  limit: number,
): Steps<ReturnType<typeof expireRecords>> {
  for (let dropped = 0; ;) {
    const step = expireRecords(state, ns, tsMs, Math.min(STEP_RECORDS, limit - dropped));
    dropped += step.dropped;
    if (step.dropped < STEP_RECORDS || dropped === limit) return { dropped, nextMs: step.nextMs };
    if (state.takePause()) yield;
  }
}

/** Returns the expired rows, and the time at which the next command continues. */
function findDue(
  { counters, rows }: BatchState,
  { limit, servedOnly }: ExpireCommand,
  tsMs: number,
): { readonly due: readonly ExpiryKey[]; readonly nextMs: number } {
  const due: ExpiryKey[] = [];
  let lastMs = counters.expiryFromMs;
  if (limit === 0) return { due, nextMs: lastMs };
  const unserved = new UnservedRows(rows, servedOnly === true);
  for (const [key] of rows.scan(expiryRange(lastMs, tsMs))) {
    const row = readExpiryKey(key);
    if (unserved.hasReachedLimit && row.expiresAtMs > lastMs) return { due, nextMs: row.expiresAtMs };
    lastMs = row.expiresAtMs;
    const hasNamespace = row.kind !== ExpiryKind.draft && row.kind !== ExpiryKind.runBackfill;
    if (hasNamespace && unserved.skip(row.ns, row)) continue;
    due.push(row);
    if (due.length === limit) return { due, nextMs: lastMs };
  }
  // Objects that are put later also expire later. Without `servedOnly`, the result stays the same as in version 0.1.
  return { due, nextMs: servedOnly === true ? tsMs + 1 : tsMs };
}

function expireObjects(state: BatchState, due: readonly ExpiryKey[], tsMs: number): Applied {
  const { counters, rows } = state;
  if (due.length === 0)
    return { outcome: { kind: 'done', commitSeq: counters.commitSeq, results: [] }, changes: [] };
  const seq = (counters.commitSeq + 1) as CommitSeq;
  const eventsByNamespace = new Map<number, NamespaceEvents>();
  state.budget.renew();
  due.forEach((expired, operation) => {
    if (state.budget.isSpent) return state.leaveDue(expired);
    const { ns: number, id } = expired;
    const namespaceEvents = eventsByNamespace.get(number) ?? openNamespace(state, number);
    eventsByNamespace.set(number, namespaceEvents);
    const key = headKey(number, id, 0, id.length);
    const row = rows.get(key);
    if (!row) throw new Error('expiry row without its object');
    const place = {
      ns: namespaceEvents.ns,
      seq,
      operation,
      tsMs,
      prevCommitSeq: namespaceEvents.prevCommitSeq,
    };
    namespaceEvents.events.push(state.deleteObject(place, key, id, new HeadRow(row), 'expired'));
  });
  const changes: ChangeBatch[] = [];
  for (const { ns, prevCommitSeq, events } of eventsByNamespace.values()) {
    state.commit(ns, seq, tsMs, events.length);
    changes.push({ ns: ns.name, commitSeq: seq, prevCommitSeq, tsMs, events });
  }
  return { outcome: { kind: 'done', commitSeq: seq, results: [] }, changes };
}

function openNamespace(state: BatchState, number: number): NamespaceEvents {
  const ns = state.namespaceByNumber(number);
  return { ns, prevCommitSeq: ns.commitSeq, events: [] };
}
