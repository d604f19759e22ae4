// The life of an attempt. It first accepts work, then lets the work under way finish, and is finally interrupted.
import { RunInterrupted } from '../errors.js';
import { wait } from '../transport/waiting.js';
import { asyncStorage } from './context.js';
import type { ClaimedRun } from './routes.js';
import type { RunEvent } from './run.js';

const REASONS = {
  waits: 'waits for an answer, a time or a child',
  stopped: 'was stopped',
  shutdown: 'moves to another worker, because this one stops',
  lost: 'has lost its lease',
  ended: 'has ended this attempt',
};
export type Ending = keyof typeof REASONS;
export type Reason = Exclude<Ending, 'waits'>;

/** A running function of `once` or `hold`. */
export interface Scope {
  readonly parent: Scope | undefined;
  readonly effect: Effect | undefined;
  /** The number of waits within it that are postponed. */
  postponed: number;
}

/** One call of a function of `once`. */
export interface Effect {
  /** Identifies the call among all calls of the run. */
  readonly path: string;
  readonly output: RunEvent[];
  /** The results and waits that it has reached. */
  readonly nested: Set<string>;
  /** A wait has interrupted the function, so its result doesn't count. */
  isCut: boolean;
  readonly startMs: number;
  /** The number of places that the handler had reached at its start. */
  readonly reachedBefore: number;
}

const SCOPES = Symbol.for('agentstate.runScope');

export function effectsOf(scope: Scope | undefined): readonly Effect[] {
  return scope ? [...effectsOf(scope.parent), ...(scope.effect ? [scope.effect] : [])] : [];
}

export class Activity {
  /** Set once no new outermost work may start. */
  ending: Ending | undefined;
  /** Set once the signal is aborted. */
  reason: Reason | undefined;
  /** The handler has got an interruption, so it may be on a path that an uninterrupted one would not take. */
  hasThrown = false;
  /** An error that fails the run, even if the handler catches it. */
  fatal: Error | undefined;
  /** The handler had more work when the attempt ended. */
  hasRefusedWork = false;
  /** The numbers of stored outcomes that wait for their turn, and of waits that are postponed. */
  replays = 0;
  postponed = 0;
  /** Counts the handler's calls. */
  steps = 0;
  private readonly controller = new AbortController();
  private readonly scopes = new Set<Scope>();
  private readonly onIdle = new Set<() => void>();
  private branchesSettled: Promise<void> | undefined;

  constructor(private readonly claimed: ClaimedRun) {}

  get signal(): AbortSignal {
    return this.controller.signal;
  }

  /** The innermost running function of the caller. */
  get scope(): Scope | undefined {
    let scope = asyncStorage<Scope>(SCOPES)?.getStore();
    while (scope && !this.scopes.has(scope)) scope = scope.parent;
    return scope;
  }

  /** Whether a function is running that doesn't wait. */
  get isWorking(): boolean {
    return this.replays > 0 || [...this.scopes].some(({ postponed }) => postponed === 0);
  }

  /** Whether no parallel branch is known to be under way. */
  get isAlone(): boolean {
    let own = 0;
    for (let { scope } = this; scope; scope = scope.parent) own += 1;
    return !this.ending && this.replays + this.postponed === 0 && this.scopes.size <= own;
  }

  postpone(change: 1 | -1): void {
    this.postponed += change;
    this.steps += 1;
    for (let { scope } = this; scope; scope = scope.parent) scope.postponed += change;
  }

  end(ending: Ending): void {
    this.ending ??= ending;
  }

  interrupt(reason: Reason): void {
    // A function that never returns must not keep a timer.
    if (reason === 'ended') for (const resolve of this.onIdle) resolve();
    if (this.reason) return;
    this.end(reason);
    this.reason = reason;
    this.controller.abort(this.interruption(reason));
  }

  fail(error: Error): Error {
    this.end('ended');
    return (this.fatal ??= error);
  }

  throwIfInterrupted(): void {
    const { lease } = this.claimed;
    this.steps += 1;
    if (!lease.isHeld || lease.isOverdue) this.interrupt('lost');
    this.signal.throwIfAborted();
    if (this.fatal) throw this.fatal;
  }

  /** Work that is under way may start more work. Without `AsyncLocalStorage`, all work may belong to it. */
  mayStart(): boolean {
    if (!this.ending) return true;
    const { scope } = this;
    return scope ? scope.effect?.isCut !== true : this.scopes.size > 0 && !asyncStorage(SCOPES);
  }

  /** Frameworks emit from callbacks, which can lose the scope of their `hold`. */
  mayEmit(): boolean {
    return this.mayStart() || [...this.scopes].some(({ effect }) => !effect);
  }

  /** Interrupts the caller, after the parallel branches of the handler have reached their own waits. */
  async refuse(): Promise<never> {
    for (const effect of effectsOf(this.scope)) effect.isCut = true;
    await (this.branchesSettled ??= this.replayed());
    this.hasThrown = true;
    throw this.fatal ?? this.interruption(this.reason ?? this.ending ?? 'ended');
  }

  refuseWork(): Promise<never> {
    this.hasRefusedWork = true;
    return this.refuse();
  }

  async within<Result>(effect: Effect | undefined, work: () => Result | Promise<Result>): Promise<Result> {
    const scope: Scope = { parent: this.scope, effect, postponed: 0 };
    const storage = asyncStorage<Scope>(SCOPES);
    this.scopes.add(scope);
    try {
      return await (storage ? storage.run(scope, work) : work());
    } finally {
      this.scopes.delete(scope);
      this.steps += 1;
      if (this.scopes.size === 0) for (const resolve of this.onIdle) resolve();
    }
  }

  /** Resolves once no function is running, and their callers have had their turn; at the latest after `limitMs`. */
  async settled(limitMs: number): Promise<void> {
    if (this.scopes.size === 0 || this.reason === 'ended') return;
    await new Promise<void>((resolve) => {
      const end = (): void => {
        clearTimeout(timer);
        this.onIdle.delete(end);
        resolve();
      };
      const timer = setTimeout(end, limitMs);
      this.onIdle.add(end);
    });
    await wait(0);
  }

  private async replayed(): Promise<void> {
    do await wait(0);
    while (this.replays > 0 && !this.reason);
  }

  private interruption(ending: Ending): Error {
    return new RunInterrupted(`run ${JSON.stringify(this.claimed.run.id)} ${REASONS[ending]}`);
  }
}
