import type { Activity } from './activity';
import type { Batch, LogTail } from './log-tail';
import type { SegmentSupply } from './segment-supply';

/** Receives the duration and size of every synced batch. */
export interface LogObserver {
  /** `syncSeconds` is the duration of one synced write, `batchBytes` its size. */
  synced(syncSeconds: number, batchBytes: number): void;
}

export interface GroupCommitOptions {
  readonly tail: LogTail;
  readonly supply: SegmentSupply;
  readonly activity: Activity;
  readonly onFatal: (error: Error) => void;
  /** Runs after the batch's own callbacks. */
  readonly onBatchDurable: () => void;
  readonly observer: LogObserver | undefined;
  readonly monotonicMs: () => number;
}

/**
 * Writes and syncs one batch at a time while the next one fills. Recovery relies on this order: it can distinguish a
 * torn tail from corruption only because no byte of a batch is written before the previous batch is synced.
 */
export class GroupCommit {
  private busy = false;
  private busySinceMs = 0;
  private stopped = false;
  private durableSegmentId = 0;
  private durableOffset = 0;

  constructor(private readonly options: GroupCommitOptions) {}

  /** Whether the record at this position was synced since the log was opened, or existed before. */
  isDurable(segmentId: number, offset: number): boolean {
    return (
      segmentId < this.durableSegmentId ||
      (segmentId === this.durableSegmentId && offset < this.durableOffset)
    );
  }

  /** Age in milliseconds of the oldest batch that is being written; 0 without one. */
  get pendingMs(): number {
    return this.busy ? this.options.monotonicMs() - this.busySinceMs : 0;
  }

  /** Sets the position up to which records existed when the log was opened. */
  startAt(segmentId: number, offset: number): void {
    this.durableSegmentId = segmentId;
    this.durableOffset = offset;
  }

  /** Starts writing the oldest batch. If a write is in progress, its completion starts the next one. */
  pump(): void {
    if (this.busy || this.stopped) return;
    const batch = this.options.tail.oldestBatch();
    if (batch === undefined) return;
    this.busy = true;
    this.busySinceMs = this.options.monotonicMs();
    if (batch.segment.file === undefined) this.options.supply.place(batch.segment, () => this.write(batch));
    else this.write(batch);
  }

  /** Stops all callbacks from running. */
  stop(): void {
    this.stopped = true;
  }

  private write(batch: Batch): void {
    const file = batch.segment.file;
    if (file === undefined) throw new Error('cannot write a batch: its segment has no file');
    this.options.activity.begin();
    const startMs = this.options.monotonicMs();
    file.write(batch.parts(), batch.offset, (error) => {
      if (this.stopped) return;
      if (error !== null) return this.options.onFatal(error);
      this.options.observer?.synced((this.options.monotonicMs() - startMs) / 1000, batch.bytes);
      this.done(batch);
    });
  }

  private done(batch: Batch): void {
    this.durableSegmentId = batch.segment.id;
    this.durableOffset = batch.offset + batch.bytes;
    this.options.tail.batchDone();
    this.busy = false;
    // Starts the next write before the callbacks run, because they take time.
    this.pump();
    for (const callback of batch.callbacks) {
      if (this.stopped) return;
      callback();
    }
    this.options.onBatchDurable();
    this.options.activity.end();
  }
}
