// Repairs runs after a direct write, a merge, an erasure or an expiry. The repair reads the changes of such a commit from
// the history, so the part that exceeds the budget can continue in later commits. Other commands run in between, and a
// repair leaves alone the objects that they have created.
import { ByteReader, decodeUtf8 } from '#codec';
import { type ChangeBatch, RUN_IDS, RUN_TYPES, type Tags } from '#contracts';
import type { TouchedObject } from '../batch/batch-state';
import { findValue } from '../json/json-spans';
import { ChangeRow } from '../rows/change-row';
import { readLabels } from '../rows/head-row';
import { type OwedRepair, storeOwedRepair } from '../rows/repair-rows';
import { changeKey } from '../store/keys';
import type { Steps } from '../store/steps';
import { childId, reportDeletion, stopChild } from './children';
import { markReplaced } from './events';
import { dropFailure, hasLiveSuccessor } from './failures';
import { restoreQueue, restoreRun, restoreStay } from './invariant';
import { type Cause, type CommitContext, RunsCommit } from './runs-commit';
import { isRunName, isUnfinished, resultsOf, StoredRun } from './stored-run';
import { REMOVED_FROM_QUEUE, Threads } from './threads';

/** Repairs the runs that a command has changed. Returns a further commit for each namespace that needs one. */
export function* repairRuns(
  touched: readonly TouchedObject[],
  { ns: merged, provenance, merge }: Cause,
  context: CommitContext,
): Steps<readonly ChangeBatch[]> {
  const byNamespace = new Map<string, Map<number, OwedRepair>>();
  // A merge may change only streams.
  if (merged !== undefined) byNamespace.set(merged, new Map());
  for (const { ns, seq, operation } of touched) {
    const commits = byNamespace.get(ns) ?? new Map<number, OwedRepair>();
    const first = commits.get(seq) ?? { seq, operation, item: 0, isMerge: merge !== undefined };
    byNamespace.set(ns, commits.set(seq, { ...first, lastOperation: operation }));
  }
  for (const change of touched) {
    if (context.state.takePause()) yield;
    fenceWorker(change, merge !== undefined, context);
  }
  context.state.budget.renew();
  const changes: ChangeBatch[] = [];
  for (const [ns, commits] of byNamespace) {
    const threads = new Threads(new RunsCommit(context, ns, provenance));
    for (const owed of commits.values()) yield* continueRepair(threads, owed);
    for (const { op, id } of merge?.streams?.operations ?? [])
      if (op === 'delete' && id.startsWith(RUN_IDS.events)) markReplaced(threads.commit, id, 0);
    changes.push(...(yield* threads.commit.finish()));
  }
  return changes;
}

/** Fences the worker of a run that is gone, merged or no longer idle. That never waits: it costs no more than the change. */
function fenceWorker({ ns, id, previous }: TouchedObject, isMerge: boolean, context: CommitContext): void {
  const { thread, status, idle_token: idleToken } = tagsOfRun(previous);
  const text = decodeUtf8(id);
  const wasIdle = status !== 'running' && idleToken !== undefined;
  if ((status !== 'running' && !wasIdle) || !isRunName(thread) || !text.startsWith(RUN_IDS.run)) return;
  const threads = new Threads(new RunsCommit(context, ns, undefined));
  if (wasIdle && threads.lease(thread)?.token !== Number(idleToken)) return;
  const run = isMerge ? undefined : threads.run(text.slice(RUN_IDS.run.length));
  if (run?.thread !== thread || (wasIdle && !threads.isStaying(run))) threads.release(thread);
}

