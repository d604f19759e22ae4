// Parents and children. A parent lists the names of its unfinished children, and gets the outcome of each as a result.
import { LIMITS, RUN_IDS, RUN_TYPES, type WaitStart } from '#contracts';
import { jsonOfFields } from '../json/json-members';
import { childKey, idOfChild, lineageBelow } from './lineage';
import { storeOutcome } from './results';
import { ITEM_BYTES } from './runs-commit';
import { withSetbacks } from './setbacks';
import { withOutcome } from './stays';
import { isRunName, StoredRun, timeText } from './stored-run';
import { createSuccessor, refusalToContinue, type ThreadQueues } from './successors';
import { woken, wokenSoon } from './waits';

/** The part of `Threads` that is needed here. That class imports this file. */
interface Threads extends ThreadQueues {
  isUnfinished(id: string, thread: string): boolean;
  create(run: StoredRun): StoredRun;
  stop(run: StoredRun): StoredRun;
}

/** The JSON texts of the fields of a child's outcome. */
type Outcome = ReadonlyMap<string, string>;

const DELETED: Outcome = new Map([
  ['status', '"stopped"'],
  ['error', '"it was deleted"'],
]);

function failure(error: string): Outcome {
  return new Map([
    ['status', '"failed"'],
    ['error', JSON.stringify(error)],
  ]);
}

function outcomeOf(run: StoredRun): Outcome {
  return new Map([
    ['status', `"${run.status}"`],
    ['output', run.fields.get('output') ?? 'null'],
    ['error', JSON.stringify(run.text('error'))],
  ]);
}

/** The id of a child is its thread, unless it continues another run. */
export function childId(threads: Threads, parent: StoredRun, name: string): string {
  return keptChild(threads, parent, name) ?? childThread(threads, parent, name);
}

function keptChild({ commit }: Threads, { keptChildren }: StoredRun, name: string): string | undefined {
  if (!commit.hasBudget) return undefined;
  commit.state.spend(keptChildren.length);
  return keptChildren.find(({ id }) => id === name)?.run;
}

function roundOf({ commit }: Threads, { childRounds }: StoredRun, name: string): number | undefined {
  commit.state.spend(childRounds.length);
  return childRounds.find(({ id }) => id === name)?.number;
}

function keyOfChild(threads: Threads, parent: StoredRun, name: string): string {
  return childKey(threads.commit.state.digest, parent.key, name, roundOf(threads, parent, name));
}

/** It is the same in every attempt of the parent, and after a restore. */
function childThread(threads: Threads, parent: StoredRun, name: string): string {
  const { commit } = threads;
  const key = keyOfChild(threads, parent, name);
  return commit.hasBudget ? idOfChild(key, parent.value('lineage')) : key;
}

/** The lineage is part of the ids of a run's children, so it can't be added while one that 0.3 has started is unfinished. */
function withLineage({ commit }: Threads, run: StoredRun): StoredRun {
  if (!commit.hasBudget || run.fields.has('lineage') || run.children.length > 0) return run;
  return run.with({ lineage: lineageBelow(commit.state.digest, run) });
}

export function startChild(threads: Threads, run: StoredRun, start: WaitStart & { type: 'child' }): void {
  const parent = withLineage(threads, run);
  const { digest } = threads.commit.state;
  const { name } = start;
  const { children } = parent;
  if (children.includes(name)) return;
  if (keptChild(threads, parent, name) !== undefined) {
    const called = [...parent.calledChildren, name];
    threads.save(parent.with({ children: [...children, name], called_children: called, early_wakes: 0 }));
    return continueChildren(threads, parent.id);
  }
  const id = childThread(threads, parent, name);
  const rootId = parent.name('root') ?? parent.id;
  const depth = parent.count('depth') + 1;
  const error = refusalOf(threads, id, depth, threads.run(rootId));
  if (error !== undefined) {
    storeOutcome(threads.commit, parent, start, JSON.stringify({ id: null, status: 'failed', error }));
    return void threads.save(parent.with({ later_worker: true }));
  }
  threads.save(parent.with({ children: [...children, name], early_wakes: 0, later_worker: true }));
  const root = threads.run(rootId);
  if (root) threads.save(root.with({ descendants: root.count('descendants') + 1 }));
  const fields = {
    thread: id,
    key: keyOfChild(threads, parent, name),
    parent: parent.id,
    parent_name: name,
    round: roundOf(threads, parent, name),
    has_marks: parent.hasErrorRules ? false : undefined,
    root: rootId,
    depth,
    once_key: childKey(digest, parent.onceKey, name),
    retention_seconds: parent.retentionSeconds,
    trace: parent.name('trace'),
    root_trigger: parent.triggerId,
    in_hook: parent.isOfHook || undefined,
  };
  threads.create(StoredRun.create(id, fields, start));
}

