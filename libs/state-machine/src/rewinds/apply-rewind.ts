// A rewind locks its namespace, plans its writes from the history, and waits for the leader's verdict on the quota and the
// disks. Then it stops the runs, writes the objects, and stores its result. See docs/adr/0240-rewinds.md.
import { encodeUtf8 } from '#codec';
import type {
  Applied,
  ChangeBatch,
  CommitSeq,
  IdempotencyKey,
  OperationResult,
  RewindCommand,
  RewindStepCommand,
} from '#contracts';
import type { BatchState, OpenNamespace } from '../batch/batch-state';
import { applyOnce, recordedOutcome, recordOutcome } from '../batch/idempotency';
import { countedErasures } from '../rows/erasure-rows';
import { erasureInProgress, rejected, unchanged } from '../rows/rejection';
import { encodeRewind, type Rewind, rewindKey, rewindOf } from '../rows/rewind-rows';
import { Rules } from '../rows/rules-row';
import type { CommitContext } from '../runs/runs-commit';
import type { Steps } from '../store/steps';
import type { RewindContext } from './context';
import { checkThreads, extendPlan, hasPlanRows, takePlanned } from './plan';
import { writeReversals } from './reversal';
import { withThreadNames } from './skipped-threads';
import { spareTriggers } from './spared-triggers';
import { stopRuns } from './stopped-runs';

export function applyRewind(state: BatchState, command: RewindCommand, tsMs: number): Applied {
  const { atSeq, idempotency, provenance } = command;
  const bound = recordedOutcome(state, command, tsMs);
  if (bound?.outcome.kind === 'rejected') return bound;
  const request = { ...idempotency, key: state.digest(encodeUtf8(idempotency.key)) };
  const recorded = (end: RewindEnd): Applied | undefined =>
    recordedOutcome(state, recordOf(command.ns, request, end), tsMs);
  const result = recorded('rewound');
  if (result) return reported(state, command.ns, result);
  // A refusal only reaches the request that waits for it. A retry begins again, because the quota may be higher by then.
  if (atSeq === undefined) return recorded('refused') ?? done(state);

  const ns = state.namespace(command.ns) ?? state.createNamespace(command.ns);
  const refusal = refuseToBegin(state, ns, atSeq);
  if (refusal) return refusal;
  // Only the budget ends a step, and a new leader may not have proposed its rules yet.
  state.beginRules(Rules.budget);
  applyOnce(state, command, tsMs, () => done(state, { kind: 'bound' }));
  const undoSeq = (state.counters.commitSeq + 1) as CommitSeq;
  state.counters.commitSeq = undoSeq;
  const counts = { added: 0, changed: 0, removed: 0, expired: 0, stoppedRuns: 0 };
  const lists = { streams: [], hasMoreStreams: false, skippedThreads: [], hasMoreSkippedThreads: false };
  const rewind: Rewind = {
    phase: 'threads',
    growth: { objects: 0, bytes: 0 },
    unwrittenBytes: 0,
    report: { atSeq, undoSeq, ...counts, ...lists },
    skipped: [],
    request,
    provenance,
  };
  state.rows.put(rewindKey(ns.number), encodeRewind(rewind));
  return done(state, { kind: 'rewinding' });
}

function reported(state: BatchState, ns: string, recorded: Applied): Applied {
  const { outcome } = recorded;
  if (outcome.kind !== 'done' || outcome.results[0]?.kind !== 'rewound') return recorded;
  const report = withThreadNames(state, ns, outcome.results[0]);
  return unchanged({ ...outcome, results: [{ kind: 'rewound', report }] });
}

function refuseToBegin({ rows }: BatchState, ns: OpenNamespace, atSeq: number): Applied | undefined {
  if (atSeq < Math.min(ns.compactedThrough, ns.commitSeq))
    return rejected('compacted', 'that moment has left the history; choose a later one', {
      first_available: ns.compactedThrough + 1,
    });
  return countedErasures(rows, ns.number) > 0 ? erasureInProgress() : undefined;
}

export function* applyRewindStep(command: RewindStepCommand, commit: CommitContext): Steps<Applied> {
  const { state } = commit;
  const ns = state.namespace(command.ns);
  const rewind = ns && rewindOf(state.rows, ns.number);
  if (!ns || rewind?.report.undoSeq !== command.undoSeq) return done(state);
  const { verdict } = command;
  if (rewind.phase === 'planned' && verdict !== undefined) {
    rewind.phase = verdict === 'fits' ? 'runs' : 'discarding';
    if (verdict !== 'fits') rewind.refusal = verdict;
  }
  const context = { ns, rewind, ...commit };
  const changes = [...(yield* continuePhase(context))];
  const isInLastPhase = rewind.phase === 'objects' || rewind.phase === 'discarding';
  const isFinished = isInLastPhase && !hasPlanRows(context);
  if (isFinished && !rewind.refusal) changes.push(...(yield* spareTriggers(context)));
  if (isFinished) finish(context);
  else state.rows.put(rewindKey(ns.number), encodeRewind(rewind));
  return { ...done(state), changes };
}

function* continuePhase(context: RewindContext): Steps<readonly ChangeBatch[]> {
  switch (context.rewind.phase) {
    case 'threads':
      yield* checkThreads(context);
      return [];
    case 'planning':
      yield* extendPlan(context);
      return [];
    case 'planned':
      return [];
    case 'runs':
      return yield* stopRuns(context);
    case 'objects':
      return yield* writeReversals(context, takePlanned(context));
    case 'discarding':
      Array.from(takePlanned(context));
      return [];
  }
}

function finish({ state, ns, rewind, tsMs }: RewindContext): void {
  const { refusal, report, request, skipped } = rewind;
  const result = refusal
    ? rejected(refusal.code, refusal.detail, refusal.extras)
    : done(state, { kind: 'rewound', report, skipped });
  recordOutcome(state, recordOf(ns.name, request, refusal ? 'refused' : 'rewound'), tsMs, result);
  state.rows.delete(rewindKey(ns.number));
}

type RewindEnd = 'rewound' | 'refused';

/** No client can send a key with a line break. */
function recordOf(
  ns: string,
  { key, fingerprint }: IdempotencyKey,
  end: RewindEnd,
): Pick<RewindCommand, 'ns' | 'idempotency'> {
  return { ns, idempotency: { key: `\n${end} ${key}`, fingerprint } };
}

function done({ counters }: BatchState, ...results: readonly OperationResult[]): Applied {
  return unchanged({ kind: 'done', commitSeq: counters.commitSeq, results });
}
