import type { CallsView, CallView } from '#codec';
import {
  type Applied,
  type AppendToStream,
  type CallOutcome,
  type CallResult,
  type ChangeBatch,
  type CommandOutcome,
  type OperationResult,
} from '#contracts';
import type { BatchState } from '../batch/batch-state';
import { recordedOutcome, recordOutcome } from '../batch/idempotency';
import { applyWrite, type WriteContext } from '../objects/apply-write';
import { rebuiltResults, storedResults } from '../objects/stored-result';
import { unchanged } from '../rows/rejection';
import type { Steps } from '../store/steps';
import { applyStreams } from '../streams/apply-streams';

const SKIPPED: CallOutcome = { kind: 'skipped' };
/**
 * These limit the size of the outcome: writes are skipped after this many operations, and patches after this many bytes
 * of results. They are fixed, because logs are replayed.
 */
const MOST_OPERATIONS = 1_024;
const MOST_PATCHED_BYTES = 524_288;

export interface CallsContext extends WriteContext {
  /** Calls are skipped once this commit position is reached. */
  readonly lastSeq: number;
}

/** Applies each call as if it were a command of its own, and stores one idempotency record for all. */
export function* applyCalls(view: CallsView, context: CallsContext): Steps<Applied> {
  const { state, tsMs } = context;
  const recorded = recordedOutcome(state, view, tsMs);
  if (recorded) return unchanged(yield* replayed(view, recorded.outcome, context));
  const { ns, calls } = view;
  const outcomes: CallOutcome[] = [];
  const changes: ChangeBatch[] = [];
  let patchedBytes = 0;
  let operationCount = 0;
  while (outcomes.length < calls.length) {
    if (state.takePause()) yield;
    const { call, decided } = calls[outcomes.length] as CallView;
    if (decided) {
      outcomes.push(decided);
    } else if (state.counters.commitSeq >= context.lastSeq) {
      outcomes.push(SKIPPED);
    } else if (call.kind === 'append') {
      const operations = appendsFrom(calls, outcomes.length);
      const { outcome, changes: made } = applyStreams(state, { kind: 'streams', ns, operations }, tsMs);
      if (outcome.kind !== 'done') throw new Error('appends were rejected as a whole');
      const { kind, commitSeq } = outcome;
      for (const result of outcome.results) outcomes.push({ kind, commitSeq, results: [result] });
      changes.push(...made);
    } else {
      // A short patch can return a large object.
      const patches = call.operations.some(({ op }) => op === 'patch');
      const isFull = operationCount >= MOST_OPERATIONS || state.budget.isSpent;
      if (isFull || (patches && patchedBytes >= MOST_PATCHED_BYTES)) {
        outcomes.push(SKIPPED);
        continue;
      }
      const { outcome, changes: made } = yield* applyWrite(call, context);
      yield* state.updateIndexes();
      operationCount += call.operations.length;
      if (patches && outcome.kind === 'done') patchedBytes += bytesOf(outcome.results);
      outcomes.push(outcome);
      changes.push(...made);
    }
  }
  if (view.idempotency) {
    const stored = outcomes.map((outcome, at) => storedOutcome(calls[at] as CallView, outcome));
    recordOutcome(state, view, tsMs, unchanged(outcomeOfAll(state, stored)));
  }
  return { outcome: outcomeOfAll(state, outcomes), changes };
}

/** Consecutive appends share a commit, like those that a leader combines. */
function appendsFrom(calls: readonly CallView[], start: number): readonly AppendToStream[] {
  const operations: AppendToStream[] = [];
  for (const { call, decided } of calls.slice(start)) {
    if (call.kind !== 'append' || decided) break;
    operations.push(call.operation);
  }
  return operations;
}

function bytesOf(results: readonly OperationResult[]): number {
  return results.reduce((bytes, result) => bytes + (result.kind === 'object' ? result.json.length : 0), 0);
}

function outcomeOfAll({ counters }: BatchState, outcomes: readonly CallOutcome[]): CommandOutcome {
  const results = outcomes.map((outcome): CallResult => ({ kind: 'call', outcome }));
  return { kind: 'done', commitSeq: counters.commitSeq, results };
}

function storedOutcome({ call }: CallView, outcome: CallOutcome): CallOutcome {
  if (call.kind !== 'write' || outcome.kind !== 'done') return outcome;
  return { kind: 'done', commitSeq: outcome.commitSeq, results: storedResults(call, outcome.results) };
}

function* replayed(
  { calls }: CallsView,
  recorded: CommandOutcome,
  { state, builder }: CallsContext,
): Steps<CommandOutcome> {
  if (recorded.kind !== 'done') return recorded;
  const results: OperationResult[] = [];
  for (const [at, result] of recorded.results.entries()) {
    if (state.takePause()) yield;
    const call = calls[at]?.call;
    if (result.kind !== 'call' || result.outcome.kind !== 'done' || call?.kind !== 'write') {
      results.push(result);
      continue;
    }
    const rebuilt = rebuiltResults(call, result.outcome.results, builder);
    state.workBytes += bytesOf(rebuilt);
    results.push({ kind: 'call', outcome: { ...result.outcome, results: rebuilt } });
  }
  return { ...recorded, results };
}
