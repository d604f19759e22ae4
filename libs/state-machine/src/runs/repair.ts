// Restores the invariant of runs after a direct write, a merge, an erasure, an expiry or an alarm: each unfinished run is delayed
// or in the queue of its thread, a queue waits only with its first run, and no parent or child waits for a run that is gone.
// The states between the steps of an SDK of 0.2 meet it.
import { decodeUtf8, type WriteView } from '#codec';
import { type ChangeBatch, RUN_IDS, RUN_TYPES } from '#contracts';
import type { TouchedObject } from '../batch/batch-state';
import { type HeadRow, readLabels } from '../rows/head-row';
import type { Steps } from '../store/steps';
import { readVersion } from '../query/matches';
import { ringAlarm } from './alarms';
import { abandonFamily, collectChildren, endFamily } from './children';
import { markReplaced } from './events';
import { hasRunRules } from './rules';
import { type CommitContext, RunsCommit } from './runs-commit';
import { isRunName, isUnfinished, resultsOf, StoredRun } from './stored-run';
import { Threads } from './threads';
import { after } from './transitions';

const REMOVED = 'it was removed from the queue of its thread';

export type Cause = Partial<Pick<WriteView, 'ns' | 'provenance' | 'merge'>>;

/** The changes that a command has made to one thread. */
interface ThreadChange {
  /** The version of the queue before the command, if that has changed. */
  queue?: HeadRow | undefined;
  readonly unfinished: string[];
  readonly gone: Set<string>;
}

/** Returns a further commit for each namespace that needs one. */
export function* repairRuns(
  touched: readonly TouchedObject[],
  cause: Cause,
  context: CommitContext,
): Steps<readonly ChangeBatch[]> {
  if (!hasRunRules(context.state.rows)) return [];
  const byNamespace = new Map<string, Map<string, HeadRow | undefined>>();
  // A merge may change only streams.
  if (cause.ns !== undefined) byNamespace.set(cause.ns, new Map());
  for (const { ns, id, previous } of touched) {
    const before = byNamespace.get(ns) ?? new Map<string, HeadRow | undefined>();
    const text = decodeUtf8(id);
    if (!before.has(text)) before.set(text, previous);
    byNamespace.set(ns, before);
  }
  const changes: ChangeBatch[] = [];
  for (const [ns, before] of byNamespace) {
    const repair = new Repair(new Threads(new RunsCommit(context, ns, cause.provenance)), cause.merge);
    changes.push(...(yield* repair.run(before)));
  }
  return changes;
}

class Repair {
  private readonly changes = new Map<string, ThreadChange>();

  constructor(
    private readonly threads: Threads,
    private readonly merge: Cause['merge'],
  ) {}

  *run(before: ReadonlyMap<string, HeadRow | undefined>): Steps<readonly ChangeBatch[]> {
    const { commit } = this.threads;
    for (const [id, previous] of before) {
      if (commit.state.takePause()) yield;
      if (id.startsWith(RUN_IDS.run)) this.examineRun(id.slice(RUN_IDS.run.length), previous);
      else if (id.startsWith(RUN_IDS.queue)) this.changeOf(id.slice(RUN_IDS.queue.length)).queue = previous;
    }
    for (const [thread, change] of this.changes) {
      if (commit.state.takePause()) yield;
      this.repairQueue(thread, change);
    }
    for (const { op, id } of this.merge?.streams?.operations ?? [])
      if (op === 'delete' && id.startsWith(RUN_IDS.events)) markReplaced(commit, id, 0);
    return yield* commit.finish();
  }

  private examineRun(id: string, previous: HeadRow | undefined): void {
    const { threads } = this;
    const { type, tags = {} } = previous ? readLabels(previous.labels) : {};
    const { thread, status, events = '' } = tags;
    const run = this.withWaitsInOrder(id, status);
    if (run && !run.isFinished && !run.isDelayed) this.changeOf(run.thread).unfinished.push(id);
    else if (run) this.changeOf(run.thread);
    if (type !== RUN_TYPES.run || !isRunName(thread)) return;
    if (!isUnfinished(status)) {
      // An import has replaced a finished run with an earlier state of it.
      if (run?.isFinished === false && !this.merge) markReplaced(threads.commit, run.events, 0);
      return;
    }
    const isGone = run?.thread !== thread;
    if (isGone) this.changeOf(thread).gone.add(id);
    if (status === 'running' && (isGone || this.merge)) threads.release(thread);
    if (isGone && previous && (tags['parent'] ?? tags['children']) !== undefined) {
      const gone = StoredRun.parse(readVersion(threads.commit.state.rows, threads.commit.ns, previous).json);
      if (gone) abandonFamily(threads, gone);
    }
    if (!threads.commit.head(RUN_IDS.run + id) && events.startsWith(RUN_IDS.events))
      this.removeRemains(events);
  }

  /** An SDK of 0.2 can answer or stop any run, but doesn't know its alarm, its newer tags, its parent or its children. */
  private withWaitsInOrder(id: string, earlierStatus: string | undefined): StoredRun | undefined {
    const { threads } = this;
    const [run, head] = [threads.run(id), threads.commit.head(RUN_IDS.run + id)];
    if (!run || !head || !(run.needsLaterWorker || run.alarmMs < Infinity)) return run;
    const { tags } = readLabels(head.labels);
    // That SDK queues a run with its last answer, even if a timer has already woken it.
    const isAnsweredEarly = earlierStatus === 'running' && run.status === 'queued' && !this.merge;
    if (isAnsweredEarly && threads.lease(run.thread)) threads.save(after(run, 'start'));
    else if (Object.entries(run.tags).some(([name, value]) => tags[name] !== value)) threads.save(run);
    else if (run.alarmMs < Infinity && run.alarmMs !== head.notBeforeMs) threads.save(run);
    if (run.isFinished) endFamily(threads, run);
    else if (this.merge) collectChildren(threads, run);
    ringAlarm(threads, id);
    return threads.run(id);
  }

  /** The events and results of an unfinished run never expire. */
  private removeRemains(events: string): void {
    const { commit } = this.threads;
    commit.changeStream({ op: 'delete', id: events });
    commit.wakeReaders(events);
    commit.deleteAll(resultsOf(events.slice(RUN_IDS.events.length)));
  }

  private repairQueue(thread: string, { queue, unfinished, gone }: ThreadChange): void {
    const { threads, merge } = this;
    const listed = new Set(threads.queue(thread).ids);
    const earlier = threads.queueOf(queue).ids.filter((id) => threads.isUnfinished(id, thread));
    // A merge has taken the queue of one side, and must keep the runs of the other. An edit or a deletion removes runs.
    for (const id of merge ? [] : earlier) {
      const run = listed.has(id) || threads.commit.isSpent ? undefined : threads.run(id);
      if (run?.isFinished === false) threads.terminate(run, REMOVED);
    }
    const kept = earlier.filter((id) => threads.isUnfinished(id, thread));
    const current = threads.queue(thread).ids;
    const all = [
      ...new Set(merge ? [...kept, ...current, ...unfinished] : [...current, ...kept, ...unfinished]),
    ];
    threads.setQueue(thread, { ids: all.filter((id) => !gone.has(id)) });
  }

  private changeOf(thread: string): ThreadChange {
    const change = this.changes.get(thread) ?? { unfinished: [], gone: new Set() };
    this.changes.set(thread, change);
    return change;
  }
}
