import {
  type Client,
  currentRun,
  type Erasure,
  type ErasureOptions,
  type Namespace,
  type RunContext,
  type StoredObject,
} from '@agentstate/client';
import {
  activeAt,
  backfillLogs,
  CallOrder,
  type HeadBody,
  LATEST,
  NamespaceScope,
  refuseOddNumber,
  segment,
  type SessionLog,
  SessionLogs,
} from '@agentstate/client/session-log';
import {
  foldSessionSummary,
  type SessionKey,
  type SessionStore,
  type SessionStoreEntry,
  type SessionSummaryEntry,
} from '@anthropic-ai/claude-agent-sdk';
import { summaryOf } from './summary.js';

/** Transcripts whose uuids stay in memory. An append to another transcript reads it first. */
const CACHED_TRANSCRIPTS = 1_000;
/** A larger summary isn't stored; the SDK then derives it from the transcript. */
const SUMMARY_CHARACTERS = 32_768;

/** Options of {@link AgentStateSessionStore}. */
export interface AgentStateSessionStoreOptions {
  /**
   * The namespace of the transcripts. Default `claude-agent-sdk`. With a pattern, such as `t/eu/*`, use the result of
   * {@link AgentStateSessionStore.forRun}; a direct call throws.
   */
  readonly namespace?: string;
  /** Lets all tenants of a pool use this one namespace. Default: a pool's run in another namespace fails. */
  readonly shared?: boolean;
  /** A session expires with all its subpaths after this time without an append to any of them. Default: never. */
  readonly ttlMinutes?: number;
}

/** The fields of a head, both as JSON text. */
interface HeadFields extends HeadBody {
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
  private tenants: NamespaceScope<SessionLogs>;
  private readonly order = new CallOrder();
  /** By tenancy, namespace and prefix, least recently used first. After a rewind, a log can regain its length. */
  private readonly indexes = new Map<string, TranscriptIndex>();

  constructor(
    private readonly client: Client,
    options: AgentStateSessionStoreOptions = {},
  ) {
    const { namespace = 'claude-agent-sdk', ttlMinutes, shared } = options;
    const create = (name: string): SessionLogs =>
      new SessionLogs(client, name, { framework: 'claude-agent-sdk', ttlMinutes });
    this.tenants = new NamespaceScope(namespace, create, {
      subject: 'session store',
      client,
      shared,
      fenced: (logs, lease) => logs.fencedBy(lease),
    });
  }

  /**
   * Returns this store for a run. In a pool, the result uses the run's namespace, in any async context. Its writes are
   * refused once that namespace was removed or rewound. Throws `RunFailed` if the run is outside the pattern, or
   * would share a namespace with other tenants.
   */
  forRun(run: RunContext): AgentStateSessionStore {
    const bound = Object.create(this) as AgentStateSessionStore;
    bound.tenants = this.tenants.forRun(run);
    return bound.tenants === this.tenants ? this : bound;
  }

  private get logs(): SessionLogs {
    return this.tenants.current;
  }

  private get objects(): Namespace {
    return this.client.namespace(this.tenants.namespace());
  }

  private get run(): RunContext | undefined {
    return this.tenants.boundRun ?? currentRun();
  }

