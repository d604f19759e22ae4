import type { GroupId, LogEntry } from '#contracts';
import type { LogStore } from '../ports';
import type { AppliedRun, AppliedState, Pause } from './applied-state';
import { EntryFailure, withdrawEntry } from './stall';
import { StateCorruption } from './state-corruption';
import type { WriteTracer } from './write-tracer';

export interface ApplierOptions {
  readonly group: GroupId;
  readonly log: LogStore;
  readonly state: AppliedState;
  readonly tracer: WriteTracer | undefined;
  /** Whether an entry that can't be applied may be replaced by an empty one; see {@link withdrawEntry}. */
  readonly mayWithdraw: (entry: LogEntry) => boolean;
  /** The state contains these entries. There is at least one. */
  readonly onApplied: (entries: readonly LogEntry[], run: AppliedRun) => void;
  readonly onWithdrawn: (entry: LogEntry) => void;
  /** The next entry can neither be applied nor withdrawn. */
  readonly onFailed: (error: Error) => void;
  /** A further {@link Applier.step} may make progress. */
  readonly onWork: () => void;
}

/** Queues the committed entries of a replica, and applies them to its state, one step in each turn. */
export class Applier {
  private readonly queue: LogEntry[] = [];
  /** A run of entries that has paused. */
  private run: Generator<Pause, AppliedRun, void> | undefined;
  private lacksRoom = false;
  private isHeld = false;
  private checkpoints = 0;
  private isWithdrawing = false;

  constructor(private readonly options: ApplierOptions) {}

  /** Whether a run of entries has begun and is not written yet. */
  get isPaused(): boolean {
    return this.run !== undefined;
  }

  get isDiskFull(): boolean {
    return this.lacksRoom;
  }

  add(committed: readonly LogEntry[]): void {
    for (const entry of committed) this.queue.push(entry);
  }

  /** Applies nothing until {@link resume}: the state must not overtake a store that is being installed. */
  hold(): void {
    this.isHeld = true;
  }

  resume(): void {
    this.isHeld = false;
    this.options.onWork();
  }

  /** Applies nothing until a checkpoint of the state is complete. {@link resume} doesn't end this. */
  holdDuring<Result>(checkpoint: Promise<Result>): Promise<Result> {
    this.checkpoints++;
    return checkpoint.finally(() => {
      this.checkpoints--;
      this.options.onWork();
    });
  }

  /**
   * Applies queued entries in one write to the state. Expensive commands take several turns: the result says whether
   * this one was used up. If the disk is full, the next tick tries again.
   */
  step(): boolean {
    if (this.isHeld || this.checkpoints > 0 || this.isWithdrawing || this.queue.length === 0) return false;
    try {
      return this.continueRun();
    } catch (error) {
      if (!(error instanceof EntryFailure || error instanceof StateCorruption)) throw error;
      this.run = undefined;
      if (error instanceof EntryFailure && this.options.mayWithdraw(error.entry)) this.withdraw(error.entry);
      else this.options.onFailed(error);
      return false;
    }
  }

  private continueRun(): boolean {
    const { group, state, tracer, onApplied } = this.options;
    this.run ??= state.apply([...this.queue]);
    const traceApplied = tracer?.applying(group);
    const step = this.run.next();
    // A large write that is tried again takes several steps, and the disk counts as full until it succeeds.
    this.lacksRoom = step.done !== true && (this.lacksRoom || step.value === 'diskFull');
    if (step.done !== true) return step.value === 'working';
    this.run = undefined;
    traceApplied?.(step.value.changes);
    onApplied(this.queue.splice(0, step.value.outcomes.length), step.value);
    return step.value.isFull;
  }

  private withdraw(entry: LogEntry): void {
    const { log, group, onWithdrawn, onWork } = this.options;
    this.isWithdrawing = true;
    withdrawEntry(log, group, entry, (empty) => {
      this.queue[this.queue.indexOf(entry)] = empty;
      onWithdrawn(entry);
      this.isWithdrawing = false;
      onWork();
    });
  }
}
