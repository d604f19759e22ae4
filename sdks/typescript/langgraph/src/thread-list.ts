// Lists and searches the threads of a namespace.
import type { Query, StoredObject } from '@agentstate/client';
import { waitingThreads } from '@agentstate/client/session-log';
import { activeAt, BACKFILLED, checkFormat, CHECKPOINT, type HeadBody, THREAD } from './heads.js';
import { headId } from './ids.js';
import { wellFormed } from './json.js';
import { hasCode, LATEST } from './responses.js';
import {
  type MessagePreview,
  metadataTags,
  statusOf,
  type ThreadMetadata,
  type ThreadStatus,
} from './summaries.js';
import type { ThreadObjects } from './thread-objects.js';

/** The most results that the server returns. One thread can have many hits. */
const MAX_RESULTS = 1_000;
/** A short list can have to skip many heads: backfilled ones and, in the past, those with later writes. */
const PAGE_THREADS = 100;
const HITS_PER_THREAD = 5;
/** The stored statuses of a thread whose node waits in `ask`: it has no result yet, and may have failed before. */
const ASKING: readonly ThreadStatus[] = ['unfinished', 'failed'];

type Scan = AsyncIterable<{ readonly items: readonly StoredObject[] }>;

/** The state of a thread after its last write. */
export interface ThreadSummary {
  readonly threadId: string;
  readonly status: ThreadStatus;
  readonly updatedAt: Date;
  readonly expiresAt: Date | undefined;
  readonly steps: number;
  /** The bytes of its latest state. */
  readonly size: number;
  /** The owner of the lease that fenced the last write. */
  readonly owner: string | undefined;
  readonly lastMessage: MessagePreview | undefined;
  /** The strings, numbers and booleans in the metadata of its runs. */
  readonly metadata: ThreadMetadata;
}

/** A thread, and a passage of its messages that has one of the words. */
export interface ThreadMatch {
  readonly thread: ThreadSummary;
  readonly text: string;
}

/** Options of `listThreads`. A thread must match all conditions. */
export interface ListThreadsOptions {
  readonly status?: ThreadStatus;
  readonly metadata?: ThreadMetadata;
  readonly activeAfter?: Date;
  readonly activeBefore?: Date;
  /** Default 100. */
  readonly limit?: number;
}

export function checkCount(name: string, count: number): void {
  if (!Number.isInteger(count) || count < 1)
    throw new RangeError(`${name} must be an integer of at least 1, but is ${count}`);
}

export async function listThreads(
  objects: ThreadObjects,
  options: ListThreadsOptions,
): Promise<ThreadSummary[]> {
  const { activeAfter, activeBefore, limit = 100 } = options;
  checkCount('limit', limit);
  for (const time of [activeAfter, activeBefore])
    if (time !== undefined && !(time instanceof Date && Number.isFinite(time.getTime())))
      throw new TypeError(`activeAfter and activeBefore must be valid dates, but one is ${String(time)}`);
  const query = queryFor(options);
  const pageSize = Math.min(Math.max(limit, PAGE_THREADS), MAX_RESULTS);
  // A query of the past starts at that time, but has no indexes for the other conditions.
  if (activeBefore && !options.status && !query.where) {
    try {
      const past = unchangedSince(objects, query, { at: activeBefore, pageSize });
      const backfilled = objects.namespace.query(
        { ...query, tags: BACKFILLED },
        { pageSize: MAX_RESULTS, ...LATEST },
      );
      return await firstThreads(objects, [past, backfilled.pages()], options, limit);
    } catch (error) {
      if (!hasCode(error, 'compacted')) throw error;
    }
  }
  const asking = options.status === 'waiting' ? ASKING.map((status) => queryFor({ ...options, status })) : [];
  const page = { pageSize: activeBefore ? MAX_RESULTS : pageSize, ...LATEST };
  const scans = [query, ...asking].map((one) => objects.namespace.query(one, page).pages());
  return firstThreads(objects, scans, options, limit);
}

async function* unchangedSince(
  objects: ThreadObjects,
  query: Query,
  page: { readonly at: Date; readonly pageSize: number },
): Scan {
  for await (const { items } of objects.namespace
    .query({ ...query, fields: [] }, { ...page, ...LATEST })
    .pages()) {
    const heads = await objects.get(items.map(({ id }) => id));
    yield {
      items: heads.flatMap((head, at) =>
        head && head.commit_seq === items[at]?.commit_seq && !head.tags['backfilled'] ? head : [],
      ),
    };
  }
}

/** A backfilled head is newer than its thread's last write, so more recent threads can follow it in a scan. */
async function firstThreads(
  objects: ThreadObjects,
  scans: readonly Scan[],
  { status, activeAfter, activeBefore }: ListThreadsOptions,
  limit: number,
): Promise<ThreadSummary[]> {
  const [after, before] = [activeAfter?.getTime() ?? -Infinity, activeBefore?.getTime() ?? Infinity];
  const threads: ThreadSummary[] = [];
  // A thread whose status changes can be in two scans.
  const listed = new Set<string>();
  for (const scan of scans)
    for await (const { items } of scan) {
      const summaries = items.map(summaryOf).filter((_, at) => (items[at]?.body as HeadBody).checkpoint_id);
      for (const thread of await withStatusOfRuns(objects, summaries)) {
        const time = thread.updatedAt.getTime();
        const isWanted = time > after && time < before && (status ?? thread.status) === thread.status;
        if (!isWanted || listed.has(thread.threadId)) continue;
        listed.add(thread.threadId);
        threads.splice(threads.findLastIndex((one) => one.updatedAt.getTime() >= time) + 1, 0, thread);
        threads.splice(limit);
      }
      const last = items.at(-1);
      if (last && Date.parse(last.ts) <= (threads[limit - 1]?.updatedAt.getTime() ?? after)) break;
    }
  return threads;
}

