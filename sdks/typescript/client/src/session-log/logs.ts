// Runs transactions on session logs, and deletes them.
import type { Client } from '../client.js';
import type { Fence } from '../lease/fence.js';
import type { Erasure, ErasureOptions } from '../erasure.js';
import { IntegrityError, NotFoundError, PreconditionFailedError } from '../errors.js';
import type { StoredObject } from '../objects.js';
import { isInProgress } from '../runs/tenancy.js';
import { wait } from '../transport/waiting.js';
import { endRuns } from './end-runs.js';
import { Expiry } from './expiry.js';
import {
  checkFormat,
  Conflict,
  hasExpired,
  HEAD,
  type HeadBody,
  Missing,
  Prepared,
  type SessionLabels,
  SessionLog,
} from './log.js';
import { ignore, LATEST, Objects, unchanged } from './objects.js';

const MAX_BACKOFF_MS = 500;

/** Options of {@link SessionLogs}. */
export interface SessionLogsOptions {
  /** Tags the heads. A server without keys records it as the author, unless the client has an `actor`. */
  readonly framework: string;
  /** A session expires as a whole after this time without a commit. Default: never. */
  readonly ttlMinutes?: number | undefined;
}

/** Options of {@link SessionLogs.transact}. */
export interface TransactOptions {
  /** Reads all chunks in the same request as the head. */
  readonly load?: boolean;
  /**
   * For a session with several logs, the prefix of its main log. `a/main/` and `a/other/` expire together if the calls
   * for both pass `a/main/`.
   */
  readonly main?: string;
}

/** The logs of one framework in a namespace. A log is named by the beginning of its ids, with a final slash. */
export class SessionLogs {
  private objects: Objects;
  private readonly expiry: Expiry;
  private readonly framework: string;

  /** Sends no request. */
  constructor(
    private readonly client: Client,
    namespace: string,
    { framework, ttlMinutes }: SessionLogsOptions,
  ) {
    this.objects = new Objects(client, namespace, framework);
    this.expiry = new Expiry(ttlMinutes);
    this.framework = framework;
  }

  /** Returns a view whose writes need this lease, instead of that of the current run. */
  fencedBy(lease: Fence): SessionLogs {
    const logs = Object.create(this) as SessionLogs;
    logs.objects = this.objects.fencedBy(lease);
    return logs;
  }

  /** Runs `work` on the current snapshot of a log, and again after each failed condition of its commit. */
  async transact<Result>(
    prefix: string,
    work: (log: SessionLog) => Promise<Result>,
    { load = false, main }: TransactOptions = {},
  ): Promise<Result> {
    const log = new SessionLog(this.objects, this.expiry, this.framework, prefix, main);
    await this.settle(main?.replace(/[^/]+\/$/, '') ?? prefix);
    await log.refresh(load);
    for (let conflicts = 0; ;) {
      try {
        const result = await work(log);
        await log.unstage();
        return result;
      } catch (error) {
        if (error instanceof Conflict)
          await wait(Math.random() * Math.min(10 * 2 ** conflicts++, MAX_BACKOFF_MS), undefined);
        else if (!(error instanceof Prepared)) throw error;
        const version = log.head?.commit_seq;
        await log.refresh(load);
        if (error instanceof Missing && version === log.head?.commit_seq)
          throw new IntegrityError(
            `objects with the prefix ${prefix} in ${this.objects.namespace.name} were changed without the adapter; delete the session`,
          );
      }
    }
  }

  /** Ensures that no failed write of this client to ids with a prefix is applied later. `transact` and `delete` call it. */
  settle(prefix: string): Promise<void> {
    return this.objects.unsettled.settle(prefix);
  }

  /** Calls {@link endRuns} for the thread of a session. */
  async endRuns(thread: string): Promise<string | undefined> {
    const { objects } = this;
    const { run } = objects;
    // A store that may no longer write must not end the later runs of its thread.
    if (run) await objects.batch({ op: 'check', id: 'agentstate/absent', if_none_match: '*' });
    return endRuns(this.client, objects.namespace.name, thread, run && isInProgress(run) ? run : undefined);
  }

  /** Deletes a log. */
  async delete(prefix: string): Promise<void> {
    const { objects } = this;
    await this.settle(prefix);
    await objects.batch({ op: 'delete', id: `${prefix}head` }).catch(ignore(NotFoundError));
    const generations = await objects.namespace.prefixes({ prefix: `${prefix}log/`, ...LATEST }).all();
    const [head, marker] = await objects.get<HeadBody>([`${prefix}head`, `${prefix}renewal`]);
    checkFormat(head);
    // A deletion by prefix skips objects that change while it runs, so it is only safe without their head.
    for (const generation of generations)
      if (generation !== head?.body.generation) await objects.deletePrefix(`${prefix}log/${generation}/`);
    if (marker && !head)
      await objects
        .batch({ op: 'delete', ...unchanged(marker.id, marker) })
        .catch(ignore(NotFoundError, PreconditionFailedError));
  }

  /**
   * Erases a deleted session from the files of every node. `prefix` covers all its logs. Throws an `IntegrityError` if an
   * object has that prefix, because it belongs to another writer.
   */
  async erase(prefix: string, options?: ErasureOptions): Promise<Erasure> {
    const { namespace } = this.objects;
    const other = await namespace.query({ prefix, fields: [] }, { pageSize: 1, ...LATEST }).first();
    if (other)
      throw new IntegrityError(
        `the session was deleted, but not erased: that would also erase ${other.id}; stop its writer, or delete it`,
      );
    return namespace.erase({ prefix }, options);
  }

  /** Removes the heads of other logs that have expired with the main log, and that the server still has. */
  async unexpired<Head extends StoredObject<HeadBody>>(
    heads: readonly Head[],
    main: string,
  ): Promise<Head[]> {
    if (!heads.some(({ body }) => body.main)) return [...heads];
    const [mainHead] = await this.objects.get<HeadBody>([`${main}head`]);
    return heads.filter((head) => !hasExpired(head, mainHead));
  }
}

/** Sets the owner or the title of a stored session. `prefix` is that of its summary. This counts as a write to the session. */
export async function labelSession(
  client: Client,
  namespace: string,
  prefix: string,
  labels: SessionLabels,
): Promise<void> {
  const missing = new RangeError(
    `no session has the prefix ${JSON.stringify(prefix)}; pass that of its summary`,
  );
  const [head] = await client.namespace(namespace).getMany([`${prefix}head`], LATEST);
  if (head?.type !== HEAD) throw missing;
  const ttlMinutes = head.ttl_seconds ? head.ttl_seconds / 60 : undefined;
  const logs = new SessionLogs(client, namespace, { framework: head.tags['framework'] ?? '', ttlMinutes });
  // The other logs of the session are renewed with it.
  const options = prefix.endsWith('/main/') && prefix.split('/').length > 3 ? { main: prefix } : {};
  await logs.transact(prefix, (log) => (log.head ? log.label(labels) : Promise.reject(missing)), options);
}
