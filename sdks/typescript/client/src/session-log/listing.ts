// Lists and searches the sessions of a namespace.
import type { Client } from '../client.js';
import type { Namespace } from '../namespace.js';
import type { StoredObject } from '../objects.js';
import type { SearchHit } from '../search.js';
import { checkFormat, CHUNK, HEAD, type HeadBody, OWNER } from './log.js';
import { LATEST, MAX_RESULTS } from './objects.js';
import { type Message, segment, type SessionStatus } from './texts.js';
import { allWaitingThreads, waitingThreads } from './waiting-threads.js';

const HITS_PER_SESSION = 5;
/** A short list can have to read many backfilled heads. */
const PAGE_HEADS = 100;
const SEARCHED_ID = /^(.+\/)(?:log\/([^/]+)\/chunk\/(\d+)|head)$/;
/** The digits of a time or a commit position in a cursor. */
const DIGITS = 16;
const ENTITIES: Readonly<Record<string, string>> = { '&lt;': '<', '&gt;': '>', '&amp;': '&' };

/** The state of a session after its last write. */
export interface SessionSummary {
  /** The id that the adapter received. */
  readonly sessionId: string;
  /** The beginning of the ids of its main log. */
  readonly prefix: string;
  /** `waiting` for an approval or other input, `failed`, or `idle`, also during a run. */
  readonly status: SessionStatus;
  /** The server's time of the last write. */
  readonly updatedAt: Date;
  /** `undefined` if it doesn't expire. */
  readonly expiresAt: Date | undefined;
  /** The number of stored appends. */
  readonly steps: number;
  /** The bytes of its items as JSON. */
  readonly size: number;
  /** The user or scope, from the framework or the application. */
  readonly owner: string | undefined;
  /** The title that the application has set. */
  readonly title: string | undefined;
  /** As the option `cursor` of a list, it selects the sessions after this one. */
  readonly cursor: string;
  /** The last item with a text. */
  readonly lastMessage: Message | undefined;
}

/** A result of {@link searchSessions}. */
export interface SessionMatch {
  /** The session that has one of the words. */
  readonly session: SessionSummary;
  /** The passage with that word. */
  readonly text: string;
}

/** Options of {@link listSessions}. A session must match all conditions. */
export interface ListSessionsOptions {
  /** Its owner. */
  readonly owner?: string;
  /** {@link searchSessions} finds it with these words. */
  readonly words?: string | undefined;
  /** It follows the session with this `cursor`, which is the last one of the previous page. */
  readonly cursor?: string | undefined;
  /** Its status. */
  readonly status?: SessionStatus;
  /** Its last write is later than this time. */
  readonly activeAfter?: Date;
  /** Its last write is earlier than this time. */
  readonly activeBefore?: Date;
  /** The maximum number of sessions. Default 100. */
  readonly limit?: number;
}

/** Lists sessions, the one with the latest write first. */
export async function listSessions(
  client: Client,
  namespace: string,
  options: ListSessionsOptions = {},
): Promise<SessionSummary[]> {
  const { words, cursor, status, activeAfter, activeBefore, limit = 100 } = options;
  if (cursor !== undefined && !/^\d{32}/.test(cursor))
    throw new RangeError('the cursor is invalid; pass that of a listed session');
  checkLimit(limit);
  if (![undefined, 'idle', 'waiting', 'failed'].includes(status))
    throw new RangeError(`unknown status ${status}; use 'idle', 'waiting' or 'failed'`);
  const [after = -Infinity, before = Infinity] = [activeAfter, activeBefore].map(millisecondsOf);
  const isWanted = (one: SessionSummary): boolean =>
    one.updatedAt.getTime() > after &&
    one.updatedAt.getTime() < before &&
    (status ?? one.status) === one.status &&
    (cursor === undefined || one.cursor < cursor);
  const sessions: SessionSummary[] = [];
  const add = (session: SessionSummary): void => {
    let at = sessions.length;
    while (at > 0 && sessions[at - 1]!.cursor < session.cursor) at--;
    if (isWanted(session)) sessions.splice(at, 0, session);
    sessions.splice(limit);
  };
  if (words !== undefined) {
    for (const { session } of await searchSessions(client, namespace, words, {
      ...options,
      limit: MAX_RESULTS,
    }))
      add(session);
    return sessions;
  }
  const objects = client.namespace(namespace);
  const ofOwner = ownerTagOf(options);
  // A head lacks the tag while its run waits. An owner has few sessions to read, and a namespace has few waiting runs.
  const readsAllOfOwner = status === 'waiting' && OWNER in ofOwner;
  const tags = { ...ofOwner, ...(status && !readsAllOfOwner && { status }) };
  const query = { type: HEAD, order: '-commit_seq', tags } as const;
  const pageSize =
    activeBefore || cursor ? MAX_RESULTS : Math.min(Math.max(limit + 1, PAGE_HEADS), MAX_RESULTS);
  for await (const { items } of objects.query(query, { pageSize, ...LATEST }).pages()) {
    (await withStatusOfRuns(objects, items.map(summaryOf))).forEach(add);
    // A backfilled head is newer than its session's last write, so more recent sessions can follow it.
    const last = items.at(-1);
    if (last && Date.parse(last.ts) < (sessions[limit - 1]?.updatedAt.getTime() ?? after)) break;
  }
  if (status === 'waiting' && !readsAllOfOwner) {
    const listed = new Set(sessions.map(({ prefix }) => prefix));
    for (const session of await sessionsOfWaitingRuns(objects)) if (!listed.has(session.prefix)) add(session);
  }
  return sessions;
}

