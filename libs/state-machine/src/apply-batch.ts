import { CodecError, type CommandView, NumberOutOfRange, viewCommand, type WriteView } from '#codec';
import { type Applied, type CommitSeq, isTriggerAction, type LogIndex, type Term } from '#contracts';
import { applyCompact, applyTrim } from './retention/apply-compact';
import { applyDropNamespace } from './moves/apply-drop-namespace';
import { applyExpire } from './retention/apply-expire';
import { applyImport } from './moves/apply-import';
import { applyLease } from './leases/apply-lease';
import { applyOwnership } from './moves/apply-ownership';
import { applyRemove } from './objects/apply-remove';
import { type AmendRun, applyWrite } from './objects/apply-write';
import { rebuiltResults, storedResults } from './objects/stored-result';
import { BatchState } from './batch/batch-state';
import { applyClaim } from './leases/apply-claim';
import { applyCalls } from './calls/apply-calls';
import { encodeCounters } from './rows/counters';
import { rejected, unchanged } from './rows/rejection';
import { OverBudget } from './store/budget';
import { applyBuild, applyIndexes } from './fields/apply-indexes';
import { applyFork } from './forks/apply-fork';
import { applyMerge } from './forks/apply-merge';
import { applyRewind, applyRewindStep } from './rewinds/apply-rewind';
import { refuseLocked } from './rewinds/lock';
import { applyOnce, recordedOutcome, recordOutcome } from './batch/idempotency';
import { COUNTERS_KEY } from './store/keys';
import { encodeLabelChanges, type LabelChange } from './rows/label-rows';
import { type Digest, ObjectRowBuilder } from './rows/object-row';
import type { StateReader, WriteSet } from './store/state-reader';
import { STEP_BYTES, type Steps, withoutPauses } from './store/steps';
import { applyStreams, removeStreams } from './streams/apply-streams';
import { withTrueAuthors } from './runs/answer-authors';
import { applyRuns } from './runs/apply-runs';
import { backfillRunIndex } from './runs/index-backfill';
import { repairRuns } from './runs/repair';
import { repairWithoutBudget } from './runs/unbudgeted-repair';
import { applyErasure, applyErasureRound, applyErasureStep } from './erasure/apply-erasure';
import { applyRemoval, BEING_REMOVED, isRefusedByRemoval } from './erasure/apply-removal';
import { applyForget, applyForgottenNames, forgetEmptied } from './retention/empty-namespaces';
import { applyTriggers } from './triggers/apply-triggers';
import { asPaused } from './triggers/copies';

const amendRun: AmendRun = (state, put) => asPaused(state, put) ?? withTrueAuthors(state, put);

/** An entry of a batch. It has no command if it was skipped, and only a time if it has exceeded its budget. */
interface BatchEntry {
  readonly index: LogIndex;
  readonly term: Term;
  tsMs?: number;
  view?: CommandView | undefined;
}

/**
 * Applies a batch of log entries to a state. Each entry sees the changes of the entries before it. All changes, and
 * the applied index, form one write set. The result doesn't depend on how a log is split into batches.
 *
 * An instance applies one batch. The host must write the result of {@link finish} to the state before it creates the
 * next instance. If `apply` throws (because this version can't read an entry, or a row is corrupt), the host must
 * discard the batch and stop the replica.
 */
export class ApplyBatch {
  /** For a restore to a position: the calls of a shared request that would take a later position are skipped. */
  lastSeq = Infinity;
  private state: BatchState;
  private entries: BatchEntry[] = [];
  private readonly builder: ObjectRowBuilder;
  private deferredLabels: readonly LabelChange[] | undefined;

  /**
   * Throws `UnknownStateFormat` if a newer program wrote the state. With `defersLabels`, the result may have
   * {@link WriteSet.labels}, and the host must end the batch once {@link workBytes} has reached `stepBytes`.
   */
  constructor(
    private readonly reader: StateReader,
    digest: Digest,
    private readonly defersLabels = false,
    stepBytes = STEP_BYTES,
  ) {
    this.state = new BatchState(reader, digest, stepBytes);
    this.builder = new ObjectRowBuilder(digest);
  }

  /** The log index of the last applied entry, in this batch or before it. */
  get appliedIndex(): LogIndex {
    return this.state.counters.appliedIndex;
  }

  /** The commit position of the last change, in this batch or before it. */
  get commitSeq(): CommitSeq {
    return this.state.counters.commitSeq;
  }

  /** The time of the last command, in this batch or before it. */
  get lastTsMs(): number {
    return this.state.counters.lastTsMs;
  }

  /** The work of this batch so far, in the unit of `STEP_BYTES`. */
  get workBytes(): number {
    return this.state.workBytes + this.state.rows.workBytes;
  }

