// Decides the course of one attempt, from events to actions. It has no values, no clock and no I/O; see docs/adr/0220.
//
// One `once`: the event `call` opens it. Without a stored outcome, the action `start` calls its function, and `finish`
// reports that the result is durable. The action `deliver` returns the result. That waits until the handler has settled
// after the previous outcome, and in a replay for the events that the call's lane has recorded before it.
import { failureOf, nameOf, patienceMs, stuck } from './blocked.js';
import { Calls } from './calls.js';
import { type Call, isWait, type Moment } from './lane.js';
import {
  type CallEvent,
  type Closing,
  type EndEvent,
  type Note,
  type ReplayAction,
  type ReplayEvent,
  ROOT_LANE,
} from './messages.js';
import { Timeouts } from './timeouts.js';

/** The longest time for which a busy worker keeps a run whose wait is over. */
const WAKE_LIMIT_MS = 3_000;
/** An outcome waits for at most so many commits of output, so that a branch that only emits can't delay it indefinitely. */
const COMMITS_PER_OUTCOME = 32;

export class ReplayMachine {
  private actions: ReplayAction[] = [];
  private readonly calls = new Calls((action) => this.actions.push(action));
  private readonly unstartedHolds = new Set<number>();
  /** The commits under way, and all since the last outcome. They take no time in a replay, so no outcome overtakes them. */
  private readonly commits = new Set<number>();
  private commitCount = 0;
  /** The take under way. It belongs to the last outcome, so no other one overtakes it. */
  private takeId: number | undefined;
  /** The end of a stuck replay, unless its probe brings the missing calls. */
  private probed: Closing | undefined;
  private now: Moment = { ms: 0, tick: 0 };
  /** The cause of the current tick; `undefined` while the handler is settled. */
  private reactsTo: 'outcome' | 'other' | undefined;
  /** Only a `running` handler has a slot. */
  private status: 'running' | 'resting' | 'waking' | 'closed' = 'running';
  /** The kinds of calls that have begun or closed since the last report, and whether an outcome has come. */
  private readonly unpublished = new Set<Call['kind'] | 'outcome'>();
  private timer: { readonly ms: number; readonly closing: Closing } | undefined;
  /** Set once only running functions may start more work. */
  private closing: Closing | undefined;
  private result: EndEvent | undefined;
  private hasRefusedCall = false;
  private readonly timeouts = new Timeouts(this.calls, () => ({
    tick: this.now.tick,
    reactsTo: this.reactsTo,
  }));
  /** A call has timed out that had an outcome in an earlier attempt. The handler must not continue from that. */
  private overtaken: Closing | undefined;

  constructor(
    notes: readonly Note[],
    private readonly suspendAfterMs: number,
  ) {
    for (const note of notes) this.calls.lane(note.lane).recording.add(note);
  }

  get isEnding(): boolean {
    return this.closing !== undefined;
  }

  get reactsToOutcome(): boolean {
    return this.reactsTo === 'outcome';
  }

  /** Whether the function with this path may have got its outcomes in a wrong order. Its own doesn't count. */
  owesCalls(path: string): boolean {
    return this.probed !== undefined && this.calls.owesCalls(path);
  }

  /** `ms` is the time since the start of the attempt. It is only copied into notes. */
  step(event: ReplayEvent, ms: number): readonly ReplayAction[] {
    if (this.status === 'closed') return [];
    this.actions = [];
    this.now = { ms, tick: this.now.tick };
    this.apply(event);
    if (event.type !== 'output') this.advance();
    return this.actions;
  }

