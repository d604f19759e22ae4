// Keeps every object of a thread alive for at least as long as its head; see FORMAT.md.
import type { BatchOperation, StoredObject } from '@agentstate/client';
import { renewalId, streamPrefix, threadPrefix } from './ids.js';
import { rankOf } from './ranks.js';
import { hasCode } from './responses.js';
import {
  BATCH_OPERATIONS,
  pack,
  STREAM,
  streamMarkers,
  streamOf,
  type Streams,
  type ThreadObjects,
} from './thread-objects.js';

export const UPLOAD = 'langgraph.upload';
export const WRITES = 'langgraph.writes';
const RENEWAL = 'langgraph.renewal';
const MIN_PERIOD_SECONDS = 2;
const REMOVAL_SECONDS = 3_600;
/** The server accepts 100 years, and objects live longer than their thread. */
const MAX_MINUTES = 50 * 365 * 24 * 60;

export const ttlOf = (object: StoredObject): number | undefined => object.ttl_seconds ?? undefined;

/** The times to live of a saver, in seconds. They are `undefined` if its threads don't expire. */
export class Expiry {
  readonly head: number | undefined;
  readonly objects: number | undefined;
  private readonly period: number;

  constructor(minutes: number | undefined) {
    if (minutes !== undefined && !(typeof minutes === 'number' && minutes > 0 && minutes <= MAX_MINUTES))
      throw new RangeError(`ttlMinutes must be above 0 and at most 50 years, but is ${minutes}`);
    this.head = minutes && Math.max(1, Math.round(minutes * 60));
    this.period = this.head ? Math.max(Math.floor(this.head / 2), MIN_PERIOD_SECONDS) : REMOVAL_SECONDS;
    this.objects = this.head && this.head + this.period;
  }

  /** Returns the put that starts a period. Writes may extend the life of the head until this object expires. */
  marker(threadId: string): BatchOperation {
    const body = { ttl_seconds: this.head ?? null };
    return { op: 'put', id: renewalId(threadId), type: RENEWAL, body, ttl_seconds: this.period };
  }

  appliedTo(operations: readonly BatchOperation[]): BatchOperation[] {
    const ttl_seconds = this.objects;
    return operations.map((one) => (ttl_seconds && one.op === 'put' ? { ...one, ttl_seconds } : one));
  }
}

/** Gives the objects of a thread a new time to live, or removes it. */
export class Renewal {
  constructor(
    private readonly objects: ThreadObjects,
    private readonly expiry: Expiry,
    private readonly threadId: string,
    private readonly head: StoredObject,
  ) {}

  /** Takes the next step. The caller reads the head and the marker again, until the head names the marker. */
  async advance(marker: StoredObject | null | undefined): Promise<void> {
    const { objects, expiry, threadId, head } = this;
    const unchanged = { id: head.id, if_match: head.commit_seq };
    const ttl_seconds = expiry.head ?? null;
    if (!marker || (marker.body as { ttl_seconds: unknown }).ttl_seconds !== ttl_seconds) {
      const condition = marker ? { if_match: marker.commit_seq } : ({ if_none_match: '*' } as const);
      await objects.write(threadId, [
        { op: 'check', ...unchanged },
        { ...expiry.marker(threadId), ...condition },
      ]);
      return;
    }
    const check = { op: 'check', id: marker.id, if_match: marker.commit_seq } as const;
    const shortens = this.outlivesObjects(marker);
    if (!shortens) await this.renewObjects(marker, check);
    const renewed = shortens || !ttl_seconds ? null : marker.commit_seq;
    await objects.write(threadId, [
      ttl_seconds ? check : { ...check, op: 'delete' },
      { op: 'patch', ...unchanged, patch: { ttl_seconds, body: { renewed } } },
    ]);
  }

  /** Whether the life of the head must be shortened first. */
  private outlivesObjects(marker: StoredObject): boolean {
    const [ttl, end] = [this.expiry.objects, this.head.expires_at];
    return ttl !== undefined && (!end || Date.parse(end) - Date.parse(marker.ts) > ttl * 1_000);
  }

  private async renewObjects(marker: StoredObject, check: BatchOperation): Promise<void> {
    const { objects, threadId } = this;
    const ttl = this.expiry.objects;
    // After an interruption, a checkpoint that doesn't expire has no part that does.
    const order = ttl ? 'id' : '-id';
    const all = await objects.query({ prefix: threadPrefix(threadId), fields: ['stream', 'rank'], order });
    const operations: BatchOperation[] = [];
    const replaced: string[] = [];
    for (const one of all) {
      const hasTtl = ttlOf(one) === ttl;
      if ([this.head.id, marker.id].includes(one.id) || (hasTtl && one.commit_seq > marker.commit_seq))
        continue;
      if (one.type === STREAM && !hasTtl) replaced.push(one.id.slice(streamPrefix(threadId).length));
      else operations.push(await this.operationFor(one, check));
    }
    while (operations.length > 0) await this.apply(operations.splice(0, BATCH_OPERATIONS), check);
    const users = new Map(all.map((object) => [streamOf(object), object.id]));
    for (const stream of replaced) {
      const userId = users.get(stream);
      if (userId === undefined) await objects.deleteStream(threadId, stream, marker.id, marker.commit_seq);
      else await this.deleteReplaced(stream, userId);
    }
  }

  /** A rewind can give the stream back to its former user, before or after this read. */
  private async deleteReplaced(stream: string, userId: string): Promise<void> {
    const [user] = await this.objects.get([userId]);
    if (!user || streamOf(user) !== stream)
      await this.objects.deleteStream(this.threadId, stream, userId, user?.commit_seq);
  }

  private async operationFor(one: StoredObject, check: BatchOperation): Promise<BatchOperation> {
    const unchanged = { id: one.id, if_match: one.commit_seq };
    if (one.type === UPLOAD) return { op: 'delete', ...unchanged };
    const content = await this.renewStream(one, check).catch((error: unknown) => {
      if (!hasCode(error, 'not_found')) throw error;
    });
    // The patch changes the commit position, which orders the writes of a task.
    const body = one.type === WRITES ? { rank: rankOf(one), ...content } : content;
    const ttl_seconds = this.expiry.objects ?? null;
    return { op: 'patch', ...unchanged, patch: { ttl_seconds, ...(body && { body }) } };
  }

  /** Returns a patch for the body. The time to live of a stream cannot be changed, so it may need a copy. */
  private async renewStream(one: StoredObject, check: BatchOperation): Promise<object | undefined> {
    const { objects, expiry, threadId } = this;
    const stream = streamOf(one);
    if (!stream) return undefined;
    if (ttlOf(one) === expiry.objects) return objects.renewStream(stream).then(() => undefined);
    const streams: Streams = new Map();
    const content = pack(await objects.unpack({ stream }), streams);
    await objects.write(threadId, [check, ...expiry.appliedTo(streamMarkers(threadId, streams))]);
    await objects.upload(streams, expiry.objects);
    return { stream: null, ...content };
  }

  private async apply(operations: readonly BatchOperation[], check: BatchOperation): Promise<void> {
    try {
      await this.objects.write(this.threadId, [check, ...operations]);
    } catch (error) {
      const half = Math.floor(operations.length / 2);
      if (half === 0 || !hasCode(error, 'payload_too_large')) throw error;
      await this.apply(operations.slice(0, half), check);
      await this.apply(operations.slice(half), check);
    }
  }
}
