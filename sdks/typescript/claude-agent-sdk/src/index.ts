import type { Client, Namespace, StoredObject } from '@agentstate/client';
import {
  foldSessionSummary,
  type SessionKey,
  type SessionStore,
  type SessionStoreEntry,
  type SessionSummaryEntry,
} from '@anthropic-ai/claude-agent-sdk';
import { CallOrder, LATEST, refuseOddNumber, segment, SessionLog } from './session-log.js';

/** Transcripts whose uuids stay in memory. An append to another transcript reads it first. */
const CACHED_TRANSCRIPTS = 1_000;
/** A larger summary isn't stored; the SDK then derives it from the transcript. */
const SUMMARY_CHARACTERS = 32_768;

/** Options of {@link AgentStateSessionStore}. */
export interface AgentStateSessionStoreOptions {
  /** The namespace of the transcripts. Default `claude-agent-sdk`. */
  readonly namespace?: string;
}

/** The fields of a head, both as JSON text. */
interface HeadFields {
  readonly name: string;
  readonly typescript_summary?: string;
}

/** The uuids and the summary of the first `length` chunks of a transcript. */
interface TranscriptIndex {
  readonly generation: string;
  readonly uuids: Set<string>;
  length: number;
  summary?: SessionSummaryEntry;
}

/** Stores the transcripts of the Claude Agent SDK, so that any machine can resume them. Pass it as `sessionStore`. */
export class AgentStateSessionStore implements SessionStore {
  private readonly objects: Namespace;
  private readonly order = new CallOrder();
  /** By prefix, least recently used first. */
  private readonly indexes = new Map<string, TranscriptIndex>();

  constructor(client: Client, options: AgentStateSessionStoreOptions = {}) {
    this.objects = client.namespace(options.namespace ?? 'claude-agent-sdk');
  }

  /** Appends entries of any size atomically, in call order. Drops those whose `uuid` the transcript already contains. */
  async append(key: SessionKey, entries: SessionStoreEntry[]): Promise<void> {
    if (entries.length === 0) return;
    await this.transact(key, async (log) => {
      const index = await this.indexOf(key, log);
      const added = withoutRepeats(entries, index.uuids);
      if (added.length === 0) return;
      const text = JSON.stringify(added, refuseOddNumber);
      const summary = key.subpath
        ? undefined
        : JSON.stringify(foldSessionSummary(index.summary, key, added).data);
      const fields: HeadFields = {
        name: JSON.stringify(key.subpath || key.sessionId),
        ...(summary && summary.length <= SUMMARY_CHARACTERS && { typescript_summary: summary }),
      };
      const parent = key.subpath ? sessionPath(key) : segment(key.projectKey);
      await log.commit({ text, fields, tags: { parent } });
      addChunk(index, key, added);
    });
  }

  /** Returns all entries of a transcript in order, or `null` if it doesn't exist. */
  async load(key: SessionKey): Promise<SessionStoreEntry[] | null> {
    return this.transact(key, async (log) =>
      log.length === 0 ? null : (await log.read(0)).flatMap(entriesOf),
    );
  }

  /** Lists the sessions of a project. `mtime` is the server's time of the last append, in milliseconds since 1970. */
  async listSessions(projectKey: string): Promise<{ sessionId: string; mtime: number }[]> {
    return (await this.heads(segment(projectKey))).map(listed);
  }

  /** Lists the stored summaries of a project's sessions. The SDK derives missing ones, such as those of Python. */
  async listSessionSummaries(projectKey: string): Promise<SessionSummaryEntry[]> {
    return (await this.heads(segment(projectKey))).flatMap((head) => {
      const summary = head.body.typescript_summary;
      return summary ? [{ data: JSON.parse(summary) as SessionSummaryEntry['data'], ...listed(head) }] : [];
    });
  }

  /** Lists the subpaths of a session, such as the transcripts of its subagents. */
  async listSubkeys(key: { projectKey: string; sessionId: string }): Promise<string[]> {
    return (await this.heads(sessionPath(key))).map(nameOf);
  }

  /** Deletes only the subpath that the key names or, if it has no such property, the session with all its subpaths. */
  async delete(key: SessionKey): Promise<void> {
    if ('subpath' in key && !key.subpath)
      throw new TypeError(
        `subpath is ${JSON.stringify(key.subpath)}; to delete the whole session, leave the property out`,
      );
    const prefix = `${sessionPath(key)}/`;
    return this.order.run(sessionPath(key), async () => {
      if (key.subpath) return SessionLog.delete(this.objects, prefixOf(key));
      // The main transcript is last, so that an interrupted deletion leaves the session in the list.
      for (const name of (await this.objects.prefixes({ prefix, ...LATEST }).all()).reverse())
        await SessionLog.delete(this.objects, `${prefix}${name}/`);
    });
  }

  private transact<Result>(key: SessionKey, work: (log: SessionLog) => Promise<Result>): Promise<Result> {
    return this.order.run(sessionPath(key), () => SessionLog.transact(this.objects, prefixOf(key), work));
  }

  private async heads(parent: string): Promise<StoredObject<HeadFields>[]> {
    const heads = this.objects.query({ tags: { parent } }, { pageSize: 1_000, ...LATEST });
    return (await heads.all()) as StoredObject<HeadFields>[];
  }

  /** Returns the index of the whole snapshot. Reads only the chunks that the cached index lacks. */
  private async indexOf(key: SessionKey, log: SessionLog): Promise<TranscriptIndex> {
    const prefix = prefixOf(key);
    const { generation } = log;
    let index = this.indexes.get(prefix);
    if (index?.generation !== generation || index.length > log.length)
      index = { generation, uuids: new Set(), length: 0 };
    for (const text of await log.read(index.length)) addChunk(index, key, entriesOf(text));
    this.indexes.delete(prefix);
    this.indexes.set(prefix, index);
    const [oldest = prefix] = this.indexes.keys();
    if (this.indexes.size > CACHED_TRANSCRIPTS) this.indexes.delete(oldest);
    return index;
  }
}

function addChunk(index: TranscriptIndex, key: SessionKey, entries: SessionStoreEntry[]): void {
  for (const { uuid } of entries) if (uuid) index.uuids.add(uuid);
  if (!key.subpath) index.summary = foldSessionSummary(index.summary, key, entries);
  index.length++;
}

function withoutRepeats(entries: SessionStoreEntry[], stored: ReadonlySet<string>): SessionStoreEntry[] {
  const seen = new Set<string>();
  return entries.filter(({ uuid }) => {
    if (typeof uuid !== 'string' || uuid === '') return true;
    const isNew = !stored.has(uuid) && !seen.has(uuid);
    seen.add(uuid);
    return isNew;
  });
}

const sessionPath = (key: SessionKey): string => `${segment(key.projectKey)}/${segment(key.sessionId)}`;

const prefixOf = (key: SessionKey): string =>
  `${sessionPath(key)}/${key.subpath ? `sub-${segment(key.subpath)}` : 'main'}/`;

const entriesOf = (text: string): SessionStoreEntry[] => JSON.parse(text) as SessionStoreEntry[];

const nameOf = (head: StoredObject<HeadFields>): string => JSON.parse(head.body.name) as string;

function listed(head: StoredObject<HeadFields>): { sessionId: string; mtime: number } {
  return { sessionId: nameOf(head), mtime: Date.parse(head.ts) };
}
