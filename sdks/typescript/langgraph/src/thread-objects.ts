// Writes the objects of threads. Their content is compressed; large content goes to a stream.
import { randomUUID } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import { deflateSync, inflateSync } from 'node:zlib';
import type {
  BatchOperation,
  Client,
  Fence,
  Namespace,
  Query,
  ReadOptions,
  StoredObject,
} from '@agentstate/client';
import { UnsettledWrites } from '@agentstate/client/session-log';
import { streamPrefix, threadPrefix } from './ids.js';
import { type Ownership, whileOwned } from './ownership.js';
import { hasCode, ignoreChanged, LATEST } from './responses.js';

/** Leaves room below the server's default request limit of 1 MiB. */
const INLINE_BYTES = 256 * 1024;
const PAGE_OBJECTS = 1_000;
/** The server accepts 128. The rest is for the head and for checks. */
export const BATCH_OPERATIONS = 124;
export const STREAM = 'langgraph.stream';

export type Content = { readonly data: string } | { readonly stream: string };
export type Streams = Map<string, Uint8Array>;

/** Returns the fields of a body for this content. Adds large content to `streams`. */
export function pack(bytes: Uint8Array, streams: Streams): Content {
  const packed = deflateSync(bytes, { level: 1 });
  if (packed.length <= INLINE_BYTES) return { data: packed.toString('base64') };
  const stream = randomUUID();
  streams.set(stream, packed);
  return { stream };
}

/** With these objects, deleting the thread also finds the streams of an interrupted upload. */
export const streamMarkers = (threadId: string, streams: Streams): BatchOperation[] =>
  [...streams.keys()].map((id) => ({ op: 'put', id: streamPrefix(threadId) + id, type: STREAM }));

export const streamOf = ({ body }: StoredObject): string | undefined =>
  (body as { stream?: string } | null)?.stream;

export class ThreadObjects {
  readonly unsettled: UnsettledWrites;
  /** While it is set, reads need no quorum. A write clears it. */
  minSeq: number | undefined;

  constructor(
    readonly client: Client,
    readonly namespace: Namespace,
    readonly ownership?: Ownership,
    /** Without an ownership, the writes to all threads need it. */
    readonly fence?: Fence,
  ) {
    this.unsettled = new UnsettledWrites(client, namespace.name);
  }

  private get freshness(): ReadOptions {
    return this.minSeq === undefined ? LATEST : { consistency: 'stale', minSeq: this.minSeq };
  }

  async get(ids: readonly string[]): Promise<readonly (StoredObject | null | undefined)[]> {
    return ids.length > 0 ? this.namespace.getMany(ids, this.freshness) : [];
  }

  query(query: Query, limit?: number): Promise<StoredObject[]> {
    return this.namespace
      .query(query, { ...(limit && { limit }), pageSize: PAGE_OBJECTS, ...this.freshness })
      .all();
  }

  async unpack(content: Content): Promise<Buffer> {
    if ('data' in content) return inflateSync(Buffer.from(content.data, 'base64'));
    return inflateSync(await buffer(this.namespace.stream<Uint8Array>(content.stream).read({ live: false })));
  }

  /** Applies a batch, and returns its commit position. A plain request, because `batch` cannot name a default author. */
  write(threadId: string, ops: readonly BatchOperation[]): Promise<number> {
    this.minSeq = undefined;
    const send = async (fence?: Fence): Promise<number> => {
      const headers = {
        'x-actor': 'langgraph',
        prefer: 'return=minimal',
        ...(fence && fenceHeaders(fence)),
      };
      const prefix = threadPrefix(threadId);
      await this.unsettled.settle(prefix);
      return (await this.unsettled.send<{ commit_seq: number }>('batch', prefix, { ops }, headers))
        .commit_seq;
    };
    return this.ownership
      ? this.ownership.write(threadId, send)
      : whileOwned(threadId, () => send(this.fence));
  }

  async checkOwnership(threadId: string): Promise<void> {
    await this.write(threadId, [{ op: 'check', id: threadPrefix(threadId), if_none_match: '*' }]);
  }

  async upload(streams: Streams, ttlSeconds: number | undefined): Promise<void> {
    const options = { contentType: 'application/octet-stream', ...(ttlSeconds && { ttlSeconds }) };
    for (const [id, bytes] of streams)
      await (await this.namespace.stream(id).create(options)).appendAll([bytes]);
  }

  /** Appends a byte, which zlib ignores. A read would also restart the time to live, but not durably. */
  async renewStream(id: string): Promise<void> {
    await this.namespace.stream<Uint8Array>(id).append(Uint8Array.of(0));
  }

  /** Deletes only the stream. */
  async dropStream(id: string): Promise<void> {
    await this.namespace.stream(id).delete().catch(ignoreChanged);
  }

  /**
   * Deletes a stream that no object uses, and its marker, if an object has a version. 0 means its absence. A rewind that
   * restores the user of the stream must change that object. A later rewind finds no stream, and skips the thread.
   */
  async deleteStream(threadId: string, id: string, objectId: string, commitSeq = 0): Promise<void> {
    const headers = {
      'stream-if-object': encodeURIComponent(objectId),
      'stream-if-object-seq': String(commitSeq),
      'idempotency-key': randomUUID(),
    };
    const path = `/v1/${encodeURIComponent(this.namespace.name)}/streams/${id}`;
    try {
      await this.client.request('DELETE', path, { headers });
    } catch (error) {
      if (!hasCode(error, 'not_found')) return ignoreChanged(error);
    }
    await this.write(threadId, [{ op: 'delete', id: streamPrefix(threadId) + id }]).catch(ignoreChanged);
  }
}

function fenceHeaders({ key, token }: Fence): Record<string, string> {
  // HTTP removes spaces at the ends of a header, and sends each of its characters as one byte.
  const resource: Record<string, string> = /^ | $/.test(key)
    ? { 'if-resource-encoded': encodeURIComponent(key) }
    : { 'if-resource': Buffer.from(key).toString('latin1') };
  return { ...resource, 'if-fence': String(token) };
}
