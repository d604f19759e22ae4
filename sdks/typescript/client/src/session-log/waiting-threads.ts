// A node or a tool that asks a question writes nothing to its conversation, and neither does the answer or a stop. So lists
// take that status from the runs; see sdks/runs/FORMAT.md.
import type { Namespace } from '../namespace.js';
import type { StoredObject } from '../objects.js';
import { isName } from '../runs/run.js';
import { LATEST, MAX_RESULTS } from './objects.js';

/** Returns those of the threads whose current run waits for an answer. */
export async function waitingThreads(objects: Namespace, threads: readonly string[]): Promise<Set<string>> {
  const get = async (ids: readonly string[]): Promise<StoredObject[]> =>
    ids.length > 0 ? (await objects.getMany(ids, LATEST)).filter((one) => one !== null) : [];
  const queues = await get(threads.filter(isName).map((thread) => `runs/queue/${thread}`));
  const firstIds = queues.flatMap(({ body }) => (body as { runs?: string[] } | null)?.runs?.[0] ?? []);
  const runs = await get(firstIds.map((id) => `runs/run/${id}`));
  return new Set(runs.flatMap(({ tags }) => (tags['status'] === 'waiting' ? (tags['thread'] ?? []) : [])));
}

/** Returns all threads of the namespace whose run waits for an answer. */
export async function allWaitingThreads(objects: Namespace): Promise<string[]> {
  const query = { type: 'runs.run', tags: { status: 'waiting' }, fields: [] };
  const runs = await objects.query(query, { pageSize: MAX_RESULTS, ...LATEST }).all();
  return runs.flatMap(({ tags }) => tags['thread'] ?? []);
}