  private apply(event: ReplayEvent): void {
    switch (event.type) {
      case 'call':
        return this.onCall(event);
      case 'hold':
        return this.onHold(event);
      case 'take':
        return this.onTake(event);
      case 'finish':
        return this.onFinish(event);
      case 'outcome':
        if (this.calls.addOutcome(event)) this.clearTimer();
        // The server has woken the run, even if no call waits for this outcome.
        if (this.status === 'resting') this.unpublished.add('outcome');
        return;
      case 'step':
        return this.calls.steps.add(event);
      case 'skip':
        return this.calls.steps.reach(event.place);
      case 'displaced':
        return this.onDisplaced();
      case 'cancel':
        return this.onCancel(event);
      case 'repeat':
        for (const { call } of this.calls.setbacks)
          if (call.id === event.id) this.calls.lane(call.lane).revoke(call);
        return this.abandon({ as: 'handover' });
      case 'settled':
        this.reactsTo = undefined;
        return;
      case 'awake':
        this.status = 'running';
        return this.clearTimer();
      case 'timer':
        return this.onTimer();
      case 'activity':
        return this.calls.lane(event.lane).addActivity(event.batch, this.now.ms, this.reactsTo === 'outcome');
      case 'output':
        if (this.timer) this.actions.push({ type: 'timer', ms: this.timer.ms });
        return;
      case 'leave':
        this.closing ??= { as: 'handover', ...(event.delayMs !== undefined && { delayMs: event.delayMs }) };
        return;
      case 'fail':
        return this.abandon({ as: 'failure' });
      case 'end':
        return this.onEnd(event);
      case 'deadline':
        return this.close(this.closing ?? { as: 'handover' });
    }
  }

  private onCall(event: CallEvent): void {
    if (this.overtaken) return this.abandon(this.overtaken);
    const isAdmitted = this.admits(event.parent);
    if (this.result && !isAdmitted) return;
    this.timeouts.beforeCall(event);
    this.unsettle('other');
    // A missing call that no outcome has released was only slow, and may have lost a race because of the probe.
    if (this.reactsTo !== 'outcome' && this.openProbe) return this.abandon(this.openProbe);
    // During a shutdown, waits still begin. A refused effect is noted, because it may follow from a race or an error.
    if (!this.calls.add(event, this.now, isAdmitted || event.kind !== 'once')) this.hasRefusedCall = true;
    this.timeouts.afterCall(event);
  }

  private onHold({ id, parent, isStarted, isCommit }: ReplayEvent & { readonly type: 'hold' }): void {
    if (!isStarted && !this.admits(parent)) {
      this.hasRefusedCall = true;
      return;
    }
    this.unsettle('other');
    if (isCommit && ++this.commitCount <= COMMITS_PER_OUTCOME) this.commits.add(id);
    this.calls.work.add(id, parent);
    if (isStarted) this.calls.work.start(id);
    else this.unstartedHolds.add(id);
  }

  /** After the end of the handler, the messages stay queued and become runs. */
  private onTake({ id, parent }: ReplayEvent & { readonly type: 'take' }): void {
    if (this.result && !this.admits(parent)) return;
    this.takeId = id;
    this.calls.work.start(id);
    this.actions.push({ type: 'start', id });
  }

  private onFinish({ id, outcome, causes = [] }: ReplayEvent & { readonly type: 'finish' }): void {
    const { calls } = this;
    this.commits.delete(id);
    if (this.reactsTo) calls.markUnhandled(causes, this.now.tick);
    // The code after a block continues without a `deliver`.
    if (!calls.open.has(id)) this.unsettle(id === this.takeId ? 'outcome' : 'other');
    if (id === this.takeId) this.takeId = undefined;
    if (outcome?.error) this.timeouts.addFailure(id);
    calls.finish(id, outcome, causes);
  }

  /** A refused call stays pending until the attempt is closed. */
  private admits(parent: number | undefined): boolean {
    return !this.closing || this.calls.work.isRunning(parent);
  }

  private onCancel({ id, isLoser }: ReplayEvent & { readonly type: 'cancel' }): void {
    const call = this.calls.open.get(id);
    this.unstartedHolds.delete(id);
    if (!call) return;
    const lane = this.calls.lane(call.lane);
    const isTimeout = this.reactsTo !== 'outcome';
    const recorded = lane.recording.of(call.key)?.end?.note;
    if (isTimeout && recorded?.type === 'outcome') this.overtaken = stuck({ call, note: recorded });
    this.unsettle('other');
    this.unpublished.add(call.kind);
    this.calls.cancel(call, this.now);
    const setback = lane.setbacks.get(id);
    if (isTimeout && !isLoser && setback) this.timeouts.addCancellation(setback);
  }