/**
 * Continues the kept children that a successor has called. They can be large although their starts are small, so the
 * parent's alarm continues those that exceed the budget.
 */
export function continueChildren(threads: Threads, parentId: string, { mustProgress = false } = {}): void {
  for (let isFirst = mustProgress; isFirst || !threads.commit.isSpent; isFirst = false) {
    const parent = threads.run(parentId) as StoredRun;
    const [name, ...rest] = parent.calledChildren;
    if (name === undefined) return;
    continueChild(threads, threads.save(parent.with({ called_children: rest })), name);
  }
}

function continueChild(threads: Threads, parent: StoredRun, name: string): void {
  const { commit } = threads;
  const id = childId(threads, parent, name);
  const found = threads.run(id);
  const child = found?.key === keyOfChild(threads, parent, name) ? found : undefined;
  if (child?.status === 'done') return deliverOutcome(threads, parent, { id, name }, outcomeOf(child));
  const refusal = child
    ? child.isFinished && refusalToContinue(threads, child)
    : 'it has expired, or was deleted';
  if (!child || refusal)
    return deliverOutcome(threads, parent, { id, name }, failure(`it can't continue: ${refusal}`));
  const family = { parent: parent.id, root: parent.name('root') ?? parent.id };
  // A child that the stop has not ended yet continues as the same run, so that its running effects can finish.
  if (!child.isFinished) return void threads.save(child.without('kept').with(family, false));
  const successor = createSuccessor(threads, child, family);
  const kept = parent.keptChildren.map((one) => (one.id === name ? { id: name, run: successor.id } : one));
  commit.state.spend(ITEM_BYTES * kept.length);
  threads.save(parent.with({ kept_children: kept }));
}

/** Returns a run that has failed, with the children that its successor continues. */
export function withKeptChildren(threads: Threads, run: StoredRun): StoredRun {
  const ids = new Map(run.keptChildren.map(({ id, run: child }) => [id, child]));
  for (const name of run.children) if (!ids.has(name)) ids.set(name, childThread(threads, run, name));
  for (const { id, run: child } of run.setbacks) if (isRunName(child)) ids.set(id, child);
  if (ids.size === 0) return run;
  return run.with({ kept_children: Array.from(ids, ([id, child]) => ({ id, run: child })) });
}

/** Whether the failure of its parent, or of a run above that, has stopped a run. */
export function hasFailedParent(threads: Threads, child: StoredRun): boolean {
  return child.value('kept') === true || mayContinue(finishedParent(threads, child));
}

function mayContinue(run: StoredRun | undefined): boolean {
  return run !== undefined && (run.isKept || run.successor !== undefined);
}

function refusalOf(
  { commit }: Threads,
  id: string,
  depth: number,
  root: StoredRun | undefined,
): string | undefined {
  if (depth > LIMITS.runDepth)
    return `children can be nested ${LIMITS.runDepth} levels deep; check whether an agent calls itself`;
  if ((root?.count('descendants') ?? 0) >= LIMITS.runDescendants)
    return `a run can have ${LIMITS.runDescendants} descendants; check whether an agent calls itself, or send separate runs`;
  if (commit.has(RUN_IDS.run + id) || commit.has(RUN_IDS.queue + id))
    return `the id ${id} of the child is already in use`;
  return undefined;
}

/**
 * Passes the end of a run on to its parent and its children. Repeating it changes nothing. Returns the run, which has an
 * alarm if children are left. With `mustProgress`, it stops a child even if the budget is spent.
 */
export function endFamily(threads: Threads, run: StoredRun, { mustProgress = false } = {}): StoredRun {
  const { commit } = threads;
  reportToParent(threads, run, outcomeOf(run));
  const children = [...run.children];
  if (children.length === 0 && run.time('wake_at') === Infinity) return run;
  if (mustProgress || !commit.hasBudget) stopChild(threads, run, children.pop());
  while (children.length > 0 && !commit.isSpent) stopChild(threads, run, children.pop());
  return threads.save(run.with({ children, wake_at: children.length > 0 ? timeText(commit.tsMs) : null }));
}

