// The rows of threads with runs in the list of conversations.
import type { Namespace } from '#client';
import { segment } from '../../../../../sdks/typescript/client/src/session-log/index.js';
import type { Listing, Summary } from '../decoder';
import { FRAMEWORKS } from '../decoders/frameworks';
import { headSummary, listHeads, pageOf } from '../decoders/heads';
import { escaped, headId, THREAD } from '../decoders/langgraph/thread-objects';
import { at } from '../fields';
import { RUN, runsIn, type StoredRun } from './stored-run';
import { keyOfThread, runsOfThreads, summaryOf } from './threads';

/** A search by id reads this many of the latest runs, because no index has the beginnings of their threads. */
const SEARCHED_RUNS = 1_000;

const rowOf = (latest: StoredRun): Summary =>
  summaryOf({ runs: [latest], queue: undefined, latest, active: undefined }, undefined);

/** Its rows describe single runs. {@link withRuns} turns them into those of threads. */
export const runs: Listing = {
  async list(objects, options) {
    const page = await listHeads(objects, RUN, options);
    return { ...page, items: runsIn(page.items).map(rowOf) };
  },
  async search(objects, words, options) {
    const latest = { type: RUN, order: '-commit_seq', fields: [] } as const;
    const { items } = await pageOf(objects, latest, { ...options, pageSize: SEARCHED_RUNS });
    const threads = items.flatMap(({ tags: { thread } }) => (thread?.startsWith(words) ? thread : []));
    const found = await runsOfThreads(
      objects,
      [...new Set([words, ...threads])].slice(0, options.pageSize),
      1,
    );
    return Array.from(found.values(), (thread) => summaryOf(thread, undefined));
  },
};

/** Finds the LangGraph threads and the sessions that have the names of these threads. */
export async function storedRows(objects: Namespace, threads: readonly string[]): Promise<Summary[]> {
  const prefixOf = (thread: string): string => `thread/${escaped(thread)}/`;
  // The second prefix of a session is that of the AI SDK.
  const idsOf = (thread: string): string[] => [
    headId(prefixOf(thread)),
    ...['', 'chat/'].map((start) => `${start}${segment(thread)}/head`),
  ];
  const ids = threads.flatMap(idsOf);
  const heads = ids.length > 0 ? await objects.getMany(ids) : [];
  return threads.flatMap((id, index): Summary | [] => {
    const [graph, ...sessions] = heads.slice(3 * index, 3 * index + 3);
    if (graph?.type === THREAD && at(graph.body, 'checkpoint_id') !== undefined)
      return { ...headSummary(graph), id, key: prefixOf(id), framework: 'LangGraph' };
    const session = sessions.find((head) => head?.type === 'session.head');
    if (!session) return [];
    const framework = session.tags['framework'] ?? '';
    return {
      ...headSummary(session),
      id,
      key: session.id,
      framework: FRAMEWORKS.get(framework)?.[0] ?? framework,
    };
  });
}

/** Joins the rows of runs and of frameworks. `seen` is the newest position of a thread among the given rows. */
export async function withRuns(
  objects: Namespace,
  rows: readonly Summary[],
): Promise<{ readonly row: Summary; readonly seen: number }[]> {
  const stored = rows.filter(({ id, key }) => key !== keyOfThread(id));
  const others = [...new Set(rows.map(({ id }) => id))].filter((id) => !stored.some((row) => row.id === id));
  const [threads, found] = await Promise.all([
    runsOfThreads(
      objects,
      rows.map(({ id }) => id),
      1,
    ),
    storedRows(objects, others),
  ]);
  const joined = (id: string, row: Summary | undefined) => {
    const thread = threads.get(id);
    if (!thread) return row ? { row, seen: row.seq } : [];
    const seen = Math.max(...rows.filter((one) => one.id === id).map(({ seq }) => seq));
    return { row: summaryOf(thread, row), seen };
  };
  return [
    ...stored.flatMap((row) => joined(row.id, row)),
    ...others.flatMap((id) =>
      joined(
        id,
        found.find((row) => row.id === id),
      ),
    ),
  ];
}
