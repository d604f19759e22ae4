import { compareBytes } from '#codec';
import type { StateStore } from '#replication';
import {
  type KeyRange,
  Overlay,
  type PendingWrite,
  type PinnedRows,
  withLabelRows,
  type WriteSet,
} from '#state-machine';
import { DerivedScan, type Row } from './derived-scan';
import { ExpiryFront } from './expiry-front';
import type { BackgroundWriter } from './write-thread';

/**
 * A state is busy if a write has this many rows, or follows the previous one within this time. The transaction for a
 * single put takes a quarter of its time in the server.
 */
const BUSY_ROWS = 16;
const BUSY_MS = 10;
/** Fewer rows aren't worth waking another thread. */
const BACKGROUND_ROWS = 64;
/** Limits of one batch. Each scan visits the buffered rows of its table. */
const BATCH_ROWS = 4_096;
const BATCH_BYTES = 524_288;
const BATCH_MS = 100;
/** A write with more rows bypasses the buffer. Its bytes don't limit them: deletions and index rows have no values. */
const LARGE_ROWS = 4_096;

/**
 * Stores writes after their responses. Those of a busy state are collected, and another thread stores them in batches.
 * Reads see the collected rows, then the batch in progress, then the store. See docs/adr/0135-write-thread.md.
 *
 * Invariant: a batch consists of whole writes, and starts only after the previous one was stored. So the store always
 * contains a prefix of the writes.
 */
export class BufferedStateStore implements StateStore {
  private collected: Overlay | undefined;
  private collectedRows = 0;
  private collectedBytes = 0;
  /** The batch that the store may not contain yet. */
  private batch: Overlay | undefined;
  /** Set while the other thread has the batch. If a batch remains without it, storing it has failed. */
  private isInBackground = false;
  private timer: NodeJS.Timeout | undefined;
  private writtenMs = -Infinity;
  private isClosed = false;
  /** It is here because the layers below don't see the batches of the other thread. */
  private readonly expiryFront = new ExpiryFront((range) => {
    for (const [key] of this.scanAll({ ...range, limit: 1 })) return key;
    return undefined;
  });

  constructor(
    private readonly store: StateStore,
    private readonly background: BackgroundWriter,
  ) {}

  get(key: Uint8Array): Uint8Array | undefined {
    const write = this.collected?.pending(key) ?? this.batch?.pending(key);
    return write ? write.value : this.store.get(key);
  }

  scan(range: KeyRange): Iterable<Row> {
    const narrowed = this.isClosed ? range : this.expiryFront.narrow(range);
    return narrowed ? this.scanAll(narrowed) : [];
  }

  private scanAll(range: KeyRange): Iterable<Row> {
    return scanWith(this.collected, range, (wider) =>
      scanWith(this.batch, wider, (widest) => this.store.scan(widest)),
    );
  }

  pin(range: Pick<KeyRange, 'gte' | 'lt'>): PinnedRows {
    const stored = this.store.pin(range);
    const buffered = this.bufferedIn(range);
    if (buffered === undefined) return stored;
    const get = (key: Uint8Array): Uint8Array | undefined => {
      const write = buffered.pending(key);
      return write ? write.value : stored.get(key);
    };
    return { get, close: () => stored.close() };
  }

  /** Throws the error of an earlier batch until that batch is stored. */
  write(writes: WriteSet): void {
    this.expiryFront.note(writes);
    const rows = writes.puts.length + writes.deletes.length;
    let bytes = 0;
    for (const row of writes.puts) bytes += row[1].length;
    const nowMs = performance.now();
    const isQuiet = rows < BUSY_ROWS && nowMs - this.writtenMs >= BUSY_MS && !this.collected && !this.batch;
    this.writtenMs = nowMs;
    const hasFailed = this.batch !== undefined && !this.isInBackground;
    const isLarge = rows > LARGE_ROWS || bytes > BATCH_BYTES;
    if (hasFailed || isLarge || this.isClosed) {
      this.storeAll();
      return this.store.write(writes);
    }
    if (this.isFull) this.startBatch();
    this.collected ??= new Overlay(this.store);
    for (const [key, value] of writes.puts) this.collected.put(key, value);
    for (const key of writes.deletes) this.collected.delete(key);
    this.collectedRows += rows;
    this.collectedBytes += bytes;
    if (!isQuiet) this.timer ??= setInterval(() => this.onTimer(), BATCH_MS).unref();
    // Storing the rows then delays neither the responses to this write nor those to the next.
    if (isQuiet || this.isFull) setImmediate(() => (isQuiet || this.isFull) && this.onTimer());
  }

