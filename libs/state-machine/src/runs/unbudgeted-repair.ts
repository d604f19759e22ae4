// The repair of runs in a group that lacks the rules of the budget: in logs of 0.3, and during the upgrade from that release.
// Those logs must replay to the same state, so its results must never change. `repair.ts` has the current repair.
import { decodeUtf8 } from '#codec';
import { type ChangeBatch, RUN_IDS, RUN_TYPES } from '#contracts';
import type { TouchedObject } from '../batch/batch-state';
import { type HeadRow, readLabels } from '../rows/head-row';
import { hasRunRules } from '../rows/rules-row';
import type { Steps } from '../store/steps';
import { readVersion } from '../query/matches';
import { Rules } from '../rows/rules-row';
import { ringAlarm } from './alarms';
import { childId, endFamily, reportDeletion, stopChild } from './children';
import { markReplaced } from './events';
import { restoreWaits } from './invariant';
import { type Cause, type CommitContext, RunsCommit } from './runs-commit';
import { isRunName, isUnfinished, resultsOf, StoredRun } from './stored-run';
import { REMOVED_FROM_QUEUE, Threads } from './threads';

/** The changes that a command has made to one thread. */
interface ThreadChange {
  /** The version of the queue before the command, if that has changed. */
  queue?: HeadRow | undefined;
  readonly unfinished: string[];
  readonly gone: Set<string>;
}

/** Returns a further commit for each namespace that needs one. */
export function* repairWithoutBudget(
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
      const { json } = readVersion(threads.commit.state.rows, threads.commit.ns, previous);
      // Nodes of 0.4 read a deleted run by the newest rules that they have.
      const gone = StoredRun.parse(json, { rules: Rules.budget });
      if (gone) {
        reportDeletion(threads, gone);
        for (const name of gone.children) stopChild(threads, gone, name);
      }
    }
    if (!threads.commit.head(RUN_IDS.run + id) && events.startsWith(RUN_IDS.events))
      this.removeRemains(events);
  }

  private withWaitsInOrder(id: string, earlierStatus: string | undefined): StoredRun | undefined {
    const { threads } = this;
    const [run, head] = [threads.run(id), threads.commit.head(RUN_IDS.run + id)];
    if (!run || !head || !(run.needsLaterWorker || run.alarmMs < Infinity)) return run;
    restoreWaits(threads, run, earlierStatus === 'running' && !this.merge);
    if (run.isFinished) endFamily(threads, run);
    else if (this.merge) this.collectChildren(run);
    ringAlarm(threads, id);
    return threads.run(id);
  }

  private collectChildren(parent: StoredRun): void {
    const { threads } = this;
    for (const name of parent.children) {
      const id = childId(threads, parent, name);
      const child = threads.isUnfinished(id, id) ? undefined : threads.run(id);
      if (child?.isFinished) endFamily(threads, child);
    }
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
      if (run?.isFinished === false) threads.terminate(run, REMOVED_FROM_QUEUE);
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
