// Stores a change of a thread: in one commit if it fits, and otherwise as an upload that its last commit completes.
import { randomUUID } from 'node:crypto';
import type { BatchOperation } from '@agentstate/client';
import { UPLOAD } from './expiry.js';
import { BATCH_BYTES, GroupCommit } from './group-commit.js';
import type { Heads } from './heads.js';
import { type Scope, streamPrefix, valuesPrefix } from './ids.js';
import { StaleWriteOwnerError } from './ownership.js';
import { ignoreChanged } from './responses.js';
import type { News } from './summaries.js';
import { BATCH_OPERATIONS, streamMarkers, type Streams } from './thread-objects.js';

export interface Change {
  readonly scope: Scope;
  /** Applied atomically, with or after all of `first` and `streams`. */
  readonly last: readonly BatchOperation[];
  readonly first: readonly BatchOperation[];
  readonly streams: Streams;
  readonly news: News;
  readonly task?: string;
}

const bytesOf = (value: unknown): number => Buffer.byteLength(JSON.stringify(value));

export class Changes {
  private readonly group: GroupCommit;

  constructor(readonly heads: Heads) {
    this.group = new GroupCommit(heads);
  }

  /** Returns the commit position. Throws a conflict if a check fails, or the upload was deleted. */
  async store(change: Change): Promise<number> {
    const { scope, last, first, streams, news, task } = change;
    const operations = [...first, ...last];
    const bytes = bytesOf(operations);
    const fits = first.length === 0 || (bytes <= BATCH_BYTES && operations.length <= BATCH_OPERATIONS);
    if (fits && streams.size === 0)
      return this.group.commit(scope.thread_id, { operations, bytes, news, task });
    try {
      return await this.upload(change);
    } catch (error) {
      if (!(error instanceof StaleWriteOwnerError)) ignoreChanged(error);
      await this.deleteMissedStreams(change);
      throw error;
    }
  }

  /** All commits need a marker, which any deletion of their objects removes first. */
  private async upload({ scope, last, first, streams, news }: Change): Promise<number> {
    const threadId = scope.thread_id;
    const id = `${valuesPrefix(scope)}!${randomUUID()}`;
    const commit = (operations: BatchOperation[], fields: News = {}): Promise<number> =>
      this.group.commit(threadId, { operations, bytes: bytesOf(operations), news: fields });
    let marker: BatchOperation = { op: 'put', id, type: UPLOAD };
    const commitAll = async (operations: readonly BatchOperation[]): Promise<void> => {
      for (const batch of batchesOf(operations)) {
        await commit([marker, ...batch]);
        marker = { op: 'check', id };
      }
    };
    await commitAll(streamMarkers(threadId, streams));
    await this.heads.objects.upload(streams, this.heads.expiry.objects);
    await commitAll(first);
    return commit([{ op: 'delete', id }, ...last], news);
  }

  /** A deletion of the thread or its namespace misses a stream that is created after its marker was deleted. */
  private async deleteMissedStreams({ scope, streams }: Change): Promise<void> {
    const { objects } = this.heads;
    for (const id of streams.keys()) {
      const [marker] = await objects.get([streamPrefix(scope.thread_id) + id]);
      if (!marker) await objects.dropStream(id);
    }
  }
}

function* batchesOf(operations: readonly BatchOperation[]): Generator<BatchOperation[]> {
  let batch: BatchOperation[] = [];
  let batchBytes = 0;
  for (const operation of operations) {
    const bytes = bytesOf(operation);
    if (batchBytes + bytes > BATCH_BYTES || batch.length === BATCH_OPERATIONS) {
      yield batch;
      [batch, batchBytes] = [[], 0];
    }
    batch.push(operation);
    batchBytes += bytes;
  }
  if (batch.length > 0) yield batch;
}
