import { Buffer } from 'node:buffer';
import { createHash, randomUUID } from 'node:crypto';
import type { Client, Erasure, ErasureOptions, RunContext } from '@agentstate/client';
import {
  backfillLogs,
  CallOrder,
  type Change,
  LATEST,
  NamespaceScope,
  refuseOddNumber,
  segment,
  type SessionLog,
  SessionLogs,
} from '@agentstate/client/session-log';
import {
  type AgentInputItem,
  protocol,
  type SessionHistoryTransaction,
  type SessionHistoryTransactionArgs,
  type SessionHistoryTransactionAwareSession,
  UserError,
} from '@openai/agents-core';
import { summaryOf } from './summary.js';

/** Options of {@link AgentStateSession}. */
export interface AgentStateSessionOptions {
  /** Identifies the conversation; any string. Default: a random UUID. */
  readonly sessionId?: string;
  /**
   * The namespace of the sessions. Default `openai-agents`. With a pattern, such as `t/eu/*`, use the result of
   * {@link AgentStateSession.forRun}; a direct call throws.
   */
  readonly namespace?: string;
  /** Lets all tenants of a pool use this one namespace. Default: a pool's run in another namespace fails. */
  readonly shared?: boolean;
  /** The session expires as a whole after this time without a write. Default: never. */
  readonly ttlMinutes?: number;
}

/**
 * Stores one conversation of the OpenAI Agents SDK. Pass it as `session`. Every call is atomic, also if many processes
 * use the same session id. Calls on one instance take effect in the order in which they were made.
 */
export class AgentStateSession implements SessionHistoryTransactionAwareSession {
  private tenants: NamespaceScope<SessionLogs>;
  private readonly sessionId: string;
  private readonly prefix: string;
  private readonly order = new CallOrder();

  constructor(
    private readonly client: Client,
    options: AgentStateSessionOptions = {},
  ) {
    const { namespace = 'openai-agents', ttlMinutes, shared } = options;
    const create = (name: string): SessionLogs =>
      new SessionLogs(client, name, { framework: 'openai-agents', ttlMinutes });
    this.tenants = new NamespaceScope(namespace, create, {
      subject: 'session',
      client,
      shared,
      fenced: (logs, lease) => logs.fencedBy(lease),
    });
    this.sessionId = options.sessionId ?? randomUUID();
    this.prefix = `${segment(this.sessionId)}/`;
  }

  /**
   * Returns this session for a run. With a pattern, the result uses the run's namespace, in any async context. Its writes are
   * refused once that namespace was removed or rewound. Throws `RunFailed` if the run is outside the pattern, or
   * would share a namespace with other tenants.
   */
  forRun(run: RunContext): AgentStateSession {
    const bound = Object.create(this) as AgentStateSession;
    bound.tenants = this.tenants.forRun(run);
    return bound.tenants === this.tenants ? this : bound;
  }

  private get logs(): SessionLogs {
    return this.tenants.current;
  }

  /** Returns the id with which another instance can continue the conversation. */
  getSessionId(): Promise<string> {
    return Promise.resolve(this.sessionId);
  }

  /** Returns all items, or the latest `limit`, oldest first. */
  async getItems(limit: number = Infinity): Promise<AgentInputItem[]> {
    if (limit <= 0) return [];
    return this.transact(async (log) => (await readSuffix(log, Math.ceil(limit))).suffix, limit === Infinity);
  }

  /** Appends items of any size. They stay together, and are stored completely or not at all. */
  async addItems(items: AgentInputItem[]): Promise<void> {
    const change = appending(items);
    if (change.text !== undefined) await this.transact((log) => this.commit(log, change));
  }

  /** Removes and returns the latest item, or `undefined` if there is none. Two callers never get the same item. */
  popItem(): Promise<AgentInputItem | undefined> {
    return this.transact(async (log) => {
      const { suffix, replacedBy } = await readSuffix(log, 1);
      if (suffix.length > 0) await this.commit(log, replacedBy([]));
      return suffix[0];
    });
  }

  /** Deletes all items, and the ids of applied transactions. Ends the runs whose thread is this session. */
  async clearSession(): Promise<void> {
    await this.clear();
  }

  /** Deletes the session, and erases its history and its runs from the files of every node. */
  async erase(options?: ErasureOptions): Promise<Erasure> {
    const runsOf = await this.clear();
    return this.logs.erase(this.prefix, { ...options, runsOf });
  }

  private async clear(): Promise<string | undefined> {
    return this.order.run(this.tenants.namespace(), async () => {
      const runsOf = await this.logs.endRuns(this.sessionId);
      await this.logs.delete(this.prefix);
      return runsOf;
    });
  }

  /** Replaces all items in one commit, so that a crash during a compaction can't leave an empty session. */
  async replaceHistoryWithCompaction(items: AgentInputItem[]): Promise<void> {
    const change = appending(items);
    await this.transact((log) => this.commit(log, { keep: 0, ...change }));
  }