  /** Tenants can use the same keys. */
  private inNamespace(path: string): string {
    return `${this.tenants.namespace()}\n${path}`;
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
      const fields = summary && summary.length <= SUMMARY_CHARACTERS ? { typescript_summary: summary } : {};
      const name = key.subpath || key.sessionId;
      const parent = key.subpath ? sessionPath(key) : segment(key.projectKey);
      const tags = { parent, ...(!key.subpath && threadTag(log, this.run)) };
      await log.commit({ text, name, fields, tags, ...summaryOf(added, log.status) });
      addChunk(index, key, added);
    });
  }

  /** Returns all entries of a transcript in order, or `null` if it doesn't exist. */
  async load(key: SessionKey): Promise<SessionStoreEntry[] | null> {
    const texts = await this.transact(key, (log) => log.read(), true);
    return texts.length === 0 ? null : texts.flatMap(entriesOf);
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
    return (await this.logs.unexpired(await this.heads(sessionPath(key)), mainPrefix(key))).map(nameOf);
  }

  /** Deletes only the subpath that the key names or, if it has no such property, the session with all its subpaths. */
  async delete(key: SessionKey): Promise<void> {
    await this.remove(key);
  }

  /** Returns the thread whose runs it has ended. */
  private async remove(key: SessionKey): Promise<string | undefined> {
    if ('subpath' in key && !key.subpath)
      throw new TypeError(
        `subpath is ${JSON.stringify(key.subpath)}; to delete the whole session, leave the property out`,
      );
    const prefix = `${sessionPath(key)}/`;
    return this.order.run(this.inNamespace(sessionPath(key)), async () => {
      if (key.subpath) return void (await this.logs.delete(prefixOf(key)));
      const runsOf = await this.logs.endRuns(key.sessionId);
      await this.logs.settle(prefix);
      // The main transcript is last, so that an interrupted deletion leaves the session in the list.
      for (const name of (await this.objects.prefixes({ prefix, ...LATEST }).all()).reverse())
        await this.logs.delete(`${prefix}${name}/`);
      return runsOf;
    });
  }

  /** Like {@link AgentStateSessionStore.delete}, and also erases the history from the files of every node. */
  async erase(key: SessionKey, options?: ErasureOptions): Promise<Erasure> {
    const runsOf = await this.remove(key);
    return this.logs.erase(key.subpath ? prefixOf(key) : `${sessionPath(key)}/`, { ...options, runsOf });
  }

  private transact<Result>(
    key: SessionKey,
    work: (log: SessionLog) => Promise<Result>,
    load = false,
  ): Promise<Result> {
    const options = { load, main: mainPrefix(key) };
    return this.order.run(this.inNamespace(sessionPath(key)), () =>
      this.logs.transact(prefixOf(key), work, options),
    );
  }

  private async heads(parent: string): Promise<StoredObject<HeadFields>[]> {
    const heads = this.objects.query({ tags: { parent } }, { pageSize: 1_000, ...LATEST });
    return (await heads.all()) as StoredObject<HeadFields>[];
  }

  /** Returns the index of the whole snapshot. Reads only the chunks that the cached index lacks. */
  private async indexOf(key: SessionKey, log: SessionLog): Promise<TranscriptIndex> {
    const prefix = `${this.run?.tenancy?.token}\n${this.inNamespace(prefixOf(key))}`;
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

/**
 * Adds the sessions of earlier releases to lists and searches, and returns their number. Skips unreadable sessions with a
 * warning. Workers can keep running. After a failure, call it again.
 */
export function backfillSessions(client: Client, namespace: string = 'claude-agent-sdk'): Promise<number> {
  return backfillLogs(client, namespace, {
    framework: 'claude-agent-sdk',
    headId: /^[^/]+\/([^/]+)\/main\/head$/,
    describe: (text, before) => summaryOf(entriesOf(text), before),
    warn: (message) => process.emitWarning(message),
  });
}

/** Names the thread whose run has created a session. The erasure of an ancestor finds the session by this tag. */
function threadTag(log: SessionLog, run: RunContext | undefined): Record<string, string> {
  const thread = log.length > 0 ? log.head?.tags['run_thread'] : run?.thread;
  return thread === undefined ? {} : { run_thread: thread };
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

const mainPrefix = (key: SessionKey): string => `${sessionPath(key)}/main/`;

const prefixOf = (key: SessionKey): string =>
  key.subpath ? `${sessionPath(key)}/sub-${segment(key.subpath)}/` : mainPrefix(key);

const entriesOf = (text: string): SessionStoreEntry[] => JSON.parse(text) as SessionStoreEntry[];

const nameOf = (head: StoredObject<HeadFields>): string => JSON.parse(head.body.name) as string;

function listed(head: StoredObject<HeadFields>): { sessionId: string; mtime: number } {
  return { sessionId: nameOf(head), mtime: activeAt(head).getTime() };
}
