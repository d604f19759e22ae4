import {
  type ChangeBatch,
  type ChangeCursor,
  LIMITS,
  type RewindReport,
  RUN_IDS,
  RUN_TYPES,
  WAKE_TAGS,
} from '#contracts';
import { SimulationFailure } from '../failure';
import { parsed } from '../run-client';
import { isUnfinished, type RunBody, type RunFiring, type RunObject, runsIn } from '../run-rules';
import type { World } from '../world';
import { filtersMatching, INTERVAL_MS, ORIGIN, type Ticket, TICKET_PREFIX } from './definitions';

interface MatchingChange {
  readonly trigger: string;
  readonly objectId: string;
  readonly seq: number;
}

interface TriggerBody {
  readonly progress: { readonly cursor?: ChangeCursor; readonly due_ms?: number };
}

const subjectOf = (trigger: string, objectId = 'its schedule'): string => `${trigger} for ${objectId}`;

function fail(what: string): never {
  throw new SimulationFailure(what);
}

/**
 * Follows the history of the namespace. A firing is a commit that creates a run of a trigger, or changes its field `trigger`.
 * Every matching change and every due time has one, no cause has two, and nothing else has any.
 */
export class FiringRules {
  readonly sights = { firedChanges: 0, firedTimes: 0, joinedFirings: 0 };
  private position = 0;
  private readonly serials = new Set<number>();
  private readonly runs = new Map<string, RunBody>();
  /** Each run with each value that its field `trigger` has had. */
  private readonly firings = new Set<string>();
  /** By subject, its matching changes that no firing has reached, and its run that no worker has claimed. */
  private readonly unfired = new Map<string, readonly number[]>();
  private readonly unstarted = new Map<string, string>();
  /** The changes that must still fire. */
  private owed: MatchingChange[] = [];
  private readonly rewinds: RewindReport[] = [];
  private lastDueMs: number | undefined;

  constructor(private readonly world: Pick<World, 'decided' | 'forgets'>) {}

  get owesFirings(): boolean {
    return this.owed.length > 0;
  }

  /** Must be called before `advance` reaches the commits of that rewind. */
  noteRewind(report: RewindReport): void {
    this.rewinds.push(report);
  }

  /** Checks the commits since the last call. */
  advance(): void {
    for (const batch of this.world.decided.batchesAfter(ORIGIN, this.position)) this.check(batch);
    this.owed = this.owed.filter(({ seq }) => !this.isUndone(seq));
  }

  /** A fork has only paused triggers, and only firings that it has copied. */
  checkFork(ns: string, objects: readonly RunObject[]): void {
    for (const { id, trigger } of runsIn(objects))
      if (trigger && !this.firings.has(JSON.stringify([id, trigger])))
        fail(`a trigger has fired in the fork ${ns}: ${JSON.stringify(trigger)}`);
    for (const { id, type, tags } of objects)
      if (type === RUN_TYPES.trigger && tags[WAKE_TAGS.state] !== 'paused')
        fail(`${id} is active in the fork ${ns}`);
  }

  private check({ commitSeq, events }: ChangeBatch): void {
    this.position = commitSeq;
    const puts = events.flatMap(({ object }) => (object ? parsed<RunObject>(object) : []));
    for (const { id, body } of puts) if (id.startsWith(TICKET_PREFIX)) this.noteTicket(id, body as Ticket);
    for (const { id, kind } of events) if (kind === 'delete') this.noteReplaced(id);
    for (const run of runsIn(puts)) this.checkRun(run);
    for (const { id, type, body } of puts)
      if (type === RUN_TYPES.trigger) this.checkCursor(id.slice(RUN_IDS.trigger.length), body as TriggerBody);
  }

