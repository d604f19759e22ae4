// Adds threads of format 1 to lists and searches; see "Backfill" in FORMAT.md.
import type { ApiError, BatchOperation, StoredObject } from '@agentstate/client';
import type { CheckpointBody, Checkpoints, Found } from './checkpoints.js';
import { activeAt, BACKFILLED, CHECKPOINT, type HeadBody, headPut, THREAD } from './heads.js';
import { headId } from './ids.js';
import { hasCode, ignoreChanged, isFromClient, LATEST } from './responses.js';
import { type News, updated } from './summaries.js';

/** The fields that a checkpoint and its writes give the head, and the text of its messages. */
export type Description = readonly [news: readonly News[], text: string];

export class Backfill {
  private check: Promise<void> | undefined;

  constructor(
    private readonly checkpoints: Checkpoints,
    private readonly describe: (found: Found) => Promise<Description>,
  ) {}

  /** Runs the first backfill of a namespace. A refused write must not fail the caller's list or search. */
  ensure(): Promise<void> {
    return (this.check ??= this.runIfDue().catch((error: unknown) => {
      const { status } = error as Partial<ApiError>;
      if (status !== 403) this.check = undefined;
      if (status === undefined) throw error;
      process.emitWarning(
        `lists may omit threads of earlier releases; call backfillThreads: ${String(error)}`,
      );
    }));
  }

  /** Returns the number of heads that it has written. */
  async run(): Promise<number> {
    const { objects } = this.checkpoints;
    const query = { type: CHECKPOINT, where: { '$.format': 1 }, allow_scan: true, fields: ['thread_id'] };
    let added = 0;
    let previous: string | undefined;
    for await (const { body } of objects.namespace.query(query, { pageSize: 1_000, ...LATEST })) {
      const { thread_id } = body as CheckpointBody;
      if (thread_id !== previous && (await this.add(thread_id))) added++;
      previous = thread_id;
    }
    const oldest = await this.oldestIfDue();
    if (oldest) {
      const tags = { active_at: activeAt(oldest), ...(await this.completionTag()) };
      const patch = { op: 'patch', id: oldest.id, if_match: oldest.commit_seq, patch: { tags } } as const;
      await objects.write(oldest.body.thread_id, [patch]).catch(ignoreChanged);
    }
    return added;
  }

  private async runIfDue(): Promise<void> {
    if (await this.oldestIfDue()) await this.run();
  }

  /** Another serializer may read the threads that this one has skipped. */
  private async completionTag(): Promise<Record<string, string>> {
    return { [`backfill.${await this.checkpoints.heads.ownType()}`]: 'done' };
  }

  /** Returns the oldest checkpoint, if an earlier release wrote it and no backfill has completed. */
  private async oldestIfDue(): Promise<StoredObject<CheckpointBody> | undefined> {
    const { objects } = this.checkpoints;
    const query = { type: CHECKPOINT, order: 'commit_seq', fields: ['format', 'thread_id'] } as const;
    const [oldest] = (await objects.query(query, 1)) as StoredObject<CheckpointBody>[];
    if (oldest?.body.format !== 1 || oldest.expires_at) return undefined;
    const [completed] = await objects.query({ tags: await this.completionTag(), fields: [] }, 1);
    return completed ? undefined : oldest;
  }

  private async add(threadId: string): Promise<boolean> {
    for (;;) {
      const operations = await this.operationsFor(threadId).catch((error: unknown) => {
        // A serializer can throw any error. A failed request is no reason to skip the thread.
        if (isFromClient(error) && !hasCode(error, 'not_found')) throw error;
        process.emitWarning(
          `thread ${JSON.stringify(threadId)} is unreadable, so lists omit it: ${String(error)}`,
        );
        return [];
      });
      if (operations.length === 0) return false;
      if (await this.checkpoints.objects.write(threadId, operations).catch(ignoreChanged)) return true;
    }
  }

  private async operationsFor(threadId: string): Promise<BatchOperation[]> {
    const { objects, heads } = this.checkpoints;
    const [head] = (await objects.get([headId(threadId)])) as (StoredObject<HeadBody> | null)[];
    // Any write would restart a time to live.
    if (head && (head.type !== THREAD || head.expires_at)) return [];
    const found = await this.checkpoints.find({ thread_id: threadId, checkpoint_ns: '' });
    if (!found || (await heads.isForeign(found)) || isCurrent(head, found)) return [];
    const [news, text] = await this.describe(found);
    const put = headPut(threadId, head?.commit_seq, updated(head?.body ?? {}, news));
    const active_at = [found, ...found.writes].map(activeAt).reduce((a, b) => (a > b ? a : b));
    // This condition fails after a deletion, which leaves no head to compare.
    const unchanged = { id: found.id, if_match: found.commit_seq };
    return [
      { ...put, tags: { active_at, ...BACKFILLED, ...put.tags } },
      text ? { op: 'patch', patch: { body: { text } }, ...unchanged } : { op: 'check', ...unchanged },
    ];
  }
}

/** An adapter of format 1 continues a thread without updating its head. */
function isCurrent(head: StoredObject<HeadBody> | null | undefined, { body, writes }: Found): boolean {
  if (!head) return false;
  const hasLaterWrites = writes.some((one) => activeAt(one) > activeAt(head));
  return body.format !== 1 || (!hasLaterWrites && (head.body.checkpoint_id ?? '') >= body.checkpoint_id);
}