  *writeInSteps(writes: WriteSet, wake: () => void): Generator<'working' | 'waiting', void, void> {
    this.storeAll();
    try {
      if (this.store.writeInSteps) yield* this.store.writeInSteps(writes, wake);
      else this.store.write(withLabelRows(writes));
    } finally {
      this.expiryFront.note(writes);
    }
  }

  async flush(): Promise<void> {
    this.storeAll();
    await this.store.flush();
  }

  bytes(): number {
    return this.store.bytes();
  }

  get openReads(): number {
    return this.store.openReads;
  }

  close(): Promise<void> {
    this.isClosed = true;
    clearInterval(this.timer);
    try {
      this.storeAll();
    } catch {
      // The log replays these rows, as after a crash.
      this.collected = this.batch = undefined;
    }
    this.background.close();
    return this.store.close();
  }

  private get isFull(): boolean {
    return this.collectedRows >= BATCH_ROWS || this.collectedBytes >= BATCH_BYTES;
  }

  /** Returns a copy of the buffered writes in a range, if there are any. */
  private bufferedIn(range: KeyRange): Overlay | undefined {
    let copy: Overlay | undefined;
    for (const layer of [this.batch, this.collected]) {
      for (const { key, value } of layer?.within(range) ?? []) {
        copy ??= new Overlay(this.store);
        if (value) copy.put(key, value);
        else copy.delete(key);
      }
    }
    return copy;
  }

  private onTimer(): void {
    try {
      this.startBatch();
    } catch {
      // The rows stay readable. The next write or flush tries again, and reports the error.
    }
    if (this.batch) return;
    clearInterval(this.timer);
    this.timer = undefined;
  }

  private storeAll(): void {
    this.startBatch();
    this.finishBatch();
  }

  private startBatch(): void {
    this.finishBatch();
    if (!this.collected) return;
    this.batch = this.collected;
    this.isInBackground =
      this.collectedRows >= BACKGROUND_ROWS && this.background.start(this.batch.writeSet());
    this.collected = undefined;
    this.collectedRows = this.collectedBytes = 0;
    if (this.isInBackground) this.timer?.refresh();
    else this.finishBatch();
  }

  /** A batch that has failed in the background is written again here, which reveals the error. */
  private finishBatch(): void {
    if (!this.batch) return;
    const isStored = this.isInBackground && this.background.finish();
    this.isInBackground = false;
    if (!isStored) this.store.write(this.batch.writeSet());
    this.batch = undefined;
  }
}

/** Scans the rows `below` a layer of writes, with those writes on top. */
function scanWith(
  layer: Overlay | undefined,
  range: KeyRange,
  below: (range: KeyRange) => Iterable<Row>,
): Iterable<Row> {
  const writes = layer?.within(range) ?? [];
  if (writes.length === 0) return below(range);
  // Each buffered deletion may hide one stored row.
  const wider = range.limit === undefined ? range : { ...range, limit: range.limit + writes.length };
  return new MergedScan(below(wider)[Symbol.iterator](), writes, range);
}

/** Stored rows with buffered writes on top. */
class MergedScan extends DerivedScan {
  /** The next one is the last. */
  private readonly writes: PendingWrite[];
  private readonly direction: 1 | -1;
  private ahead: IteratorResult<Row> | undefined;

  constructor(stored: Iterator<Row>, ascending: readonly PendingWrite[], { reverse, limit }: KeyRange) {
    super(stored, limit);
    this.writes = reverse ? [...ascending] : [...ascending].reverse();
    this.direction = reverse ? -1 : 1;
  }

  protected nextRow(): Row | undefined {
    for (;;) {
      this.ahead ??= this.stored.next();
      const row = this.ahead.done ? undefined : this.ahead.value;
      const write = this.writes.at(-1);
      const order = row && write ? this.direction * compareBytes(row[0], write.key) : 0;
      if (order <= 0) this.ahead = undefined;
      if (order < 0 || !write) return row;
      this.writes.pop();
      if (write.value) return [write.key, write.value];
    }
  }
}