  /**
   * Applies a transaction once, however often its `operationId` is repeated. Throws a `UserError` and changes nothing if
   * the id was used for another transaction, or if the history doesn't end with the expected items.
   */
  async applyHistoryTransaction({ operationId, transaction }: SessionHistoryTransactionArgs): Promise<void> {
    if (typeof operationId !== 'string' || operationId.trim() === '')
      throw new UserError('operationId must be a non-empty string');
    const [expected, replacement] = itemsOf(transaction);
    const body = fingerprint([transaction.type, expected, replacement]);
    await this.transact(async (log) => {
      const id = log.idOf(`operation/${segment(operationId)}`);
      const [applied] = await this.client.getMany(this.tenants.namespace(), [id], LATEST);
      if (applied) {
        if (applied.body === body) return;
        throw new UserError(
          'the operation was already applied with a different transaction; use a new operationId',
        );
      }
      const { suffix, replacedBy } = await readSuffix(log, expected.length);
      if (fingerprint(suffix) !== fingerprint(expected))
        throw new UserError('the history suffix no longer matches expectedSuffix; read the items again');
      await this.commit(log, { operations: [{ op: 'put', id, body }], ...replacedBy(replacement) });
    });
  }

  private async transact<Result>(work: (log: SessionLog) => Promise<Result>, load = false): Promise<Result> {
    return this.order.run(this.tenants.namespace(), () => this.logs.transact(this.prefix, work, { load }));
  }

  private async commit(log: SessionLog, change: Change): Promise<void> {
    const { text, keep = log.length } = change;
    // Without a new chunk, lists describe the last one that remains.
    const [last] = text === undefined && keep > 0 ? await log.read(keep - 1) : [];
    await log.commit({ name: this.sessionId, ...change, ...(last && summaryOf(decode(last))) });
  }
}

/**
 * Adds the sessions of earlier releases to lists and searches, and returns their number. Skips unreadable sessions with a
 * warning. Workers can keep running. After a failure, call it again.
 *
 * Earlier releases stored only a digest of ids that don't match `[A-Za-z0-9_.:@-]{1,120}`: pass those in `sessionIds`.
 */
export function backfillSessions(
  client: Client,
  namespace: string = 'openai-agents',
  { sessionIds = [] }: { readonly sessionIds?: readonly string[] } = {},
): Promise<number> {
  return backfillLogs(client, namespace, {
    framework: 'openai-agents',
    headId: /^([^/]+)\/head$/,
    describe: (text) => summaryOf(decode(text)),
    names: sessionIds,
    warn: (message) => process.emitWarning(message),
  });
}

/** Returns the latest `count` items, and a function that makes the change to replace them. */
async function readSuffix(
  log: SessionLog,
  count: number,
): Promise<{ suffix: AgentInputItem[]; replacedBy: (items: AgentInputItem[]) => Change }> {
  const chunks: AgentInputItem[][] = [];
  let found = 0;
  // No chunk is empty, so `count` chunks are enough.
  for (const text of (await log.read(Math.max(log.length - count, 0))).reverse()) {
    const chunk = decode(text);
    chunks.push(chunk);
    found += chunk.length;
    if (found >= count) break;
  }
  const rest = chunks.reverse().flat();
  const suffix = rest.splice(Math.max(found - count, 0));
  return {
    suffix,
    replacedBy: (items) => ({ keep: log.length - chunks.length, ...appending([...rest, ...items]) }),
  };
}

/** Returns copies of the items that a transaction removes and appends. */
function itemsOf(transaction: SessionHistoryTransaction): [AgentInputItem[], AgentInputItem[]] {
  const copy = (items: AgentInputItem[]): AgentInputItem[] => {
    if (protocol.ModelItem.array().safeParse(items).success) return decode(encode(items));
    throw new UserError('the transaction contains invalid items; pass arrays of AgentInputItem');
  };
  if (transaction.type === 'append_items') return [[], copy(transaction.items)];
  if (transaction.type === 'replace_suffix')
    return [copy(transaction.expectedSuffix), copy(transaction.replacement)];
  throw new UserError('unsupported transaction type; use append_items or replace_suffix');
}

const appending = (items: AgentInputItem[]): Change =>
  items.length === 0 ? {} : { text: encode(items), ...summaryOf(items) };

/** JSON that preserves the `Uint8Array` of images and files. */
export function encode(items: unknown[]): string {
  return JSON.stringify(items, function (this: Record<string, unknown>, key, value: unknown) {
    // `value` is the result of `toJSON`, which a Buffer has.
    const original = this[key];
    if (original instanceof Uint8Array) return { $bytes: Buffer.from(original).toString('base64') };
    return renameByteKeys(refuseOddNumber(key, value), (name) => `$${name}`);
  });
}

export function decode(text: string): AgentInputItem[] {
  const revive = (_: string, value: unknown): unknown =>
    isRecord(value) && typeof value['$bytes'] === 'string'
      ? new Uint8Array(Buffer.from(value['$bytes'], 'base64'))
      : renameByteKeys(value, (name) => name.slice(1));
  return JSON.parse(text, text.includes('$bytes') ? revive : undefined) as AgentInputItem[];
}

/** Escapes or restores the keys of the application that look like the mark of bytes. */
function renameByteKeys(value: unknown, rename: (key: string) => string): unknown {
  const isMark = (key: string): boolean => /^\$+bytes$/.test(key);
  if (!isRecord(value) || !Object.keys(value).some(isMark)) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, member]) => [isMark(key) ? rename(key) : key, member]),
  );
}

/** A digest that doesn't depend on the order of keys. */
function fingerprint(items: unknown[]): string {
  const sorted = (_: string, value: unknown): unknown =>
    isRecord(value) ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) : value;
  const text = JSON.stringify(JSON.parse(encode(items), sorted));
  return createHash('sha256').update(text, 'utf16le').digest('hex');
}

export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
