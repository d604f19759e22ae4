// Reads the runs of threads; see sdks/runs/FORMAT.md.
import type { Namespace, StoredObject } from '#client';
import { hrefOf } from '../../shell/route';
import type { Summary } from '../decoder';
import { textAt } from '../fields';
import { inputText } from './content';
import { isName, queueId, RUN, runId, runsIn, type StoredRun } from './stored-run';

export interface ThreadRuns {
  /** Those that changed last and the first of the queue, in the order of sending. */
  readonly runs: readonly StoredRun[];
  readonly queue: StoredObject | undefined;
  /** The run that changed last. */
  readonly latest: StoredRun;
  /** The first unfinished run in the order of the queue. A delayed one is last. */
  readonly active: StoredRun | undefined;
}

const KEY_END = '/runs';

/** The key of a thread's conversation, whether or not a framework has stored one. */
export const keyOfThread = (thread: string): string => thread + KEY_END;
export const threadOfKey = (key: string): string | undefined =>
  key.endsWith(KEY_END) ? key.slice(0, -KEY_END.length) : undefined;

export const hrefOfRun = (
  ns: string,
  { id, thread }: { readonly id: string; readonly thread: string },
): string => hrefOf({ view: 'conversations', ns, id: keyOfThread(thread), run: id });

/** Returns up to `limit` runs of each thread that has any, and its active run. */
export async function runsOfThreads(
  objects: Namespace,
  names: readonly string[],
  limit: number,
): Promise<Map<string, ThreadRuns>> {
  const threads = [...new Set(names)].filter(isName);
  const found = new Map<string, ThreadRuns>();
  if (threads.length === 0) return found;
  const [queues, ...newest] = await Promise.all([
    objects.getMany(threads.map(queueId)),
    ...threads.map((thread) =>
      objects.query({ type: RUN, tags: { thread }, order: '-commit_seq' }, { limit }).all(),
    ),
  ]);
  const ids = queues.map((queue) => textAt(queue?.body, 'runs', 0)).filter(isName);
  const firsts = runsIn(ids.length > 0 ? await objects.getMany(ids.map(runId)) : []);
  for (const [index, thread] of threads.entries()) {
    const all = [...runsIn(newest[index]!), ...firsts.filter(({ body }) => body.thread === thread)];
    const runs = [...new Map(all.map((run) => [run.body.id, run])).values()].sort(
      (a, b) => a.stored.created_seq - b.stored.created_seq,
    );
    const queue = queues[index] ?? undefined;
    const unfinished = runs.filter(({ isFinished }) => !isFinished);
    const active =
      unfinished.find(({ body }) => body.id === textAt(queue?.body, 'runs', 0)) ??
      unfinished.find(({ isDelayed }) => !isDelayed) ??
      unfinished[0];
    if (all[0]) found.set(thread, { runs, queue, latest: all[0], active });
  }
  return found;
}

/** Returns those of the threads that belong to child runs. A child has its id as its thread. */
export async function threadsOfChildren(objects: Namespace, names: readonly string[]): Promise<Set<string>> {
  const ids = [...new Set(names)].filter((name) => /^[0-9a-f]{32}$/.test(name)).map(runId);
  const runs = runsIn(ids.length > 0 ? await objects.getMany(ids) : []);
  return new Set(runs.flatMap(({ parent, body }) => (parent === undefined ? [] : body.thread)));
}

/** Returns the row of a thread with runs. `stored` is the row of its framework. */
export function summaryOf({ latest, active }: ThreadRuns, stored: Summary | undefined): Summary {
  const { thread, status, input, output } = (active ?? latest).body;
  const { commit_seq: seq, ts } = latest.stored;
  if (stored && stored.seq > seq) return { ...stored, status: active ? statusOf(active) : stored.status };
  if (stored)
    return { ...stored, seq, ts, status: status === 'done' ? stored.status : statusOf(active ?? latest) };
  const [role, text] = typeof output === 'string' ? ['assistant', output] : ['user', inputText(input)];
  const message = text ? { role, text } : undefined;
  const row = { key: keyOfThread(thread), id: thread, framework: 'Runs', seq, ts, message };
  return { ...row, status: statusOf(active ?? latest) };
}

const statusOf = ({ state }: StoredRun): Summary['status'] =>
  state === 'done' || state === 'taken' ? 'idle' : state === 'stopping' ? 'running' : state;
