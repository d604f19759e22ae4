// A node or a tool that asks a question writes nothing to its conversation, and neither does the answer or a stop. So lists
// take that status from the runs; see sdks/runs/FORMAT.md.
import type { Namespace } from '../namespace.js';
import type { StoredObject } from '../objects.js';
import { isName } from '../runs/run.js';
import { LATEST, MAX_RESULTS } from './objects.js';

/** A run with an open question is `running` or `queued` while another of its branches has work. */
const UNFINISHED = ['waiting', 'running', 'queued'];

/** Returns those of the threads whose current run waits for an answer. */
export async function waitingThreads(objects: Namespace, threads: readonly string[]): Promise<Set<string>> {
  const get = async (ids: readonly string[]): Promise<StoredObject[]> =>
    ids.length > 0 ? (await objects.getMany(ids, LATEST)).filter((one) => one !== null) : [];
  const queues = await get(threads.filter(isName).map((thread) => `runs/queue/${thread}`));
  const firstIds = queues.flatMap(({ body }) => (body as { runs?: string[] } | null)?.runs?.[0] ?? []);
  const runs = await get(firstIds.map((id) => `runs/run/${id}`));
  const asking = runs.filter(({ body }) => (body as { questions?: unknown[] } | null)?.questions?.length);
  return new Set(asking.flatMap(({ tags }) => tags['thread'] ?? []));
}

/** Returns all threads of the namespace whose run waits for an answer. */
export async function allWaitingThreads(objects: Namespace): Promise<string[]> {
  const asking = {
    type: 'runs.run',
    where: { '$.questions[0]': { exists: true } },
    allow_scan: true,
    fields: [],
  };
  const pages = { pageSize: MAX_RESULTS, ...LATEST };
  const lists = await Promise.all(
    UNFINISHED.map((status) => objects.query({ ...asking, tags: { status } }, pages).all()),
  );
  const threads = lists.flat().flatMap(({ tags }) => tags['thread'] ?? []);
  return [...new Set(threads)];
}
