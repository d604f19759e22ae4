import { encodeUtf8 } from '#codec';
import { type Lease, LIMITS, RUN_IDS, RUN_TYPES, type Tags } from '#contracts';
import { fieldsAt } from '../json/json-members';
import { findValue } from '../json/json-spans';
import { dropLease, holdLease } from '../leases/apply-lease';
import { readVersion } from '../query/matches';
import type { ChangeRow } from '../rows/change-row';
import { type HeadRow, readLabels } from '../rows/head-row';
import { heldLease, type LeaseRow } from '../rows/lease-row';
import { childId, endFamily, hasFailedParent, withKeptChildren } from './children';
import { closeEvents, createEvents } from './events';
import { storeFailure } from './failures';
import { announceMessages } from './messages';
import { ITEM_BYTES, type RunsCommit } from './runs-commit';
import { resumed } from './stays';
import { isRunName, isUnfinished, resultsOf, StoredRun, timeText } from './stored-run';
import { TimelineRecorder } from './timeline-recorder';
import { after, allows } from './transitions';

/** The runs of a thread in order. Only the first one can start. */
export interface Queue {
  readonly ids: readonly string[];
  /** Whether no worker claims it, because its first run waits. */
  readonly waits: boolean;
  /** The time from which the first run is due; 0 for the creation of the queue. Claims take the earliest first. */
  readonly notBeforeMs: number;
}

/** The work of a transition, beyond that of its rows. With it, a commit stops about 150 children. */
const RUN_BYTES = 16_384;

const NO_QUEUE: Queue = { ids: [], waits: false, notBeforeMs: 0 };

export const REMOVED_FROM_QUEUE = 'it was removed from the queue of its thread';

export function isQueue({ labels }: Pick<HeadRow, 'labels'>): boolean {
  const { type } = readLabels(labels);
  return type.startsWith(RUN_TYPES.queue) || type === RUN_TYPES.agentQueue;
}

export function runsOfQueue(json: Uint8Array): readonly string[] {
  const listed: unknown = JSON.parse(fieldsAt(json, findValue(json, 0, ['body'])?.start).get('runs') ?? '[]');
  return [...new Set(Array.isArray(listed) ? listed.filter(isRunName) : [])];
}

/** Reads and changes the runs, queues and leases of one namespace within a commit. Reads see the earlier changes. */
export class Threads {
  private readonly runs = new Map<string, StoredRun | undefined>();
  private readonly queues = new Map<string, Queue>();

  readonly timelines: TimelineRecorder = new TimelineRecorder(this, (parent, name) =>
    childId(this, parent, name),
  );

  constructor(readonly commit: RunsCommit) {
    commit.timelines = this.timelines;
  }

  run(id: string): StoredRun | undefined {
    if (!this.runs.has(id)) {
      const head = this.commit.head(RUN_IDS.run + id);
      if (head) this.commit.state.spend(RUN_BYTES);
      const run = head && StoredRun.parse(this.commit.json(head), { rules: this.commit.rules });
      if (head && run) this.timelines.noteVersion(run, head);
      this.runs.set(id, run);
    }
    return this.runs.get(id);
  }

  /** Whether a thread has this run, and it is unfinished. Doesn't read its body. */
  isUnfinished(id: string, thread: string): boolean {
    const run = this.runs.has(id) ? this.runs.get(id) : this.commit.tags(RUN_IDS.run + id, RUN_TYPES.run);
    return run?.thread === thread && isUnfinished(run.status);
  }

  /** Returns the tags of a run, without reading its body. */
  tagsOf(id: string): Tags | undefined {
    return this.runs.has(id) ? this.runs.get(id)?.tags : this.commit.tags(RUN_IDS.run + id, RUN_TYPES.run);
  }

  save(run: StoredRun): StoredRun {
    this.runs.set(run.id, run);
    this.timelines.touch(run.id);
    this.commit.state.spend(ITEM_BYTES * run.fields.size);
    this.commit.put(RUN_IDS.run + run.id, () => run.toPut(this.commit.tsMs));
    return run;
  }

  /** Stores a new run, and queues it unless it is delayed. */
  create(run: StoredRun): StoredRun {
    // The queue may still have a deleted run with this id, and the time of its retry.
    if (this.commit.hasBudget && this.queue(run.thread).ids.includes(run.id))
      this.dequeue(run.thread, run.id);
    this.save(run);
    createEvents(this.commit, run.events);
    if (!run.isDelayed) this.enqueue(run);
    return run;
  }

  queue(thread: string): Queue {
    let queue = this.queues.get(thread);
    if (!queue) this.queues.set(thread, (queue = this.queueOf(this.commit.head(RUN_IDS.queue + thread))));
    return queue;
  }