/** Repairs as much as the budget allows, and stores the rest for an expire command. */
export function* continueRepair(threads: Threads, owed: OwedRepair): Steps<void> {
  const { state, ns, tsMs } = threads.commit;
  for (let { operation } = owed; operation <= owed.lastOperation; operation++) {
    if (state.takePause()) yield;
    const rest = { ...owed, operation, item: operation === owed.operation ? owed.item : 0 };
    const item = state.budget.isSpent ? rest.item : new ChangeRepair(threads, rest).run();
    // A later time puts the rest behind the timers and repairs of other namespaces.
    if (item !== undefined) return storeOwedRepair(state.rows, ns, { ...rest, item }, tsMs + 1);
  }
}

/** The item at which a repair continues; `undefined` if it is complete. */
type NextItem = number | undefined;

/** The repair after one change. Repeating a part of it changes nothing. */
class ChangeRepair {
  private readonly commit: RunsCommit;

  constructor(
    private readonly threads: Threads,
    private readonly owed: OwedRepair,
  ) {
    this.commit = threads.commit;
  }

  run(): NextItem {
    // Checks have no change, and an erasure removes changes from snapshots.
    const change = this.changeAt(this.owed.seq, this.owed.operation);
    if (!change) return undefined;
    const id = decodeUtf8(change.id);
    if (id.startsWith(RUN_IDS.run)) return this.afterRunChange(id.slice(RUN_IDS.run.length), change);
    if (id.startsWith(RUN_IDS.queue)) return this.afterQueueChange(id.slice(RUN_IDS.queue.length), change);
    return undefined;
  }

  private afterRunChange(id: string, change: ChangeRow): NextItem {
    const { threads, commit, owed } = this;
    const previous = this.endedBy(change);
    const { thread, status, events, stopping, kept } = tagsOfRun(previous);
    const head = commit.head(RUN_IDS.run + id);
    const wasRunning = status === 'running' && head?.commitSeq === owed.seq && !owed.isMerge;
    restoreStay(threads, id, { wasRunning, wasStopping: wasRunning && stopping !== undefined });
    restoreRun(threads, id, { wasRunning });
    this.afterStart(change);
    if (!previous || !isRunName(thread)) return undefined;
    const run = threads.run(id);
    const isDeleted = !head || (head.createdSeq > owed.seq && run?.events !== events);
    if (!isUnfinished(status)) {
      // An import has replaced a finished run with an earlier state of it.
      const isReopened = change.isPut && isUnfinished(tagsOfRun(change)['status']) && !owed.isMerge;
      if (isReopened && run?.isFinished === false) markReplaced(commit, run.events, 0);
      if (kept !== undefined && run?.events !== events) return this.afterLoss(previous, true);
      return isDeleted && this.hadAlarm(previous) ? this.afterLoss(previous, isDeleted) : undefined;
    }
    const hasLeft = run?.thread !== thread;
    if (hasLeft && this.existed(RUN_IDS.queue + thread)) threads.dequeue(thread, id);
    return hasLeft || isDeleted ? this.afterLoss(previous, isDeleted) : undefined;
  }

  /** A worker of 0.2 starts a run by a direct write. */
  private afterStart(change: ChangeRow): void {
    const { thread, status } = change.isPut ? tagsOfRun(change) : {};
    if (status === 'running' && isRunName(thread) && this.existed(RUN_IDS.failure + thread))
      dropFailure(this.commit, thread);
  }

  /** Reports a run that is gone to its parent, stops its children, and removes its events and results. */
  private afterLoss(previous: ChangeRow, isDeleted: boolean): NextItem {
    const { threads, commit } = this;
    const { parent, children, status, events = '', thread = '', kept } = tagsOfRun(previous);
    const { rules } = commit;
    const gone =
      (parent ?? children) === undefined ? undefined : StoredRun.parse(commit.read(previous), { rules });
    if (gone) {
      if (!gone.isFinished && this.existed(RUN_IDS.run + (parent ?? ''))) reportDeletion(threads, gone);
      const item = this.forEach(gone.children, (name) => {
        if (this.existed(RUN_IDS.run + childId(threads, gone, name))) stopChild(threads, gone, name);
      });
      if (item !== undefined) return item;
    }
    if (!isDeleted || !events.startsWith(RUN_IDS.events)) return undefined;
    if (hasLiveSuccessor(commit.state.rows, commit.ns, events)) return undefined;
    const key = events.slice(RUN_IDS.events.length);
    if (kept !== undefined && this.existed(RUN_IDS.failure + thread)) dropFailure(commit, thread, key);
    // Open events never expire, and neither do results. A fork can have those of a successor without that run.
    const isOpen = kept === undefined ? isUnfinished(status) : commit.stream(events)?.isClosed === false;
    if (isOpen) this.removeEvents(events);
    return commit.deleteAll(resultsOf(key), this.owed.seq) ? undefined : (gone?.children.length ?? 0);
  }

