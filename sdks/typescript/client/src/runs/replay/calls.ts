// The open calls of an attempt: which of them may start, and which gets its outcome next.
import { type Call, Lane, type Moment, type Setback } from './lane.js';
import type { Act, CallEvent, CallKind, Note, OutcomeEvent } from './messages.js';
import { StoredSteps } from './stored-steps.js';
import { Work } from './work.js';

type Outcome = Omit<OutcomeEvent, 'type'>;

/** A call that waits for a recorded event. */
export interface Blocked {
  readonly call: Call;
  readonly note: Note;
  /** The call is new, has an outcome or a recorded cancellation, or would wait anyway. */
  readonly state: 'new' | 'ended' | 'waiting';
}

/** The kinds of outcomes after which a wait may be the loser of a race. */
const RIVALS: Readonly<Record<CallKind, readonly CallKind[]>> = {
  once: [],
  sleep: ['once', 'question', 'sleep', 'child'],
  question: ['question', 'sleep', 'child'],
  child: ['question', 'sleep'],
};

export class Calls {
  readonly open = new Map<number, Call>();
  readonly work = new Work();
  readonly steps = new StoredSteps();
  private readonly lanes = new Map<string, Lane>();
  private readonly outcomes = new Map<string, Outcome>();
  private readonly openByPlace = new Map<string, Set<Call>>();
  private readonly unstarted = new Set<Call>();
  /** The calls with an outcome, in its order. */
  private readonly ready: Call[] = [];
  /** The running functions of `once` by their places, and those whose callers were cancelled. */
  private readonly effects = new Map<string, Call>();
  private readonly abandoned = new Set<Call>();
  private readonly started = new Map<number, Call>();
  private readonly lastDeliveryTicks = new Map<CallKind, number>();

  constructor(private readonly act: Act) {}

  get setbacks(): readonly Setback[] {
    return [...this.lanes.values()].flatMap((lane) => [...lane.setbacks.values()]);
  }

  get isStartingWait(): boolean {
    return this.started.size > this.effects.size;
  }

  get hasWorkingEffect(): boolean {
    return this.work.some((id) => this.started.has(id));
  }

  /** Whether a probe has passed recorded calls in the lanes below a path, and they were not made since. */
  owesCalls(path: string): boolean {
    return [...this.lanes].some(([name, lane]) => name.startsWith(path) && lane.owedCount > 0);
  }

  lane(name: string): Lane {
    const lane = this.lanes.get(name) ?? new Lane(name, this.act, this.steps);
    this.lanes.set(name, lane);
    return lane;
  }

  /** Returns whether the call can get an outcome. */
  add(event: CallEvent, now: Moment, mayStart: boolean): boolean {
    const lane = this.lane(event.lane);
    const hasOutcome = this.outcomeOf(event) !== undefined;
    this.steps.reach(event.place);
    const call = lane.begin(event, now, hasOutcome);
    this.open.set(call.id, call);
    this.openByPlace.set(call.place, (this.openByPlace.get(call.place) ?? new Set<Call>()).add(call));
    this.work.add(call.id, call.parent);
    this.work.count(call.id, 1);
    this.abortAbandoned(call);
    if (hasOutcome) this.addReady(call);
    else if (mayStart && !lane.recordedCancellation(call)) this.unstarted.add(call);
    return hasOutcome || mayStart;
  }

  /** Returns whether a call waits for the outcome. */
  addOutcome(outcome: Outcome): boolean {
    if (this.outcomes.has(outcome.place)) return false;
    const calls = [...(this.openByPlace.get(outcome.place) ?? [])].filter(
      (call) => !call.suspends && !this.outcomeOf(call),
    );
    this.outcomes.set(outcome.place, outcome);
    for (const call of calls) this.addReady(call);
    return calls.length > 0;
  }

  /** Calls of `once` with the same name take turns. */
  *startable(): Generator<Call> {
    for (const call of this.unstarted)
      if (!this.effects.has(call.place) && !this.lane(call.lane).requiredBefore(call)) yield call;
  }

  start(call: Call): void {
    this.unstarted.delete(call);
    this.started.set(call.id, call);
    if (call.kind === 'once') this.effects.set(call.place, call);
    this.work.start(call.id);
    this.act({ type: 'start', id: call.id });
  }

  finish(id: number, outcome: Outcome | undefined, causes: readonly number[]): void {
    const call = this.started.get(id);
    this.work.finish(id);
    if (!call) return;
    this.started.delete(id);
    this.effects.delete(call.place);
    this.abandoned.delete(call);
    if (!outcome) return;
    if (outcome.error) this.revokeWithin(id, causes);
    const isOwnError = outcome.place === call.errorPlace;
    this.addOutcome(outcome);
    if (isOwnError && this.open.has(id)) this.addReady(call);
  }

