import { PayloadTooLargeError } from '../errors.js';
import { randomId } from '../ids.js';
import { joinedBytes } from '../transport/response-body.js';
import { endsInsideCharacter, utf8Of } from '../unicode.js';
import type { AppendWindow } from './append-window.js';

/** The size of a request, within the default limit of the server. */
const MAX_REQUEST_BYTES = 1024 * 1024;
/** The size of the parts into which large data is divided. Requests combine them. */
const PART_BYTES = 64 * 1024;
/** The limits of the data that `addAll` reads ahead of the server. */
const MAX_QUEUED_BYTES = 2 * MAX_REQUEST_BYTES;
const MAX_QUEUED_APPENDS = 10_000;

const COMMA = Uint8Array.of(0x2c);
const OPEN = Uint8Array.of(0x5b);
const CLOSE = Uint8Array.of(0x5d);
const EMPTY = new Uint8Array();

interface QueuedAppend {
  readonly data: Uint8Array;
  /** Closes the stream after the data. */
  readonly isLast: boolean;
  /** The half of a character that was held before this append. */
  readonly heldBefore: string;
  readonly done: Promise<void>;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/** A request that appends data, closes the stream, or both. */
export interface AppendRequest {
  readonly headers: Record<string, string>;
  readonly body: Uint8Array;
}

/**
 * Sends the appends of one writer in order, one request at a time. Appends that wait for a request are combined in the
 * next one. The server recognizes a repeated request by its epoch and sequence number.
 */
export class Appends {
  private readonly producerId = randomId();
  private epoch = 0;
  private seq = 0;
  private queue: QueuedAppend[] = [];
  private queuedBytes = 0;
  private maxRequestBytes = MAX_REQUEST_BYTES;
  private isSending = false;
  private lastError: Error | undefined;
  /** The first half of a character, at the end of the last text. It is sent with the next append. */
  private held = '';

  constructor(
    /** JSON messages are sent as an array. */
    private readonly isJson: boolean,
    private readonly window: AppendWindow,
    private readonly send: (request: AppendRequest) => Promise<void>,
  ) {}

  /** Resolves when the data, and all data before it, is durable. */
  add(content: Uint8Array | string, isLast = false): Promise<void> {
    const heldBefore = this.held;
    const data = this.bytesOf(content, isLast);
    let start = 0;
    if (!this.isJson) {
      for (; data.length - start > PART_BYTES; start += PART_BYTES)
        void this.enqueue(data.subarray(start, start + PART_BYTES), false, start === 0 ? heldBefore : '');
    }
    if (data.length === 0 && !isLast) return this.queue.at(-1)?.done ?? Promise.resolve();
    return start === 0
      ? this.enqueue(data, isLast, heldBefore)
      : this.enqueue(data.subarray(start), isLast, '');
  }

  /** A half of a character that never gets its other half becomes U+FFFD. */
  private bytesOf(content: Uint8Array | string, isLast: boolean): Uint8Array {
    const { held } = this;
    this.held = '';
    if (typeof content !== 'string') return held === '' ? content : joinedBytes([utf8Of(held), content]);
    const text = held + content;
    if (isLast || !endsInsideCharacter(text)) return utf8Of(text);
    this.held = text.slice(-1);
    return utf8Of(text.slice(0, -1));
  }

  /** Appends everything that a source yields, and reads it only as fast as the server accepts the data. */
  async addAll(source: AsyncIterable<Uint8Array | string>): Promise<void> {
    const { epoch } = this;
    let last = Promise.resolve();
    for await (const data of source) {
      this.throwIfFailed(epoch);
      last = this.add(data);
      while (this.isFull) await this.queue[0]?.done;
    }
    await last;
    this.throwIfFailed(epoch);
  }

  /** Throws the error of an append that has failed since an epoch. */
  private throwIfFailed(epoch: number): void {
    if (this.epoch !== epoch && this.lastError) throw this.lastError;
  }

  private get isFull(): boolean {
    return this.queuedBytes > MAX_QUEUED_BYTES || this.queue.length > MAX_QUEUED_APPENDS;
  }

  private enqueue(data: Uint8Array, isLast: boolean, heldBefore: string): Promise<void> {
    let resolve = (): void => undefined;
    let reject: (error: Error) => void = resolve;
    const done = new Promise<void>((onDone, onError) => {
      resolve = onDone;
      reject = onError;
    });
    // The caller of `add` handles the error; a part of its data has no other caller.
    done.catch(() => undefined);
    this.queue.push({ data, isLast, heldBefore, done, resolve, reject });
    this.queuedBytes += data.length;
    if (!this.isSending) void this.sendQueue();
    return done;
  }

  private async sendQueue(): Promise<void> {
    this.isSending = true;
    while (this.queue.length > 0) {
      // Even without a wait, this combines the appends of one moment.
      const place = await this.window.enter();
      const batch = this.nextBatch();
      try {
        const request = this.requestOf(batch);
        await this.send(request);
        this.window.leave(place, true);
        // A request that only closes the stream has no sequence number.
        if (request.body.length > 0) this.seq++;
        for (const { resolve } of this.dequeue(batch.length)) resolve();
      } catch (error) {
        this.window.leave(place, false);
        const limit = error instanceof PayloadTooLargeError ? error.problem.limit_bytes : undefined;
        if (limit !== undefined && limit < this.maxRequestBytes && batch.length > 1) {
          this.maxRequestBytes = limit;
        } else this.fail(error as Error);
      }
    }
    this.isSending = false;
  }

  /**
   * Rejects all waiting appends, so that the stream has no unreported gap. The outcome of the request may be unknown. With
   * the next epoch, the server refuses it if it is still on its way.
   */
  private fail(error: Error): void {
    this.lastError = error;
    // The program may repeat the appends.
    this.held = this.queue[0]?.heldBefore ?? '';
    this.epoch++;
    this.seq = 0;
    for (const { reject } of this.dequeue(this.queue.length)) reject(error);
  }

  private dequeue(count: number): readonly QueuedAppend[] {
    const removed = this.queue.splice(0, count);
    for (const { data } of removed) this.queuedBytes -= data.length;
    return removed;
  }

  /** Returns the first appends that fit into one request, at least one. */
  private nextBatch(): readonly QueuedAppend[] {
    let count = 0;
    let bytes = CLOSE.length;
    for (const { data, isLast } of this.queue) {
      bytes += data.length + COMMA.length;
      if (bytes > this.maxRequestBytes && count > 0) break;
      count++;
      if (isLast) break;
    }
    return this.queue.slice(0, count);
  }

  private requestOf(batch: readonly QueuedAppend[]): AppendRequest {
    const parts = batch.map(({ data }) => data).filter(({ length }) => length > 0);
    const headers: Record<string, string> = batch.at(-1)?.isLast ? { 'stream-closed': 'true' } : {};
    // Without data, the request only closes the stream, which can be repeated.
    if (parts.length === 0) return { headers, body: EMPTY };
    headers['producer-id'] = this.producerId;
    headers['producer-epoch'] = `${this.epoch}`;
    headers['producer-seq'] = `${this.seq}`;
    if (!this.isJson) return { headers, body: joinedBytes(parts) };
    const separated = parts.flatMap((part, at) => [at === 0 ? OPEN : COMMA, part]);
    return { headers, body: joinedBytes([...separated, CLOSE]) };
  }
}