  private removeEvents(id: string): void {
    const { commit } = this;
    const stream = commit.stream(id);
    // A run of an SDK of 0.2 has readers before it has a stream. But a later commit must not change an emptied namespace.
    if (!stream && this.owed.isStored) return;
    // The key of a stream begins with the position of its creation.
    if (stream && new ByteReader(stream.key).u64() > this.owed.seq) return;
    commit.changeStream({ op: 'delete', id });
    commit.wakeReaders(id);
  }

  private afterQueueChange(thread: string, change: ChangeRow): NextItem {
    const earlier = this.threads.queuedIn(this.endedBy(change));
    const item = this.owed.isMerge ? this.keepRuns(thread, earlier) : this.endRemovedRuns(thread, earlier);
    restoreQueue(this.threads, thread);
    return item;
  }

  /** A merge has taken the queue of the fork. The runs of the origin go before those. */
  private keepRuns(thread: string, earlier: readonly string[]): NextItem {
    const { threads } = this;
    const kept: string[] = [];
    const item = this.forEach([...earlier].reverse(), (id) => {
      if (threads.isUnfinished(id, thread)) kept.push(id);
    });
    threads.setQueue(thread, { ids: [...new Set([...kept.reverse(), ...threads.queue(thread).ids])] });
    return item;
  }

  private endRemovedRuns(thread: string, earlier: readonly string[]): NextItem {
    const { threads } = this;
    const listed = new Set(threads.queue(thread).ids);
    return this.forEach(earlier, (id) => {
      if (listed.has(id) || !threads.isUnfinished(id, thread) || !this.existed(RUN_IDS.run + id)) return;
      const run = threads.run(id);
      if (run?.isFinished === false) threads.terminate(run, REMOVED_FROM_QUEUE);
    });
  }

  /** Continues a list of an ended version, which is the same in every commit. Takes at least one item. */
  private forEach(items: readonly string[], repair: (item: string) => void): NextItem {
    const first = this.owed.item;
    for (let at = first; at < items.length; at++) {
      if (at > first && this.commit.isSpent) return at;
      repair(items[at] as string);
    }
    return undefined;
  }

  /** Whether an object is as old as the change. A newer one can belong to an import that is bringing its run back. */
  private existed(id: string): boolean {
    return (this.commit.head(id)?.createdSeq ?? Infinity) <= this.owed.seq;
  }

  /** A finished run has an alarm while children or results are left. */
  private hadAlarm(version: ChangeRow): boolean {
    return findValue(this.commit.read(version), 0, ['not_before']) !== undefined;
  }

  private endedBy({ endedSeq, endedOperation }: ChangeRow): ChangeRow | undefined {
    return endedSeq === 0 ? undefined : this.changeAt(endedSeq, endedOperation);
  }

  private changeAt(seq: number, operation: number): ChangeRow | undefined {
    const row = this.commit.state.rows.get(changeKey(this.commit.ns, seq, operation));
    return row && new ChangeRow(row);
  }
}

/** Returns no tags for any other object. */
function tagsOfRun(version: Pick<ChangeRow, 'labels'> | undefined): Tags {
  const labels = version && readLabels(version.labels);
  return labels?.type === RUN_TYPES.run ? labels.tags : {};
}