/** The adapters that serve runs store the session of a thread under one of these prefixes. */
const prefixesOf = (thread: string): string[] => [`${segment(thread)}/`, `chat/${segment(thread)}/`];

async function withStatusOfRuns(
  objects: Namespace,
  sessions: readonly SessionSummary[],
): Promise<SessionSummary[]> {
  const mayWait = (one: SessionSummary): boolean =>
    one.status !== 'waiting' && prefixesOf(one.sessionId).includes(one.prefix);
  const waiting = await waitingThreads(
    objects,
    sessions.filter(mayWait).map(({ sessionId }) => sessionId),
  );
  return sessions.map((one) =>
    waiting.has(one.sessionId) && mayWait(one) ? { ...one, status: 'waiting' } : one,
  );
}

async function sessionsOfWaitingRuns(objects: Namespace): Promise<SessionSummary[]> {
  const ids = (await allWaitingThreads(objects)).flatMap(prefixesOf).map((prefix) => `${prefix}head`);
  const heads = ids.length > 0 ? await objects.getMany(ids, LATEST) : [];
  return heads.flatMap((head) =>
    head?.type === HEAD ? { ...summaryOf(head), status: 'waiting' as const } : [],
  );
}

/** Returns up to `limit` sessions (default 10) whose messages best match the words, the best first. */
export async function searchSessions(
  client: Client,
  namespace: string,
  words: string,
  options: Pick<ListSessionsOptions, 'owner' | 'limit'> = {},
): Promise<SessionMatch[]> {
  const { limit = 10 } = options;
  const tags = ownerTagOf(options);
  checkLimit(limit);
  const objects = client.namespace(namespace);
  const query = {
    text: words,
    filter: OWNER in tags ? { tags } : { type: CHUNK },
    fields: ['words'],
    highlight: true,
  };
  for (let wanted = limit; ;) {
    wanted = Math.min(wanted * HITS_PER_SESSION, MAX_RESULTS);
    const hits = await objects.search({ ...query, limit: wanted }, LATEST);
    const passages = hits.flatMap((hit) => {
      const [, prefix, generation, index] = SEARCHED_ID.exec(hit.object.id) ?? [];
      const text = passageOf(hit);
      return prefix && text ? [{ id: `${prefix}head`, generation, index: Number(index), text }] : [];
    });
    const ids = passages.map(({ id }) => id);
    const heads = ids.length > 0 ? await objects.getMany(ids, LATEST) : [];
    const matches = new Map<string, SessionMatch>();
    for (const [at, { id, generation, index, text }] of passages.entries()) {
      const head = heads[at] as StoredObject<HeadBody> | null;
      if (head?.type !== HEAD || (OWNER in tags && head.tags[OWNER] !== tags[OWNER])) continue;
      const isCurrent = !generation || (head.body.generation === generation && index < head.body.length);
      if (isCurrent && !matches.has(id)) matches.set(id, { session: summaryOf(head), text });
    }
    if (matches.size < limit && hits.length >= wanted && wanted < MAX_RESULTS) continue;
    const best = [...matches.values()].slice(0, limit);
    const sessions = await withStatusOfRuns(
      objects,
      best.map(({ session }) => session),
    );
    return best.map(({ text }, at) => ({ session: sessions[at] as SessionSummary, text }));
  }
}

/** Without search settings, the server also matches the JSON of the items. */
function passageOf({ object, highlights = [] }: SearchHit): string | undefined {
  return highlights
    .map((html) => html.replace(/<\/?mark>|^[… ]+|[… ]+$|&(?:lt|gt|amp);/g, (code) => ENTITIES[code] ?? ''))
    .find((passage) => (object.body as { words?: string }).words?.includes(passage));
}

/** An owner that is `undefined` by mistake must not select the sessions of all users. */
function ownerTagOf(options: Pick<ListSessionsOptions, 'owner'>): Record<string, string> {
  if (!('owner' in options)) return {};
  if (typeof options.owner === 'string' && options.owner !== '') return { [OWNER]: segment(options.owner) };
  throw new TypeError(`the owner is ${JSON.stringify(options.owner)}; pass a name, or omit the option`);
}

function checkLimit(limit: number): void {
  if (!Number.isInteger(limit) || limit < 1)
    throw new RangeError(`limit must be an integer of at least 1, but is ${limit}`);
}

function millisecondsOf(time: Date | undefined): number | undefined {
  if (time === undefined || (time instanceof Date && !Number.isNaN(time.getTime()))) return time?.getTime();
  throw new TypeError(`activeAfter and activeBefore must be valid dates, but one is ${String(time)}`);
}

/** Returns the time of the last write to a log, apart from a backfill. */
export function activeAt({ body, tags, ts }: StoredObject): Date {
  return new Date((body as HeadBody).format === 1 ? (tags['active_at'] ?? ts) : ts);
}

function summaryOf(head: StoredObject): SessionSummary {
  checkFormat(head);
  const body = head.body as Required<HeadBody>;
  const prefix = head.id.replace(/head$/, '');
  const order = [activeAt(head).getTime(), head.commit_seq].map((one) => `${one}`.padStart(DIGITS, '0'));
  return {
    sessionId: JSON.parse(body.name) as string,
    prefix,
    status: head.tags['status'] as SessionStatus,
    updatedAt: activeAt(head),
    expiresAt: head.expires_at ? new Date(head.expires_at) : undefined,
    steps: body.length,
    size: body.size,
    owner: body.owner ?? undefined,
    title: body.title,
    cursor: order.join('') + prefix,
    lastMessage: body.message ?? undefined,
  };
}