/**
 * Gives a parent the outcomes that it has missed: a merge, a fork or an import can combine it with children that have
 * finished or don't exist. `ifMissing` decides about a child without an object. Returns `false` if one is left undecided.
 */
export function collectChildren(
  threads: Threads,
  parent: StoredRun,
  ifMissing: (key: string) => 'deleted' | 'unfinished' | 'undecided',
): boolean {
  let hasProgressed = false;
  const called = new Set(parent.calledChildren);
  for (const name of new Set(parent.children)) {
    if (called.has(name)) continue;
    const thread = childThread(threads, parent, name);
    const id = keptChild(threads, parent, name) ?? thread;
    if (threads.isUnfinished(id, thread)) continue;
    if (hasProgressed && threads.commit.isSpent) return false;
    const child = threads.run(id);
    const key = keyOfChild(threads, parent, name);
    const status = child ? (child.isFinished ? 'finished' : 'unfinished') : ifMissing(key);
    if (status === 'unfinished') continue;
    if (status === 'undecided') return false;
    const outcome = child ? outcomeOf(child) : DELETED;
    deliverOutcome(threads, threads.run(parent.id) as StoredRun, { id, name }, outcome);
    hasProgressed = true;
  }
  return true;
}

/** Whether the parent of a run has finished. Its alarm may not have reached this child, or may have rung before an import. */
export function hasFinishedParent(threads: Threads, child: StoredRun): boolean {
  return finishedParent(threads, child) !== undefined;
}

function finishedParent(threads: Threads, child: StoredRun): StoredRun | undefined {
  const [parentId, name] = [child.name('parent'), child.name('parent_name')];
  if (parentId === undefined || name === undefined) return undefined;
  const { thread = '' } = threads.commit.tags(RUN_IDS.run + parentId, RUN_TYPES.run) ?? {};
  const parent = threads.isUnfinished(parentId, thread) ? undefined : threads.run(parentId);
  return parent?.isFinished === true && childId(threads, parent, name) === child.id ? parent : undefined;
}

/** Reports the last version of an unfinished run that was deleted or erased to its parent. */
export function reportDeletion(threads: Threads, gone: StoredRun): void {
  reportToParent(threads, gone, DELETED);
}

export function stopChild(threads: Threads, parent: StoredRun, name: string | undefined): void {
  const child = name === undefined ? undefined : threads.run(childId(threads, parent, name));
  // The successor has taken it over.
  if (threads.commit.hasBudget && parent.successor !== undefined && child?.name('parent') !== parent.id)
    return;
  // Clients can write a chain of any length, which would overflow the stack.
  const depth = child?.count('depth') ?? 0;
  if (!child || depth <= parent.count('depth') || depth > LIMITS.runDepth) return;
  // The parent may be gone by the time that the worker of the child has ended it.
  threads.stop(threads.commit.hasBudget && mayContinue(parent) ? child.with({ kept: true }) : child);
}

function reportToParent(threads: Threads, child: StoredRun, outcome: Outcome): void {
  const [parentId, name] = [child.name('parent'), child.name('parent_name')];
  const parent = parentId === undefined ? undefined : threads.run(parentId);
  if (name === undefined || parent?.isFinished !== false || !parent.children.includes(name)) return;
  if (childId(threads, parent, name) === child.id)
    deliverOutcome(threads, parent, { id: child.id, name }, outcome);
}

function deliverOutcome(
  threads: Threads,
  parent: StoredRun,
  { id, name }: { readonly id: string; readonly name: string },
  outcome: Outcome,
): void {
  const valueJson = jsonOfFields([['id', JSON.stringify(id)], ...outcome]);
  threads.commit.state.spend(ITEM_BYTES * (parent.children.length + parent.setbacks.length));
  storeOutcome(threads.commit, parent, { type: 'child', name }, valueJson);
  const children = parent.children.filter((one) => one !== name);
  const hasFailed = outcome.get('status') === '"failed"';
  const setbacks = hasFailed ? [{ id: name, type: 'child', run: id } as const] : [];
  const rest = withOutcome(withSetbacks(parent.with({ children }), setbacks));
  threads.save(children.length === 0 ? woken(rest) : wokenSoon(rest, threads.commit.tsMs));
  threads.setQueue(parent.thread, {});
}