async function withStatusOfRuns(
  { namespace }: ThreadObjects,
  threads: readonly ThreadSummary[],
): Promise<ThreadSummary[]> {
  const ids = threads.flatMap(({ threadId, status }) => (ASKING.includes(status) ? threadId : []));
  const waiting = await waitingThreads(namespace, ids);
  return threads.map((thread) => (waiting.has(thread.threadId) ? { ...thread, status: 'waiting' } : thread));
}

function queryFor({ status, metadata = {} }: ListThreadsOptions): Query {
  if (![undefined, 'idle', 'unfinished', 'waiting', 'failed'].includes(status))
    throw new RangeError(`unknown status ${status}; use 'idle', 'unfinished', 'waiting' or 'failed'`);
  const where = Object.entries(metadata).map(([name, value]) => {
    if (!['string', 'number', 'boolean'].includes(typeof value))
      throw new TypeError(`metadata.${name} must be a string, number or boolean, but is ${String(value)}`);
    return [`$.metadata[${JSON.stringify(name)}]`, value] as const;
  });
  return {
    type: THREAD,
    order: '-commit_seq',
    tags: { ...metadataTags(metadata), ...(status && { status }) },
    ...(where.length > 0 && { where: Object.fromEntries(where), allow_scan: true }),
  };
}

/** Earlier checkpoints also have edited and removed messages, and other branches, so each hit is verified. */
export async function searchThreads(
  objects: ThreadObjects,
  words: string,
  limit: number,
  currentTexts: (threadId: string) => Promise<readonly string[] | undefined>,
): Promise<ThreadMatch[]> {
  checkCount('limit', limit);
  const known = new Map<string, readonly string[] | undefined>();
  for (let wanted = limit; ;) {
    wanted = Math.min(wanted * HITS_PER_THREAD, MAX_RESULTS);
    const [passages, hits] = await passagesOf(objects, words, wanted);
    const heads = await objects.get([...passages.keys()].map(headId));
    const matches: ThreadMatch[] = [];
    for (const [at, [id, own]] of [...passages].entries()) {
      const head = heads[at];
      if (head?.type !== THREAD || matches.length === limit) continue;
      if (!known.has(id) && !(head.body as HeadBody).opaque) known.set(id, await currentTexts(id));
      const text = firstIn(known.get(id), own);
      if (text) matches.push({ thread: summaryOf(head), text });
    }
    if (matches.length < limit && hits >= wanted && wanted < MAX_RESULTS) continue;
    const threads = await withStatusOfRuns(
      objects,
      matches.map(({ thread }) => thread),
    );
    return matches.map(({ text }, at) => ({ thread: threads[at] as ThreadSummary, text }));
  }
}

/** Without the texts of a thread, any passage counts. */
function firstIn(texts: readonly string[] | undefined, passages: readonly string[]): string | undefined {
  const current = texts && wellFormed(texts.join('\n'));
  return passages.find((passage) => current?.includes(passage) ?? true);
}

/** Returns the passages of each thread, the best first, and the number of hits. */
async function passagesOf(
  { namespace }: ThreadObjects,
  words: string,
  limit: number,
): Promise<[Map<string, string[]>, number]> {
  const query = { text: words, filter: { type: CHECKPOINT }, fields: ['thread_id', 'text'], highlight: true };
  const hits = await namespace.search({ ...query, limit }, LATEST);
  const passages = new Map<string, string[]>();
  for (const { object, highlights = [] } of hits) {
    const { thread_id, text } = object.body as { thread_id: string; text?: string };
    // A fragment can span several messages, of which only some remain.
    const parts = highlights
      .flatMap((one) => [one, ...one.split('\n')])
      .filter((one) => one.includes('<mark>'));
    // Without search settings, the server also matches names and encoded data.
    const own = parts.map(plainText).filter((one) => text?.includes(one));
    if (own.length > 0) passages.set(thread_id, [...(passages.get(thread_id) ?? []), ...own]);
  }
  return [passages, hits.length];
}

const plainText = (fragment: string): string =>
  fragment
    .replace(/<\/?mark>|^[… ]+|[… ]+$/g, '')
    .replaceAll('&lt;', '<')
    .replaceAll('&gt;', '>')
    .replaceAll('&amp;', '&');

function summaryOf(head: StoredObject): ThreadSummary {
  checkFormat(head);
  const body = head.body as HeadBody & { thread_id: string };
  return {
    threadId: body.thread_id,
    status: statusOf(body),
    updatedAt: new Date(activeAt(head)),
    expiresAt: head.expires_at ? new Date(head.expires_at) : undefined,
    steps: body.steps ?? 0,
    size: body.size ?? 0,
    owner: body.owner ?? undefined,
    lastMessage: body.message ?? undefined,
    metadata: body.metadata ?? {},
  };
}
