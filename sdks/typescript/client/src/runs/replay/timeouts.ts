// An uncaught timeout around a wait is no failure. Programs of 0.3 have such timeouts, which never fired.
import type { Calls } from './calls.js';
import { type Call, isWait, type Setback } from './lane.js';
import type { CallEvent, Closing, EndEvent } from './messages.js';

/** The first delay of the replay after an error that may be a timeout around a wait. */
const TIMEOUT_REPLAY_MS = 1_000;

interface Tick {
  readonly tick: number;
  readonly reactsTo: 'outcome' | 'other' | undefined;
}

export class Timeouts {
  /** The cancellations that were no reaction to an outcome. */
  private timedOut: Setback[] = [];
  /** The open waits for which a function of `once` may have timed out. */
  private readonly cutOff: Call[] = [];
  /** The first effect since the handler has waited. It may begin a cleanup after a timeout of these open waits. */
  private cleanup: { readonly id: number; readonly waits: readonly Call[] } | undefined;
  private lastCallTick = 0;

  constructor(
    private readonly calls: Calls,
    private readonly currentTick: () => Tick,
  ) {}

  beforeCall(call: CallEvent): void {
    if (!isWait(call)) this.cleanup ??= { id: call.id, waits: this.latestWaits() };
  }

  afterCall(call: CallEvent): void {
    this.lastCallTick = this.currentTick().tick;
    if (isWait(call)) this.endCleanup();
  }

  /** The handler waits again, so its calls since a timeout have handled that. */
  endCleanup(): void {
    this.cleanup = undefined;
    this.timedOut = this.timedOut.filter(({ isFollowed }) => !isFollowed);
  }

  addCancellation(setback: Setback): void {
    this.timedOut.push(setback);
  }

  /** The function of a `once` has failed. */
  addFailure(id: number): void {
    const { open, work } = this.calls;
    for (const call of open.values())
      if (work.ancestorsOf(call.id).includes(id) && this.mayHaveTimedOut(call)) this.cutOff.push(call);
  }

  /** Returns the end of an attempt whose error may be such a timeout, and opens its waits again. */
  closingAfter(
    { causes = [], mayBeTimeout, cleanupFrom = Infinity }: EndEvent,
    mayStay: boolean,
  ): Closing | undefined {
    if (!mayBeTimeout) return undefined;
    const { calls } = this;
    const cleanup = this.cleanup && this.cleanup.id >= cleanupFrom ? this.cleanup : undefined;
    const current = new Set(calls.setbacks);
    const isInCause = (call: Call): boolean =>
      calls.work.ancestorsOf(call.id).some((id) => causes.includes(id));
    // A function of `once` that has failed has revoked the setbacks inside it.
    const cancelled = this.timedOut
      .filter(({ isFollowed }) => !isFollowed || cleanup !== undefined)
      .filter((setback) => current.has(setback) || isInCause(setback.call))
      .map(({ call }) => call);
    const reopened = cancelled.filter(isWait);
    // The error of a function can be such a timeout only if the function has a wait inside.
    const aroundWaits = [...reopened, ...this.cutOff].flatMap(({ id }) => calls.work.ancestorsOf(id));
    if (!causes.every((id) => aroundWaits.includes(id))) return undefined;
    // A timeout of a working function counts, unless a person may be about to answer.
    const waits = [...reopened, ...calls.open.values()].filter(isWait);
    const waiting = waits.flatMap(({ id }) => [id, ...calls.work.ancestorsOf(id)]);
    const hasCutWork = cancelled.some(({ id }) => !waiting.includes(id));
    if (hasCutWork && waits.every(({ kind }) => kind !== 'question')) return undefined;
    const overtaken = cleanup?.waits ?? this.latestWaits();
    const wasWaiting =
      causes.length > 0 ||
      overtaken.length > 0 ||
      [...calls.open.values()].some((call) => this.mayHaveTimedOut(call));
    if (reopened.length === 0 && !wasWaiting) return undefined;
    // A replay must not wait for this timeout.
    for (const call of [...overtaken, ...(cleanup ? cancelled : [])]) calls.lane(call.lane).revoke(call);
    for (const call of reopened) calls.start(call);
    // Otherwise, the error may come from a parallel branch, which needs another attempt before the wait is over.
    const hadOnlyWaits = reopened.length > 0 && reopened.length === cancelled.length;
    if (hadOnlyWaits || !mayStay) return { as: 'suspension', eachAnswer: true };
    return { as: 'handover', delayMs: TIMEOUT_REPLAY_MS };
  }

  /** Returns the open waits that may have timed out just now, and that no call has overtaken. */
  private latestWaits(): readonly Call[] {
    return [...this.calls.open.values()].filter(
      (call) => call.tick >= this.lastCallTick && this.mayHaveTimedOut(call),
    );
  }

  /** Whether the error that has just ended the handler or a function may be that of a timer which raced this open call. */
  private mayHaveTimedOut(call: Call): boolean {
    const { tick, reactsTo } = this.currentTick();
    if (!isWait(call) || this.calls.mayHaveLostRace(call) || reactsTo === 'outcome') return false;
    // Otherwise, the error has just ended a block. Only a block around the wait can have timed out for it.
    return reactsTo === undefined || (call.parent !== undefined && call.tick < tick);
  }
}
