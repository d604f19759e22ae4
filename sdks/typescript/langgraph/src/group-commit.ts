// Joins the concurrent writes of a thread into one commit. Each call resolves only when its write is committed.
import type { BatchOperation } from '@agentstate/client';
import type { Heads } from './heads.js';
import { hasCode } from './responses.js';
import type { News } from './summaries.js';
import { BATCH_OPERATIONS } from './thread-objects.js';

/** Leaves room below the server's default request limit of 1 MiB. */
export const BATCH_BYTES: number = 768 * 1024;
const REJECTIONS = ['invalid_request', 'not_found', 'precondition_failed', 'payload_too_large'];

/** Operations that must be committed together. */
export interface Entry {
  readonly operations: readonly BatchOperation[];
  readonly bytes: number;
  readonly news: News;
  /** Set for the writes of a task. Their order is that of their commits, so two of them never share one. */
  readonly task?: string | undefined;
}

interface Waiting extends Entry {
  readonly resolve: (seq: number) => void;
  readonly reject: (error: unknown) => void;
}

export class GroupCommit {
  private readonly queues = new Map<string, Waiting[]>();

  constructor(private readonly heads: Heads) {}

  commit(threadId: string, entry: Entry): Promise<number> {
    return new Promise((resolve, reject) => {
      const queue = this.queues.get(threadId) ?? [];
      queue.push({ ...entry, resolve, reject });
      if (!this.queues.has(threadId)) void this.drain(threadId, queue);
    });
  }

  private async drain(threadId: string, queue: Waiting[]): Promise<void> {
    this.queues.set(threadId, queue);
    while (queue.length > 0) {
      // LangGraph calls `putWrites` for the last task of a step, and `put` in the same turn of the event loop.
      if (queue.every(({ task }) => task)) await new Promise((resolve) => setImmediate(resolve));
      await this.send(threadId, queue.splice(0, groupLength(queue)));
    }
    this.queues.delete(threadId);
  }

  private async send(threadId: string, group: readonly Waiting[]): Promise<void> {
    const operations = group.flatMap((entry) => entry.operations);
    const news = group.map((entry) => entry.news);
    try {
      const seq = await this.heads.commit(threadId, operations, news);
      for (const { resolve } of group) resolve(seq);
    } catch (error) {
      // One rejected entry must not fail the others.
      if (group.length > 1 && hasCode(error, ...REJECTIONS))
        for (const entry of group) await this.send(threadId, [entry]);
      else for (const { reject } of group) reject(error);
    }
  }
}

/** Counts the first entries that can share a commit. */
function groupLength(queue: readonly Entry[]): number {
  const keys = new Set<string | undefined>();
  let bytes = 0;
  for (const [at, entry] of queue.entries()) {
    const own = [...entry.operations.map(({ id }) => id), ...(entry.task ? [entry.task] : [])];
    bytes += entry.bytes;
    const fits = bytes <= BATCH_BYTES && keys.size + own.length <= BATCH_OPERATIONS;
    if (at > 0 && (!fits || own.some((key) => keys.has(key)))) return at;
    for (const key of own) keys.add(key);
  }
  return queue.length;
}
