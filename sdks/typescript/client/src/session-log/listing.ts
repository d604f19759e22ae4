// Lists and searches the sessions of a namespace.
import type { Client } from '../client.js';
import type { StoredObject } from '../objects.js';
import type { SearchHit } from '../search.js';
import { checkFormat, CHUNK, HEAD, type HeadBody } from './log.js';
import { LATEST, MAX_RESULTS } from './objects.js';
import type { Message, SessionStatus } from './texts.js';

const HITS_PER_SESSION = 5;
/** A short list can have to read many backfilled heads. */
const PAGE_HEADS = 100;
const CHUNK_ID = /^(.+\/)log\/([^/]+)\/chunk\/(\d+)$/;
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
  /** The user or scope, if the framework has one. */
  readonly owner: string | undefined;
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
  /** The status after its last write. */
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
  { status, activeAfter, activeBefore, limit = 100 }: ListSessionsOptions = {},
): Promise<SessionSummary[]> {
  checkLimit(limit);
  if (![undefined, 'idle', 'waiting', 'failed'].includes(status))
    throw new RangeError(`unknown status ${status}; use 'idle', 'waiting' or 'failed'`);
  const [after = -Infinity, before = Infinity] = [activeAfter, activeBefore].map(millisecondsOf);
  const query = { type: HEAD, order: '-commit_seq', ...(status && { tags: { status } }) } as const;
  const pageSize = activeBefore ? MAX_RESULTS : Math.min(Math.max(limit, PAGE_HEADS), MAX_RESULTS);
  const sessions: SessionSummary[] = [];
  for await (const head of client.namespace(namespace).query(query, { pageSize, ...LATEST })) {
    const session = summaryOf(head);
    const time = session.updatedAt.getTime();
    // A backfilled head is newer than its session's last write, so more recent sessions can follow it.
    let at = sessions.length;
    while (at > 0 && sessions[at - 1]!.updatedAt < session.updatedAt) at--;
    if (time > after && time < before) sessions.splice(at, 0, session);
    sessions.splice(limit);
    if (Date.parse(head.ts) <= (sessions[limit - 1]?.updatedAt.getTime() ?? after)) break;
  }
  return sessions;
}

/** Returns up to `limit` sessions (default 10) whose messages best match the words, the best first. */
export async function searchSessions(
  client: Client,
  namespace: string,
  words: string,
  { limit = 10 }: Pick<ListSessionsOptions, 'limit'> = {},
): Promise<SessionMatch[]> {
  checkLimit(limit);
  const objects = client.namespace(namespace);
  const query = { text: words, filter: { type: CHUNK }, fields: ['words'], highlight: true };
  for (let wanted = limit; ;) {
    wanted = Math.min(wanted * HITS_PER_SESSION, MAX_RESULTS);
    const hits = await objects.search({ ...query, limit: wanted }, LATEST);
    const passages = hits.flatMap((hit) => {
      const [, prefix, generation, index] = CHUNK_ID.exec(hit.object.id) ?? [];
      const text = passageOf(hit);
      return prefix && text ? [{ id: `${prefix}head`, generation, index: Number(index), text }] : [];
    });
    const ids = passages.map(({ id }) => id);
    const heads = ids.length > 0 ? await objects.getMany(ids, LATEST) : [];
    const matches = new Map<string, SessionMatch>();
    for (const [at, { id, generation, index, text }] of passages.entries()) {
      const head = heads[at] as StoredObject<HeadBody> | null;
      const isCurrent =
        head?.type === HEAD && head.body.generation === generation && index < head.body.length;
      if (isCurrent && !matches.has(id)) matches.set(id, { session: summaryOf(head), text });
    }
    if (matches.size >= limit || hits.length < wanted || wanted === MAX_RESULTS)
      return [...matches.values()].slice(0, limit);
  }
}

/** Without search settings, the server also matches the JSON of the items. */
function passageOf({ object, highlights = [] }: SearchHit): string | undefined {
  return highlights
    .map((html) => html.replace(/<\/?mark>|^[… ]+|[… ]+$|&(?:lt|gt|amp);/g, (code) => ENTITIES[code] ?? ''))
    .find((passage) => (object.body as { words?: string }).words?.includes(passage));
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
  return {
    sessionId: JSON.parse(body.name) as string,
    prefix: head.id.replace(/head$/, ''),
    status: head.tags['status'] as SessionStatus,
    updatedAt: activeAt(head),
    expiresAt: head.expires_at ? new Date(head.expires_at) : undefined,
    steps: body.length,
    size: body.size,
    owner: body.owner ?? undefined,
    lastMessage: body.message ?? undefined,
  };
}