  nextReady(): Call | undefined {
    return this.ready.find((call) => !this.lane(call.lane).blockerOf(call));
  }

  deliver(call: Call, now: Moment): void {
    const { place, error } = this.outcomeOf(call) as Outcome;
    this.remove(call);
    this.lastDeliveryTicks.set(call.kind, now.tick);
    this.lane(call.lane).deliver(call, now, error);
    this.act({ type: 'deliver', id: call.id, place });
  }

  cancel(call: Call, now: Moment): void {
    this.remove(call);
    this.lane(call.lane).cancel(call, now);
    if (this.effects.get(call.place) === call) this.abandoned.add(call);
    if (call.kind !== 'once' && !this.openByPlace.has(call.place)) this.act({ type: 'abort', id: call.id });
  }

  /**
   * The handler continues or returns after it has cancelled calls of `once`. Until then their functions run on, because
   * the cancellation may come from an error that fails the attempt, and the next attempt needs their results.
   */
  abortAbandoned(next?: Call): void {
    const ancestors = next ? this.work.ancestorsOf(next.id) : [];
    const isInEffect = ancestors.some((id) => this.started.has(id));
    for (const call of this.abandoned) {
      if (isInEffect && call.lane !== next?.lane) continue;
      this.abandoned.delete(call);
      this.act({ type: 'abort', id: call.id });
    }
  }

  /** These errors have ended their lane in the tick of their delivery, so no branch has awaited a call after them. */
  markUnhandled(causes: readonly number[], tick: number): void {
    for (const setback of causes.length > 0 ? this.setbacks : [])
      if (setback.tick === tick && causes.includes(setback.call.id)) setback.isFinal = setback.wasFinal;
  }

  /** Their functions have run, so the next worker must not call them again. */
  keepUndeliveredErrors(): void {
    for (const call of this.ready)
      if (call.kind === 'once' && this.outcomeOf(call)?.error === 'new')
        this.act({ type: 'keep', id: call.id, isTentative: true });
  }

  revokeUnhandled(causes: readonly number[]): void {
    for (const lane of this.lanes.values()) lane.revokeUnhandled(causes);
  }

  blocked(): readonly Blocked[] {
    const open = [...this.open.values()];
    // The missing call may come after a wait that a deploy has added.
    const isAddedWait = (call: Call): boolean =>
      call.kind !== 'once' &&
      !call.isStored &&
      !this.unstarted.has(call) &&
      !this.lane(call.lane).recording.of(call.key);
    const waitingLanes = new Set(open.filter(isAddedWait).map(({ lane }) => lane));
    return open.flatMap((call): Blocked[] => {
      const lane = this.lane(call.lane);
      const required = this.unstarted.has(call) && lane.requiredBefore(call);
      if (required) return [{ call, note: required, state: 'new' }];
      const note = lane.blockerOf(call);
      const hasEnded = this.outcomeOf(call) ?? lane.recordedCancellation(call);
      const mayComeLater = waitingLanes.has(call.lane) && note?.type !== 'activity' && note?.type !== 'open';
      return note ? [{ call, note, state: hasEnded && !mayComeLater ? 'ended' : 'waiting' }] : [];
    });
  }

  mayHaveLostRace({ kind, tick }: Call): boolean {
    return RIVALS[kind].some((rival) => (this.lastDeliveryTicks.get(rival) ?? 0) > tick);
  }

  /** A function that has failed is called again, like a handler. */
  private revokeWithin(id: number, causes: readonly number[]): void {
    const inner = this.setbacks.filter(({ call }) => this.work.ancestorsOf(call.id).includes(id));
    for (const name of new Set(inner.map(({ call }) => call.lane))) this.lane(name).revokeUnhandled(causes);
  }

  private outcomeOf({ place, errorPlace = place }: CallEvent): Outcome | undefined {
    return this.outcomes.get(errorPlace) ?? this.outcomes.get(place);
  }

  private addReady(call: Call): void {
    const orderOf = (other: Call): number => this.outcomeOf(other)?.order ?? Infinity;
    const order = orderOf(call);
    let at = this.ready.length;
    while (at > 0 && orderOf(this.ready[at - 1] as Call) > order) at -= 1;
    this.ready.splice(at, 0, call);
    this.unstarted.delete(call);
  }

  private remove(call: Call): void {
    const others = this.openByPlace.get(call.place);
    others?.delete(call);
    if (others?.size === 0) this.openByPlace.delete(call.place);
    const at = this.ready.indexOf(call);
    if (at >= 0) this.ready.splice(at, 1);
    this.open.delete(call.id);
    this.unstarted.delete(call);
    this.work.count(call.id, -1);
  }
}
