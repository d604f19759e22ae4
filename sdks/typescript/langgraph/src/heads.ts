// The head of a thread: its summary, which every commit replaces on condition that it is unchanged.
import type { BatchOperation, StoredObject } from '@agentstate/client';
import { deleteThread, DELETION, finishDeletion } from './deletion.js';
import { type Expiry, Renewal, ttlOf } from './expiry.js';
import { checkpointPrefix, headId, renewalId, threadPrefix } from './ids.js';
import { ignoreChanged } from './responses.js';
import { metadataTags, type News, statusOf, updated } from './summaries.js';
import type { ThreadObjects } from './thread-objects.js';

export const FORMAT = 2;
export const THREAD = 'langgraph.thread';
export const CHECKPOINT = 'langgraph.checkpoint';
export const BACKFILLED = { backfilled: 'true' } as const;
/** The types of the serializers for Python. An encrypting one appends the name of its cipher. */
const PYTHON_TYPE = /^(?:msgpack|pickle)/;
const KNOWN_HEADS = 4_096;

export interface HeadBody extends News {
  readonly thread_id?: string;
  readonly owner?: string | null;
  readonly renewed?: number;
}

interface Head {
  /** 0 if the thread has no head. */
  readonly seq: number;
  readonly body: HeadBody;
}

const NO_HEAD: Head = { seq: 0, body: {} };

/** A marker that was written together with its head is recorded as position 0. */
const headOf = (seq: number, body: HeadBody): Head => ({
  seq,
  body: body.renewed === 0 ? { ...body, renewed: seq } : body,
});

export function checkFormat({ id, body }: StoredObject): void {
  const { format } = body as { format: number };
  if (format !== 1 && format !== FORMAT)
    throw new Error(`${id} has format ${format}; upgrade @agentstate/langgraph`);
}

/** Returns the time of an object's last write, apart from backfills. */
export const activeAt = ({ tags, ts }: StoredObject): string => tags['active_at'] ?? ts;

/** Returns the put of a head, on condition that the stored one has this commit position, or that none exists. */
export function headPut(
  threadId: string,
  seq: number | undefined,
  body: HeadBody,
): Extract<BatchOperation, { op: 'put' }> {
  return {
    op: 'put',
    id: headId(threadId),
    type: THREAD,
    tags: { status: statusOf(body), ...metadataTags(body.metadata) },
    body: { ...body, format: FORMAT, thread_id: threadId },
    ...(seq ? { if_match: seq } : { if_none_match: '*' }),
  };
}

export class Heads {
  /** Saves a read before each commit. An outdated entry fails the commit's condition. */
  private readonly known = new Map<string, Head>();

  constructor(
    readonly objects: ThreadObjects,
    readonly expiry: Expiry,
    /** Returns the type that the saver's serializer gives a checkpoint. */
    readonly ownType: () => Promise<string>,
  ) {}

  saw(threadId: string, stored: StoredObject): void {
    checkFormat(stored);
    const head = headOf(stored.commit_seq, stored.body as HeadBody);
    if (ttlOf(stored) === this.expiry.head && (!this.expiry.head || head.body.renewed))
      this.remember(threadId, head);
  }

  /** Whether a checkpoint is from Python, whose values and messages have another form. */
  async isForeign({ body }: StoredObject): Promise<boolean> {
    return PYTHON_TYPE.test((body as { type: string }).type) && !PYTHON_TYPE.test(await this.ownType());
  }

  /** Without a known head, the next commit checks the language of the thread. */
  async sawCheckpoint(threadId: string, checkpoint: StoredObject): Promise<void> {
    if (await this.isForeign(checkpoint)) this.known.delete(threadId);
  }

  async isLive(threadId: string): Promise<boolean> {
    return (await this.objects.get([headId(threadId)]))[0]?.type === THREAD;
  }