  /**
   * Programs of 0.3 with one slot keep the state of their run in a module, because each wait caused a replay. That replay
   * loses nothing if the wait is the only open call. After a handover, the run would overtake the queued ones.
   */
  private onDisplaced(): void {
    const { calls } = this;
    const ready = calls.nextReady();
    const isOnlyCall = calls.open.size === 1 && !calls.work.isUnderWay && this.unstartedHolds.size === 0;
    if (ready && isWait(ready) && !ready.isStored && isOnlyCall && !this.closing)
      this.abandon({ as: 'suspension', eachAnswer: true });
  }

  private onTimer(): void {
    if (!this.timer) return;
    // While the handler waits for a slot, a block may already work.
    if (this.status === 'waking') this.abandon(this.timer.closing);
    else if (this.closing || !this.probe(this.timer.closing)) this.close(this.closing ?? this.timer.closing);
  }

  /** Returns whether a stuck replay has an outcome to try. */
  private probe(closing: Closing): boolean {
    if (closing.as !== 'stuck') return false;
    const ended = this.calls.blocked().filter(({ state }) => state === 'ended');
    for (const name of new Set(ended.map(({ call }) => call.lane))) this.calls.lane(name).probe();
    if (!this.calls.nextReady()) return false;
    this.probed = closing;
    this.clearTimer();
    return true;
  }

  private get openProbe(): Closing | undefined {
    return this.owesCalls(ROOT_LANE) ? this.probed : undefined;
  }

  /** The handler's result no longer counts. */
  private abandon(closing: Closing): void {
    if (this.closing?.as !== 'failure') this.closing = closing;
    this.result = { type: 'end' };
  }

  private onEnd(event: EndEvent): void {
    if (this.result) return;
    if (this.openProbe) return this.abandon(this.openProbe);
    this.result = event;
    if (event.causes) {
      if (this.reactsTo) this.calls.markUnhandled(event.causes, this.now.tick);
      this.closing = this.timeouts.closingAfter(event, this.suspendAfterMs > 0) ?? { as: 'result' };
    } else if (!this.hasRefusedCall) {
      const required = this.calls.lane(ROOT_LANE).requiredBefore();
      const divergence = required && ({ as: 'divergence', expected: nameOf(required.call) } as const);
      this.closing = this.overtaken ?? divergence ?? { as: 'result' };
      this.calls.abortAbandoned();
    }
  }

  private advance(): void {
    const { calls, closing } = this;
    if (this.status === 'closed') return;
    const hasUnstartedWork = this.startWork();
    if (this.reactsTo) return;
    const ready = calls.nextReady();
    if (ready && this.status === 'running' && this.commits.size === 0 && this.takeId === undefined) {
      this.commitCount = 0;
      this.unsettle('outcome');
      return calls.deliver(ready, this.now);
    }
    // An effect that the handler has called without `await` runs even after the handler has returned.
    const mustFinish = calls.work.isUnderWay || (hasUnstartedWork && closing?.as === 'result');
    if (closing && !mustFinish) return this.close(closing);
    if (!ready && !hasUnstartedWork && !calls.hasWorkingEffect && this.openProbe)
      return this.close(this.openProbe);
    const isIdle = !ready && !hasUnstartedWork && !calls.work.isUnderWay && calls.open.size > 0;
    if (isIdle) return this.idle();
    if (this.status === 'resting') return this.wake(ready);
    if (this.mustPublish) this.report('publish');
    if (!this.timer && !closing && !calls.hasWorkingEffect) this.limitBlockedCalls();
  }