  /** Reads a version of a queue. Any other object is an empty one. */
  queueOf(head: HeadRow | undefined): Queue {
    if (!head || !isQueue(head)) return NO_QUEUE;
    return {
      ids: this.queuedIn(readVersion(this.commit.state.rows, this.commit.ns, head)),
      waits: readLabels(head.labels).tags['state'] !== 'ready',
      notBeforeMs: head.notBeforeMs,
    };
  }

  queuedIn(version: ChangeRow | undefined): readonly string[] {
    return version && isQueue(version) ? runsOfQueue(this.commit.read(version)) : [];
  }

  /** Changes a queue. It is ready at once if it has another first run, and it never waits unless that run does. */
  setQueue(thread: string, changes: Partial<Queue>): void {
    const before = this.queue(thread);
    const { ids = before.ids } = changes;
    const kept = ids[0] === before.ids[0] ? before : NO_QUEUE;
    const found = ids[0] === undefined ? undefined : this.run(ids[0]);
    if (ids[0] !== before.ids[0]) this.timelines.noteFirstRun(before.ids[0], ids[0]);
    const first =
      found && found.sleeps.length > 0 ? announceMessages(this, found, added(kept.ids, ids)) : found;
    if (ids !== before.ids) this.commit.state.spend(ITEM_BYTES * ids.length);
    // A worker of 0.2 sets the status before the state of the queue, and a claim must examine a parent that lacks a child.
    const mayWait = changes.waits ?? kept.waits;
    const asks = mayWait && first?.status === 'waiting' && first.questions.length > 0;
    const isPaused = (mayWait || !this.commit.hasBudget) && first?.isPaused === true;
    const waits = first?.thread === thread && (asks || isPaused) && !first.needsReplay;
    const dueMs = first?.needsReplay
      ? (first.stay?.replay_ms ?? 0)
      : (changes.notBeforeMs ?? kept.notBeforeMs);
    const delayedMs = first?.isFinished === false ? dueMs : 0;
    const notBeforeMs = waits ? delayedMs : this.dueSince(before, ids, delayedMs);
    const queue = { ids, waits, notBeforeMs };
    this.queues.set(thread, queue);

    const id = RUN_IDS.queue + thread;
    const head = this.commit.head(id);
    if (head && !isQueue(head)) return;
    if (ids.length === 0 || !isRunName(thread)) return this.commit.delete(id);
    const next = first?.isFinished === false ? first : (this.nextUnfinished(thread, ids) ?? first);
    const agent = next?.queueAgent;
    const type = next ? queueTypeOf(next) : RUN_TYPES.queue;
    const isSame =
      waits === before.waits && notBeforeMs === before.notBeforeMs && isSameList(ids, before.ids);
    const stored = head && readLabels(head.labels);
    if (isSame && stored?.type === type && stored.tags['agent'] === agent) return;
    const tags = { thread, state: waits ? 'waiting' : 'ready', ...(agent !== undefined && { agent }) };
    this.commit.put(id, () => ({
      op: 'put',
      id,
      type,
      bodyJson: JSON.stringify({ thread, runs: ids }),
      tags,
      parents: [],
      notBeforeMs: notBeforeMs || undefined,
    }));
  }

  /** A ready queue keeps its place among the others until it waits or has another first run. */
  private dueSince(before: Queue, ids: readonly string[], delayedMs: number): number {
    const { tsMs, hasBudget } = this.commit;
    if (!hasBudget || delayedMs >= tsMs || before.ids.length === 0) return delayedMs;
    const wasDue = ids[0] === before.ids[0] && !before.waits && before.notBeforeMs <= tsMs;
    return wasDue ? before.notBeforeMs : tsMs;
  }

  /** A claim removes the finished and missing runs before this one, but only a worker of this run may be there to claim. */
  private nextUnfinished(thread: string, ids: readonly string[]): StoredRun | undefined {
    if (!this.commit.hasBudget) return undefined;
    const id = ids.slice(0, LIMITS.threadRuns).find((one) => this.isUnfinished(one, thread));
    return id === undefined ? undefined : this.run(id);
  }

  enqueue({ thread, id }: StoredRun): void {
    this.setQueue(thread, { ids: [...this.queue(thread).ids.filter((one) => one !== id), id] });
  }

  dequeue(thread: string, id: string): void {
    this.setQueue(thread, { ids: this.queue(thread).ids.filter((one) => one !== id) });
  }

  /** Stores a run that has got its final status. */
  finish(run: StoredRun): StoredRun {
    const ended = this.commit.hasBudget ? this.keepIfFailed(run) : run;
    return this.windUp(this.save(ended.withoutStay().with({ questions: [], wake_at: null })));
  }

