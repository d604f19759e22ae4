// Parents and children. A parent lists the names of its unfinished children, and gets the outcome of each as a result.
import { LIMITS, RUN_IDS, RUN_TYPES, type WaitStart } from '#contracts';
import { childKey, idOfChild, lineageBelow } from './lineage';
import { storeOutcome } from './results';
import { jsonOfFields } from './run-fields';
import { ITEM_BYTES, type RunsCommit } from './runs-commit';
import { withOutcome } from './stays';
import { StoredRun, timeText } from './stored-run';
import { woken, wokenSoon } from './waits';

/** The part of `Threads` that is needed here. That class imports this file. */
interface Threads {
  readonly commit: RunsCommit;
  run(id: string): StoredRun | undefined;
  isUnfinished(id: string, thread: string): boolean;
  create(run: StoredRun): StoredRun;
  save(run: StoredRun): StoredRun;
  stop(run: StoredRun): StoredRun;
  setQueue(thread: string, changes: object): void;
}

/** The JSON texts of the fields of a child's outcome. */
type Outcome = ReadonlyMap<string, string>;

const DELETED: Outcome = new Map([
  ['status', '"stopped"'],
  ['error', '"it was deleted"'],
]);

function outcomeOf(run: StoredRun): Outcome {
  return new Map([
    ['status', `"${run.status}"`],
    ['output', run.fields.get('output') ?? 'null'],
    ['error', JSON.stringify(run.text('error'))],
  ]);
}

/** The id and the thread of a child. They are the same in every attempt of its parent, and after a restore. */
export function childId({ commit }: Threads, parent: StoredRun, name: string): string {
  const key = childKey(commit.state.digest, parent.key, name);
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
  const id = childId(threads, parent, name);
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
    key: childKey(digest, parent.key, name),
    parent: parent.id,
    parent_name: name,
    root: rootId,
    depth,
    once_key: childKey(digest, parent.onceKey, name),
    retention_seconds: parent.retentionSeconds,
    trace: parent.name('trace'),
  };
  threads.create(StoredRun.create(id, fields, start));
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
  for (const name of new Set(parent.children)) {
    const id = childId(threads, parent, name);
    if (threads.isUnfinished(id, id)) continue;
    if (hasProgressed && threads.commit.isSpent) return false;
    const child = threads.run(id);
    const key = childKey(threads.commit.state.digest, parent.key, name);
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
  const [parentId, name] = [child.name('parent'), child.name('parent_name')];
  if (parentId === undefined || name === undefined) return false;
  const { thread = '' } = threads.commit.tags(RUN_IDS.run + parentId, RUN_TYPES.run) ?? {};
  const parent = threads.isUnfinished(parentId, thread) ? undefined : threads.run(parentId);
  return parent?.isFinished === true && childId(threads, parent, name) === child.id;
}

/** Reports the last version of an unfinished run that was deleted or erased to its parent. */
export function reportDeletion(threads: Threads, gone: StoredRun): void {
  reportToParent(threads, gone, DELETED);
}

export function stopChild(threads: Threads, parent: StoredRun, name: string | undefined): void {
  const child = name === undefined ? undefined : threads.run(childId(threads, parent, name));
  // Clients can write a chain of any length, which would overflow the stack.
  const depth = child?.count('depth') ?? 0;
  if (child && depth > parent.count('depth') && depth <= LIMITS.runDepth) threads.stop(child);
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
  const valueJson = jsonOfFields([['id', `"${id}"`], ...outcome]);
  threads.commit.state.spend(ITEM_BYTES * parent.children.length);
  storeOutcome(threads.commit, parent, { type: 'child', name }, valueJson);
  const children = parent.children.filter((one) => one !== name);
  const rest = withOutcome(parent.with({ children }));
  threads.save(children.length === 0 ? woken(rest) : wokenSoon(rest, threads.commit.tsMs));
  threads.setQueue(parent.thread, {});
}