  /** The `hold` of an adapter may wait for a blocked call that isn't visibly inside it. */
  private limitBlockedCalls(): void {
    const blocked = this.calls.blocked().filter(({ call }) => call.lane !== ROOT_LANE || call.rule);
    const failure = failureOf(blocked);
    if (failure) this.setTimer(patienceMs(blocked) + this.suspendAfterMs, failure);
  }

  /** The handler may be idle once its new waits are durable. Its questions then open together with that status. */
  private get mustPublish(): boolean {
    const isWorking = this.status === 'running' && !this.result && !this.calls.isStartingWait;
    return isWorking && this.unpublished.has('question');
  }

  /** Returns whether work is left that needs a slot. */
  private startWork(): boolean {
    const { calls, unstartedHolds } = this;
    if (this.status !== 'running') return unstartedHolds.size > 0 || !calls.startable().next().done;
    for (const id of unstartedHolds) {
      calls.work.start(id);
      this.actions.push({ type: 'start', id });
    }
    unstartedHolds.clear();
    for (const call of calls.startable()) {
      this.unpublished.add(call.kind);
      calls.start(call);
    }
    return false;
  }

  private idle(): void {
    if (this.status === 'waking') return;
    if (this.timer) return this.rest();
    const waits = [...this.calls.open.values()].filter(isWait);
    const blocked = this.calls.blocked();
    const failure = failureOf(blocked);
    const stayMs = failure || waits.some(({ suspends }) => suspends) ? 0 : this.suspendAfterMs;
    const ms = Math.max(stayMs, patienceMs(blocked));
    const hasOnlyLosers = stayMs > 0 && waits.every((call) => this.calls.mayHaveLostRace(call));
    const closing: Closing = failure ?? {
      as: 'suspension',
      eachAnswer: waits.some(({ suspends }) => !suspends),
      ...(hasOnlyLosers && waits[0] && { lost: nameOf(waits[0].key) }),
    };
    if (ms === 0) return this.close(closing);
    this.rest();
    this.setTimer(ms, closing);
  }

  private rest(): void {
    if (this.status !== 'resting' || this.unpublished.size > 0) this.report('rest');
    this.status = 'resting';
    this.timeouts.endCleanup();
  }

  /**
   * If this worker has no slot in time, another one can continue the run. A replay gets a new outcome at once. For anything
   * else, it may have to repeat a timer of the handler, and would lose its slot again.
   */
  private wake(ready: Call | undefined): void {
    const isWaitOver = ready !== undefined && isWait(ready) && !ready.isStored;
    this.status = 'waking';
    this.report('wake');
    this.setTimer(Math.max(isWaitOver ? 0 : this.suspendAfterMs, WAKE_LIMIT_MS), { as: 'handover' });
  }

  private close(closing: Closing): void {
    const { calls, result } = this;
    if (result?.causes) calls.revokeUnhandled(result.causes);
    else if (closing.as === 'handover' || closing.as === 'suspension') calls.keepUndeliveredErrors();
    const keepsWaiting =
      closing.as === 'handover' && (closing.delayMs !== undefined || [...calls.open.values()].some(isWait));
    if (keepsWaiting && !calls.work.isUnderWay && this.status !== 'waking') this.rest();
    this.closing = closing;
    this.status = 'closed';
    this.actions.push({ type: 'close', ...closing });
  }

  private report(type: 'publish' | 'rest' | 'wake'): void {
    this.unpublished.clear();
    this.actions.push({ type });
  }

  private unsettle(cause: 'outcome' | 'other'): void {
    this.clearTimer();
    if (this.reactsTo) return;
    this.reactsTo = cause;
    this.now = { ms: this.now.ms, tick: this.now.tick + 1 };
    this.actions.push({ type: 'settle' });
  }

  private setTimer(ms: number, closing: Closing): void {
    this.timer = { ms, closing };
    this.actions.push({ type: 'timer', ms });
  }

  private clearTimer(): void {
    if (this.status !== 'waking') this.timer = undefined;
  }
}