  /** Whether this batch changed the state of a namespace in this group. */
  get ownershipsChanged(): boolean {
    return this.state.ownershipsChanged;
  }

  /**
   * Applies the entry at `index`, which must be the next one. An entry without data (the first entry of a new leader)
   * changes nothing.
   */
  apply(index: LogIndex, term: Term, data: Uint8Array): Applied {
    return withoutPauses(this.applyInSteps(index, term, data));
  }

  /** Like {@link apply}, but pauses within a large entry. The rows that the batch has not written must stay the same. */
  *applyInSteps(index: LogIndex, term: Term, data: Uint8Array): Steps<Applied> {
    if (this.deferredLabels) throw new Error('an entry follows deferred index rows in one batch');
    const entry: BatchEntry = { index, term };
    this.begin(entry);
    if (data.length === 0) return this.withoutEffect();
    const view = readCommand(data);
    entry.view = view;
    entry.tsMs = view.tsMs;
    this.advanceTime(view.tsMs);
    if (data.length >= this.state.stepBytes) yield;
    try {
      return yield* this.perform(view, this.defersLabels);
    } catch (error) {
      if (!(error instanceof OverBudget || error instanceof NumberOutOfRange)) throw error;
      entry.view = undefined;
      this.applyAgain();
      return rejected(
        'payload_too_large',
        `the request is too large for one commit (${error.message}); change fewer or smaller objects at a time`,
      );
    }
  }

  private *perform(view: CommandView, mayDeferLabels: boolean): Steps<Applied> {
    const { state } = this;
    const tsMs = state.counters.lastTsMs;
    state.beginCommand();
    const started = refusalByRemoval(state, view) ?? refuseLocked(state, view) ?? this.start(view, tsMs);
    let applied = 'outcome' in started ? started : yield* started;
    const isMerge = view.kind === 'write' && view.merge !== undefined && applied.changes.length > 0;
    if (isMerge || state.touchedRuns.length > 0) applied = yield* this.withRepairedRuns(view, tsMs, applied);
    this.deferredLabels = yield* state.updateIndexes(mayDeferLabels);
    state.budget.end();
    if (state.emptied.size > 0) yield* forgetEmptied(state);
    return applied;
  }

  /**
   * Undoes a command that was abandoned halfway: starts over from the stored state, and applies the other entries again.
   * That is rare, and saves every other command a record of its previous rows. The host may have installed a snapshot with
   * some of these entries during a pause.
   */
  private applyAgain(): void {
    const { entries } = this;
    this.entries = [];
    this.state = new BatchState(this.reader, this.state.digest, this.state.stepBytes);
    for (const entry of entries) {
      if (entry.index <= this.appliedIndex) continue;
      this.begin(entry);
      this.advanceTime(entry.tsMs ?? 0);
      if (entry.view) withoutPauses(this.perform(entry.view, false));
    }
  }

  private begin(entry: BatchEntry): void {
    const { counters } = this.state;
    if (entry.index !== counters.appliedIndex + 1)
      throw new Error(`log entry ${entry.index} does not follow ${counters.appliedIndex}`);
    counters.appliedIndex = entry.index;
    counters.appliedTerm = entry.term;
    this.entries.push(entry);
  }

  private advanceTime(tsMs: number): void {
    const { counters } = this.state;
    counters.lastTsMs = Math.max(tsMs, counters.lastTsMs);
  }

  private withoutEffect(): Applied {
    return unchanged({ kind: 'done', commitSeq: this.commitSeq, results: [] });
  }

  /** A claim changes nothing that runs depend on, and the objects of an unfinished fork have no namespace yet. */
  private *withRepairedRuns(view: CommandView, tsMs: number, applied: Applied): Steps<Applied> {
    const { state, builder } = this;
    const touched = state.touchedRuns.splice(0);
    if (view.kind === 'fork' || view.kind === 'claim') return applied;
    const cause = view.kind === 'write' ? view : { provenance: applied.changes[0]?.provenance };
    const repair = state.budget.isOn ? repairRuns : repairWithoutBudget;
    const repairs = yield* repair(touched, cause, { state, builder, tsMs });
    return { ...applied, changes: [...applied.changes, ...repairs] };
  }

