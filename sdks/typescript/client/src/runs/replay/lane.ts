// The calls that a replay runs or skips together. A lane notes their order, and holds a replay to the recorded one.
import type { Act, CallEvent, Note, OutcomeEvent } from './messages.js';
import { Recording } from './recording.js';
import type { StoredSteps } from './stored-steps.js';

/** The time of an event. A tick lasts until the handler has settled, and has at most one outcome. */
export interface Moment {
  readonly ms: number;
  readonly tick: number;
}

export interface Call extends CallEvent, Moment {
  /** Identifies the call within its lane, in every attempt. */
  readonly key: string;
  /** It had an outcome when it was made. */
  readonly isStored: boolean;
  /** The lane has already got this outcome. A framework that retries a task makes such calls, and a replay doesn't. */
  readonly isDuplicate: boolean;
}

export const isWait = ({ kind }: CallEvent): boolean => kind !== 'once';

/** An error or a cancellation. It is final once its branch has continued. Until then, a failed attempt revokes it. */
export interface Setback extends Moment {
  readonly call: Call;
  readonly wasAlone: boolean;
  readonly wasFinal: boolean;
  /** Some branch has made a call after it. */
  isFollowed: boolean;
  /** Its branch has. Any call of the same tick may be that one, because a limiter reacts to the error, too. */
  hasReacted: boolean;
  isFinal: boolean;
}

export class Lane {
  readonly recording = new Recording();
  readonly setbacks = new Map<number, Setback>();
  private readonly open = new Map<string, Call>();
  /** The open calls without an `open` note. They get it when something happens in parallel. */
  private readonly unnoted = new Set<Call>();
  /** The open calls since which the handler has shown no activity, and those that lack a note of that. */
  private readonly quiet = new Set<Call>();
  private readonly withoutActivityNote = new Set<Call>();
  /** The recorded calls that outcomes have passed during a probe, by their keys; see `probe`. */
  private readonly owed = new Map<string, Note>();
  private isProbing = false;
  private readonly counts = new Map<string, number>();
  private readonly delivered = new Set<string>();
  /** The setbacks whose branch may not have made its next call yet. */
  private unfollowed: Setback[] = [];
  private rule: CallEvent['rule'];
  private firstCallMs: number | undefined;

  constructor(
    private readonly name: string,
    private readonly act: Act,
    private readonly steps: StoredSteps,
  ) {}

  get owedCount(): number {
    return this.owed.size;
  }

  begin(event: CallEvent, now: Moment, isStored: boolean): Call {
    const isDuplicate = this.delivered.has(event.place);
    const call = { key: this.nextKey(event), isStored, isDuplicate, ...now, ...event };
    const recorded = this.recording.of(call.key);
    this.rule = call.rule;
    this.firstCallMs ??= now.ms;
    this.recording.repeat(recorded?.call);
    this.recording.stopAwaiting(call.key);
    if (this.owed.delete(call.key) && this.owed.size === 0) this.isProbing = false;
    // The data of a question has changed, or a worker of 0.3 has removed an error.
    if (recorded?.end?.note.type === 'outcome' && !isStored) this.revoke(call);
    if (call.isDuplicate) return call;

    this.unfollowed = this.unfollowed.filter(({ tick, hasReacted }) => !hasReacted || tick === now.tick);
    const [oldest] = this.open.values();
    const required = this.requirementOf(call);
    const isParallel = oldest !== undefined && oldest.batch < call.batch;
    const isUnrecorded = required ? !recorded?.call?.note.required : isParallel && !recorded?.call;
    if (isUnrecorded && !this.isHeldBack(call)) {
      this.noteOpenCalls(call.batch);
      this.note('call', call, { ms: now.ms, ...(required && { required }) });
    }
    this.followSetbacks(call);
    this.open.set(call.key, call);
    if (recorded?.since === undefined) this.unnoted.add(call);
    if (recorded?.activity) this.quiet.add(call);
    else if (!isStored) this.withoutActivityNote.add(call);
    return call;
  }

  /** Activity is not named, and may vary. So it only delays an outcome, until any activity or the next probe. */
  addActivity(batch: number, ms: number, isReaction: boolean): void {
    this.quiet.clear();
    for (const call of isReaction ? [] : this.withoutActivityNote) {
      if (call.batch >= batch) return;
      this.withoutActivityNote.delete(call);
      if (!this.isHeldBack(call)) this.note('activity', call, { ms });
    }
  }

  /**
   * The replay is stuck. A semaphore may have admitted its calls in another order, and admit the missing ones only after
   * an outcome. So outcomes may pass those calls, but nothing new starts until the handler has made them all. A missing
   * call that was made together with the blocked one can't be late, so the handler has left it out, as a cache does.
   */
  probe(): void {
    const isStuckOnActivity = [...this.quiet].some(({ isStored }) => isStored);
    this.quiet.clear();
    this.isProbing = !isStuckOnActivity;
  }

  deliver(call: Call, now: Moment, error: OutcomeEvent['error']): void {
    if (this.isProbing) {
      for (const note of this.recording.before(call.key, this.open, call.rule === 'resumed')) {
        if (this.recording.wereCalledTogether(call.key, note.call)) this.steps.excuse(note.call);
        else this.owed.set(note.call, note);
      }
      for (const note of this.recording.rivalsOf(call.key)) this.recording.stopAwaiting(note.call);
      this.isProbing = this.owed.size > 0;
    }
    this.end(call, 'outcome', now, error !== undefined);
    if (error === undefined) this.delivered.add(call.place);
    else this.addSetback(call, now, error);
  }