  /** Applies operations together with the updated head, and returns their commit position. */
  async commit(
    threadId: string,
    operations: readonly BatchOperation[],
    news: readonly News[],
  ): Promise<number> {
    // Most threads that a saver writes without having read their head are new.
    let head =
      this.known.get(threadId) ?? ((await this.firstObject(threadId)) ? await this.open(threadId) : NO_HEAD);
    for (;;) {
      try {
        return await this.commitOn(head, threadId, operations, news);
      } catch (error) {
        ignoreChanged(error);
        this.known.delete(threadId);
        const current = await this.open(threadId);
        if (current.seq === head.seq) throw error;
        head = current;
      }
    }
  }

  private async commitOn(
    head: Head,
    threadId: string,
    operations: readonly BatchOperation[],
    news: readonly News[],
  ): Promise<number> {
    const { objects, expiry } = this;
    const { renewed = 0 } = head.body;
    const body = {
      ...updated(head.body, news),
      owner: objects.ownership?.name ?? null,
      ...(expiry.head && { renewed }),
    };
    const batch = expiry.appliedTo(operations);
    batch.push({
      ...headPut(threadId, head.seq, body),
      ...(expiry.head && { ttl_seconds: expiry.head }),
    });
    if (expiry.head)
      batch.push(
        renewed ? { op: 'check', id: renewalId(threadId), if_match: renewed } : expiry.marker(threadId),
      );
    const seq = await objects.write(threadId, batch);
    this.remember(threadId, headOf(seq, body));
    return seq;
  }

  private remember(threadId: string, head: Head): void {
    if (this.known.size >= KNOWN_HEADS && !this.known.has(threadId)) this.known.clear();
    this.known.set(threadId, head);
  }

  private async open(threadId: string): Promise<Head> {
    for (;;) {
      const head = await this.prepare(threadId).catch(ignoreChanged);
      if (head) return head;
    }
  }

  /** Returns the head if a commit can follow it. Otherwise takes one step towards that state. */
  private async prepare(threadId: string): Promise<Head | undefined> {
    const { objects, expiry } = this;
    const [stored, marker] = await objects.get([headId(threadId), renewalId(threadId)]);
    if (!stored) return this.prepareWithoutHead(threadId);
    if (stored.type === DELETION) await finishDeletion(objects, threadId, stored.commit_seq);
    else {
      checkFormat(stored);
      await this.checkLanguage(threadId);
      const head = headOf(stored.commit_seq, stored.body as HeadBody);
      const isRenewed = !expiry.head || (marker && marker.commit_seq === head.body.renewed);
      if (ttlOf(stored) === expiry.head && isRenewed) return head;
      await new Renewal(objects, expiry, threadId, stored).advance(marker);
    }
    return undefined;
  }

  private async prepareWithoutHead(threadId: string): Promise<Head | undefined> {
    const first = await this.firstObject(threadId);
    const absent = { if_none_match: '*' } as const;
    if (first && !first.expires_at) await this.checkLanguage(threadId);
    if (first?.expires_at) await deleteThread(this.objects, threadId, absent);
    else if (first && this.expiry.head) {
      // A thread of format 1 needs a head before it can get a time to live.
      const body = { format: FORMAT, thread_id: threadId };
      await this.objects.write(threadId, [
        { op: 'put', id: headId(threadId), type: THREAD, body, ...absent },
      ]);
    } else return NO_HEAD;
    return undefined;
  }

  private async checkLanguage(threadId: string): Promise<void> {
    const prefix = checkpointPrefix({ thread_id: threadId, checkpoint_ns: '' });
    const [latest] = await this.objects.query(
      { prefix, type: CHECKPOINT, order: '-id', fields: ['type'] },
      1,
    );
    if (latest && (await this.isForeign(latest)))
      throw new Error(
        `thread ${JSON.stringify(threadId)} is stored in a format of Python, and would become unreadable there; ` +
          'continue it with the language and serializer that wrote it, or use another thread id',
      );
  }

  private async firstObject(threadId: string): Promise<StoredObject | undefined> {
    return (await this.objects.query({ prefix: threadPrefix(threadId), fields: [] }, 1))[0];
  }
}