  /** Returns the result of a command that is always small, and the steps of any other. */
  private start(view: CommandView, tsMs: number): Applied | Steps<Applied> {
    const { state, builder, lastSeq } = this;
    switch (view.kind) {
      case 'write': {
        const write = applyWrite(view, { state, builder, tsMs, amendRun });
        const steps = view.merge ? applyMerge(state, view, view.merge, write) : write;
        return view.idempotency ? this.writeOnce(view, tsMs, steps) : steps;
      }
      case 'calls':
        return applyCalls(view, { state, builder, tsMs, amendRun, lastSeq });
      case 'remove':
        if (view.streams) return applyOnce(state, view, tsMs, () => removeStreams(state, view, tsMs));
        return onceInSteps(state, view, tsMs, applyRemove(state, view, tsMs));
      case 'expire':
        return applyExpire(view, { state, builder, tsMs });
      case 'compact':
        return applyCompact(state, view, tsMs);
      case 'trim':
        return applyTrim(state, view);
      case 'lease':
        return applyOnce(state, view, tsMs, () => applyLease(state, view, tsMs));
      case 'claim':
        return applyOnce(state, view, tsMs, () => applyClaim(state, view, tsMs, builder));
      case 'streams':
        return applyStreams(state, view, tsMs);
      case 'runs': {
        const { action } = view;
        const context = { state, builder, tsMs };
        const steps = isTriggerAction(action)
          ? applyTriggers(view, action, context)
          : applyRuns(view, action, context);
        return onceInSteps(state, view, tsMs, steps);
      }
      case 'fork':
        return applyFork(state, view, tsMs);
      case 'rewind':
        return applyRewind(state, view, tsMs);
      case 'rewindStep':
        return applyRewindStep(view, { state, builder, tsMs });
      case 'erasure':
        return applyErasure(state, view, tsMs);
      case 'erasureStep':
        return applyErasureStep(state, view, tsMs);
      case 'erasureRound':
        return applyErasureRound(state, view, tsMs);
      case 'removal':
        return applyRemoval(state, view, tsMs);
      case 'forget':
        return applyForget(state, view);
      case 'forgottenNames':
        return applyForgottenNames(state, view);
      case 'ownership':
        return applyOwnership(state, view);
      case 'import':
        return applyImport(state, view);
      case 'dropNamespace':
        return applyDropNamespace(state, view);
      case 'indexes':
        return applyIndexes(state, view);
      case 'build':
        return applyBuild(state, view);
      case 'rules':
        return this.beginRules(view.version, tsMs);
      case 'snapshot':
        return { ...this.withoutEffect(), snapshot: view.command };
    }
  }

  private beginRules(version: number, tsMs: number): Applied {
    const { state } = this;
    const hadIndex = state.indexesRuns;
    state.beginRules(version);
    if (state.indexesRuns && !hadIndex) backfillRunIndex(state, tsMs);
    return this.withoutEffect();
  }

  /** A retry completes a short record with its own puts, even if it was proposed without that option. */
  private *writeOnce(view: WriteView, tsMs: number, steps: Steps<Applied>): Steps<Applied> {
    const shorten: Shorten = view.withShortRecord && ((results) => storedResults(view, results));
    const applied = yield* onceInSteps(this.state, view, tsMs, steps, shorten);
    const { outcome } = applied;
    if (outcome.kind !== 'done' || !outcome.replayed) return applied;
    this.state.workBytes += view.bytes.length;
    return {
      ...applied,
      outcome: { ...outcome, results: rebuiltResults(view, outcome.results, this.builder) },
    };
  }

  /** Skips an entry that doesn't concern the state, such as a configuration change. */
  skip(index: LogIndex, term: Term): void {
    this.begin({ index, term });
  }

  finish(): WriteSet {
    this.state.closeNamespaces();
    this.state.rows.put(COUNTERS_KEY, encodeCounters(this.state.counters));
    const writes = this.state.rows.writeSet();
    return this.deferredLabels ? { labels: encodeLabelChanges(this.deferredLabels), ...writes } : writes;
  }
}

/** The leader refuses such commands too, but only once it has applied the removal. */
function refusalByRemoval(state: BatchState, view: CommandView): Applied | undefined {
  if (!('ns' in view) || !isRefusedByRemoval(view.kind)) return undefined;
  return state.namespace(view.ns)?.removalId === undefined ? undefined : rejected('conflict', BEING_REMOVED);
}

type Shorten = Parameters<typeof recordOutcome>[4];

/** Like {@link applyOnce}, for a command that pauses. */
function* onceInSteps(
  state: BatchState,
  command: Parameters<typeof applyOnce>[1],
  tsMs: number,
  steps: Steps<Applied>,
  shorten?: Shorten,
): Steps<Applied> {
  return recordedOutcome(state, command, tsMs) ?? recordOutcome(state, command, tsMs, yield* steps, shorten);
}

/**
 * Throws if this release can't read a command. The command must not be rejected: newer replicas apply it, and the
 * states would diverge.
 */
function readCommand(data: Uint8Array): CommandView {
  try {
    return viewCommand(data);
  } catch (cause) {
    if (!(cause instanceof CodecError)) throw cause;
    throw new Error(`a newer release wrote it (${cause.message}); upgrade this node`, { cause });
  }
}