  cancel(call: Call, now: Moment): void {
    const state = this.recordedCancellation(call) ? 'tentative' : 'new';
    this.end(call, 'cancel', now, true);
    this.addSetback(call, now, state);
  }

  /** Such a call stays pending until the handler cancels it again. */
  recordedCancellation({ key, cancelledMs }: Call): Note | undefined {
    const note = this.recording.of(key)?.end?.note;
    if (note?.type === 'cancel') return note;
    if (cancelledMs === undefined) return undefined;
    return { type: 'cancel', lane: this.name, call: key, ms: cancelledMs };
  }

  /** Returns a recorded event for which the outcome of a call must wait. */
  blockerOf(call: Call): Note | undefined {
    const maySkipCalls = this.isProbing || call.rule === 'resumed';
    // A loser that misses its call would leave the notes of that call to the next one with its name.
    const awaitsRivals = call.isRacing && !maySkipCalls;
    return (
      this.recordedCancellation(call) ??
      this.recording.before(call.key, this.open, maySkipCalls).next().value ??
      (awaitsRivals ? this.recording.rivalsOf(call.key).next().value : undefined) ??
      (this.quiet.has(call) ? this.recording.of(call.key)?.activity : undefined)
    );
  }

  /** Returns a recorded call for which the start of a new call, or the end of the lane, must wait. */
  requiredBefore(call?: Call): Note | undefined {
    const recorded = call && this.recording.of(call.key);
    // A revoked call has neither note, and the handler may have taken another path since.
    if (recorded?.since !== undefined || recorded?.end) return undefined;
    const [owed] = this.owed.values();
    const noted = recorded || this.rule === 'resumed' ? undefined : (owed ?? this.recording.firstRequired());
    return noted ?? (call && this.steps.requiredBefore(call));
  }

  /** The lane has failed. The calls whose setbacks it may not have handled are made again. */
  revokeUnhandled(causes: readonly number[]): void {
    for (const { call, isFinal, isFollowed } of this.setbacks.values())
      if (!isFinal && (!isFollowed || causes.includes(call.id))) this.revoke(call);
  }

  revoke(call: Call): void {
    this.recording.revoke(call.key);
    this.note('revoke', call);
    this.unfollowed = this.unfollowed.filter((setback) => setback.call !== call);
    if (this.setbacks.delete(call.id) && call.kind === 'once') this.act({ type: 'drop', id: call.id });
  }

  /** Such a call gets no note. Otherwise, the next attempt would mistake it for a recorded one, and start it. */
  private isHeldBack(call: Call): boolean {
    return !call.isStored && this.requiredBefore(call) !== undefined;
  }

  private nextKey({ kind, name }: CallEvent): string {
    const first = `${kind} ${name}`;
    const count = (this.counts.get(first) ?? 0) + 1;
    this.counts.set(first, count);
    return count === 1 ? first : `${first}\n${count}`;
  }

  private requirementOf({ rule, ms }: Call): Note['required'] {
    const [setback] = this.unfollowed;
    if (setback) return { after: setback.call.key, ms: ms - setback.ms };
    return rule === 'tool' ? { ms: ms - (this.firstCallMs ?? 0) } : undefined;
  }

  private followSetbacks(next: Call): void {
    for (const setback of this.unfollowed) {
      setback.isFollowed = true;
      if (isSameBranch(setback, next)) this.confirm(setback);
      else if (this.open.size === 0) setback.hasReacted = true;
    }
  }

  private confirm(setback: Setback): void {
    const { id, kind } = setback.call;
    if (!setback.isFinal && kind === 'once') this.act({ type: 'keep', id, isTentative: false });
    setback.isFinal = true;
    setback.hasReacted = true;
  }

  private addSetback(call: Call, now: Moment, state: OutcomeEvent['error']): void {
    if (call.isDuplicate) return;
    const setback = {
      call,
      wasAlone: this.open.size === 0,
      isFollowed: this.recording.followersOf(call.key).length > 0,
      hasReacted: false,
      wasFinal: state === 'final',
      isFinal: state === 'final',
      ...now,
    };
    this.setbacks.set(call.id, setback);
    this.unfollowed.push(setback);
    if (state === 'new' && call.kind === 'once') this.act({ type: 'keep', id: call.id, isTentative: true });
  }

  private end(call: Call, type: 'outcome' | 'cancel', { ms }: Moment, isSetback: boolean): void {
    const recorded = this.recording.of(call.key)?.end;
    const wasNoted = !this.unnoted.delete(call);
    this.open.delete(call.key);
    this.quiet.delete(call);
    this.withoutActivityNote.delete(call);
    this.recording.repeat(recorded);
    const isSequential = !wasNoted && this.open.size === 0;
    if (recorded || call.isDuplicate || (isSequential && !isSetback)) return;
    this.noteOpenCalls(Infinity);
    this.note(type, call, { ms });
  }

  private noteOpenCalls(beforeBatch: number): void {
    for (const call of this.unnoted) {
      if (call.batch >= beforeBatch) return;
      if (this.isHeldBack(call)) continue;
      this.unnoted.delete(call);
      this.note('open', call);
    }
  }

  private note(type: Note['type'], { key }: Call, details?: Pick<Note, 'ms' | 'required'>): void {
    this.act({ type: 'note', note: { type, lane: this.name, call: key, ...details } });
  }
}

/** Whether a call continues the branch that has got a setback, and not a parallel one. */
function isSameBranch({ call, tick, wasAlone }: Setback, next: Call): boolean {
  return call.branch === undefined ? next.tick === tick || wasAlone : call.branch === next.branch;
}
