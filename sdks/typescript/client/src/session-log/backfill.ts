// Adds the sessions of earlier releases to lists and searches; see "Backfill" in sdks/session-log/FORMAT.md.
import type { Client } from '../client.js';
import { AgentStateError, IntegrityError } from '../errors.js';
import type { Query } from '../objects.js';
import { type Change, CHUNK, HEAD, type SessionLog, throwConflict } from './log.js';
import { SessionLogs } from './logs.js';
import { LATEST, MAX_RESULTS, Objects, unchanged } from './objects.js';
import { type Message, segment, type SessionStatus, wordsOf } from './texts.js';

/** Oldest first, so that readers that ignore the tag `active_at` see these sessions in their original order. */
const UNTYPED: Query = { type: 'object', order: 'commit_seq', fields: [] };

/** Options of {@link backfillLogs}. */
export interface BackfillLogsOptions {
  /** The name of the adapter. */
  readonly framework: string;
  /** Matches the ids of main heads. Its group is the segment of the session's name. */
  readonly headId: RegExp;
  /** Returns the messages and the status of a chunk, given its text and the status before it. */
  readonly describe: (text: string, before: SessionStatus) => Pick<Change, 'messages' | 'status'>;
  /** The names of sessions whose heads lack one, and whose segments are digests. */
  readonly names?: readonly string[];
  /** Reports a skipped session. */
  readonly warn: (message: string) => void;
}

/** Implements `backfillSessions` of an adapter, and returns the number of sessions that it has changed. */
export async function backfillLogs(
  client: Client,
  namespace: string,
  { framework, headId, describe, names = [], warn }: BackfillLogsOptions,
): Promise<number> {
  const logs = new SessionLogs(client, namespace, { framework });
  const objects = new Objects(client, namespace, framework);
  const known = new Map(names.map((name) => [segment(name), name]));
  let added = 0;
  // A listed session can begin with chunks of an earlier release.
  for (const query of [{ type: HEAD, tags: { framework }, fields: [] }, UNTYPED])
    for await (const { id } of objects.namespace.query(query, { pageSize: MAX_RESULTS, ...LATEST })) {
      const part = headId.exec(id)?.[1];
      if (!part) continue;
      const name = part.startsWith('~') ? known.get(part) : part;
      try {
        if (await logs.transact(id.replace(/head$/, ''), (log) => add(objects, log, describe, name))) added++;
      } catch (error) {
        if (error instanceof AgentStateError && !(error instanceof IntegrityError)) throw error;
        warn(`the backfill has skipped ${id}: ${String(error)}`);
      }
    }
  return added;
}

async function add(
  objects: Objects,
  log: SessionLog,
  describe: BackfillLogsOptions['describe'],
  nameInId: string | undefined,
): Promise<boolean> {
  const { head, length } = log;
  // In format 2, a write could restart or remove a time to live.
  if (head?.body.format !== 1 || length === 0) return false;
  const name = head.body.name ? (JSON.parse(head.body.name) as string) : nameInId;
  if (name === undefined) throw new Error('only a digest of its id is stored; pass the id in sessionIds');
  const prefix = log.idOf('chunk/');
  const chunks = (await objects.query({ prefix, fields: [] })).filter(({ type }) => type !== CHUNK);
  const unsearched = new Set(
    chunks.map(({ id }) => Number(id.slice(prefix.length))).filter((at) => at < length),
  );
  if (head.type === HEAD && unsearched.size === 0) return false;
  let status: SessionStatus = 'idle';
  const messages: (readonly Message[])[] = [];
  for (const [at, text] of (await log.read()).entries()) {
    const { messages: own = [], status: after = 'idle' } = describe(text, status);
    status = after;
    messages.push(own);
    if (!unsearched.has(at)) continue;
    const patch = { type: CHUNK, body: { words: wordsOf(own) || null } };
    await objects
      .batch({ op: 'check', ...unchanged(head.id, head) }, { op: 'patch', id: `${prefix}${at}`, patch })
      .catch(throwConflict);
  }
  const tags = { ...head.tags, active_at: head.ts };
  if (head.type !== HEAD)
    await log.commit({ name, messages: messages.flat(), status, fields: head.body, tags });
  return true;
}