  /** Returns a finished run with the state that a successor needs, if a failure has ended it. */
  private keepIfFailed(run: StoredRun): StoredRun {
    const hasFailed = run.status === 'failed' || (run.status === 'stopped' && hasFailedParent(this, run));
    if (!hasFailed) return run.without('kept');
    storeFailure(this.commit, run);
    return withKeptChildren(this, run).with({
      kept: true,
      events_end: this.commit.stream(run.events)?.tail,
      ...(run.questions.length > 0 && { open_questions: run.questions }),
    });
  }

  /** Does the work that follows the end of a run. Its alarm continues the part that exceeds the budget. */
  windUp(finished: StoredRun, { mustProgress = false } = {}): StoredRun {
    const isClean = this.cleanUp(finished);
    const ended = endFamily(this, finished, { mustProgress });
    if (isClean || !this.commit.hasBudget) return ended;
    return this.save(ended.with({ wake_at: timeText(this.commit.tsMs) }));
  }

  /** A run with a worker only gets a request, so that its handler can save its work. */
  stop(run: StoredRun): StoredRun {
    if (run.isFinished) return run;
    if (this.isStaying(run)) return this.stopStaying(run);
    if (!allows(run, 'request_stop') || !this.lease(run.thread)) return this.finish(after(run, 'stop'));
    return run.isStopping ? run : this.save(after(run, 'request_stop'));
  }

  /** A waiting run can be stopped without any worker, so an alarm ends this one if its lease expires. */
  private stopStaying(run: StoredRun): StoredRun {
    const stopMs = this.lease(run.thread)?.expiresAtMs;
    const stopping = after(resumed(run), 'request_stop', { interrupted: true }).withStay({ stop_ms: stopMs });
    this.save(stopping);
    this.setQueue(run.thread, {});
    return stopping;
  }

  /** Ends a run without its worker. The tag `stopping` stays, so that the worker ends the handler. */
  terminate(run: StoredRun, error?: string, as: 'stop' | 'fail' = 'stop'): void {
    const hasWorker = run.status === 'running' || this.isStaying(run);
    if (hasWorker) this.release(run.thread);
    this.finish(after(run, as, { error }).with({}, hasWorker));
  }

  /**
   * Closes the events of a finished run, and deletes its results, unless a successor has or may need them. If some are left
   * to delete, it stays queued; returns `false` then.
   */
  cleanUp(run: StoredRun): boolean {
    const isContinued = run.successor !== undefined;
    if (!isContinued) closeEvents(this.commit, run);
    const isClean = isContinued || run.isKept || this.commit.deleteAll(resultsOf(run.key));
    if (isClean) this.dequeue(run.thread, run.id);
    else this.setQueue(run.thread, {});
    return isClean;
  }

  /** Whether a run has a claim with a listener, and that claim still has the lease. */
  hasListener({ stay, thread }: StoredRun): boolean {
    return stay?.token !== undefined && stay.token === this.lease(thread)?.token;
  }

  /** Whether a run is idle, and still has its worker. */
  isStaying(run: StoredRun): boolean {
    return run.isIdle && this.hasListener(run);
  }

  lease(thread: string): LeaseRow | undefined {
    const { state, ns, tsMs } = this.commit;
    return heldLease(state.rows, ns, leaseKeyOf(thread), tsMs);
  }

  hold({ thread, triggerId: trigger }: StoredRun, owner: string, ttlMs: number): Lease {
    const { state, ns, seq, tsMs } = this.commit;
    return holdLease(state, ns, leaseKeyOf(thread), {
      owner,
      token: seq,
      expiresAtMs: tsMs + ttlMs,
      trigger,
    });
  }

  release(thread: string): void {
    dropLease(this.commit.state, this.commit.ns, leaseKeyOf(thread));
  }
}

function queueTypeOf(next: StoredRun): string {
  if (next.queueAgent !== undefined) return RUN_TYPES.agentQueue;
  // A worker of 0.2 would park the queue of a waiting run instead of replaying it.
  const isWaitingReplay = next.needsReplay && next.status === 'waiting';
  return next.needsLaterWorker || isWaitingReplay ? RUN_TYPES.laterQueue : RUN_TYPES.queue;
}

function added(before: readonly string[], ids: readonly string[]): readonly string[] {
  if (before === ids) return [];
  const known = new Set(before);
  return ids.filter((id) => !known.has(id));
}

function isSameList(left: readonly string[], right: readonly string[]): boolean {
  return left === right || (left.length === right.length && left.every((id, at) => id === right[at]));
}

const leaseKeyOf = (thread: string): Uint8Array => encodeUtf8(RUN_IDS.queue + thread);