  private noteTicket(objectId: string, ticket: Ticket): void {
    this.noteReplaced(objectId);
    if (this.serials.has(ticket.serial)) return;
    this.serials.add(ticket.serial);
    for (const trigger of filtersMatching(ticket)) {
      const subject = subjectOf(trigger, objectId);
      this.unfired.set(subject, [...(this.unfired.get(subject) ?? []), this.position]);
      this.owed.push({ trigger, objectId, seq: this.position });
    }
  }

  /** Compaction may remove a replaced version before a trigger has seen it. */
  private noteReplaced(id: string): void {
    if (this.world.forgets) this.owed = this.owed.filter(({ objectId }) => objectId !== id);
  }

  private checkRun(run: RunBody): void {
    const { id, status, trigger: firing } = run;
    const before = this.runs.get(id);
    this.runs.set(id, run);
    if (before && !isUnfinished(before) && before.status !== status)
      fail(`run ${id} was ${before.status}, and is ${status} at ${this.position}`);
    if (!firing) return;
    const subject = subjectOf(firing.id, firing.object_id);
    if (status !== 'queued' && this.unstarted.get(subject) === id) this.unstarted.delete(subject);
    if (JSON.stringify(firing) === JSON.stringify(before?.trigger)) return;
    this.firings.add(JSON.stringify([id, firing]));
    if (status !== 'queued' || run.attempts > 0) fail(`trigger ${subject} has joined the started run ${id}`);
    if (before) this.sights.joinedFirings++;
    else if (this.unstarted.has(subject)) fail(`trigger ${subject} has a second unstarted run, ${id}`);
    else this.unstarted.set(subject, id);
    if (firing.object_id === undefined) this.checkTime(firing, before?.trigger);
    else this.checkChange({ trigger: firing.id, objectId: firing.object_id, seq: firing.commit_seq ?? 0 });
  }

  /** A firing also stands for the earlier changes of its object, which may have joined it within one commit. */
  private checkChange({ trigger, objectId, seq }: MatchingChange): void {
    const subject = subjectOf(trigger, objectId);
    const unfired = this.unfired.get(subject) ?? [];
    if (!unfired.includes(seq))
      fail(
        `trigger ${subject} has fired for position ${seq}, which has fired before or is no matching write`,
      );
    if (this.isUndone(seq))
      fail(`trigger ${subject} has fired for position ${seq}, which a rewind has undone`);
    this.unfired.set(subject, unfired.slice(unfired.indexOf(seq) + 1));
    this.owed = this.owed.filter(
      (change) => subjectOf(change.trigger, change.objectId) !== subject || change.seq > seq,
    );
    this.sights.firedChanges++;
  }

  /** Each time since the last firing is either the due one, or counted as missed. */
  private checkTime({ due_at: dueAt = '', missed = 0 }: RunFiring, joined: RunFiring | undefined): void {
    const dueMs = Date.parse(dueAt);
    const times = (dueMs - (this.lastDueMs ?? NaN)) / INTERVAL_MS;
    const expected = Math.min((joined?.missed ?? -1) + times, LIMITS.triggerMissed);
    if (!Number.isInteger(times) || times < 1 || missed !== expected)
      fail(
        `the schedule has fired for ${dueAt} with ${missed} missed, ${times} intervals after its last time`,
      );
    this.lastDueMs = dueMs;
    this.sights.firedTimes++;
  }

  private checkCursor(id: string, { progress: { cursor, due_ms: dueMs } }: TriggerBody): void {
    if (dueMs !== undefined) this.lastDueMs ??= dueMs - INTERVAL_MS;
    if (!cursor) return;
    for (const { trigger, objectId, seq } of this.owed)
      if (trigger === id && seq < cursor[0] && !this.isUndone(seq))
        fail(`trigger ${id} has passed the change of ${objectId} at ${seq} without a run`);
  }

  private isUndone(seq: number): boolean {
    return this.rewinds.some(
      ({ atSeq, undoSeq }) => atSeq < seq && seq <= undoSeq && undoSeq < this.position,
    );
  }
}
