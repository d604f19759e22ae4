/** Shorter syncs never count as slow: an event loop or a thread that waits for the CPU can cause such times. */
export const SLOW_SYNC_MS = 80;

/**
 * Measures the duration of the log's syncs. It takes one sample in each tick in which the log was in use. So samples are
 * weighted by time: one sync of two seconds counts as much as two seconds of fast ones, and idle time doesn't count.
 */
export class SyncMeter {
  private readonly samplesMs: number[];
  private longestMs: number | undefined;
  private lastEndMs = 0;

  constructor(windowTicks: number) {
    this.samplesMs = new Array<number>(windowTicks).fill(0);
  }

  get medianMs(): number {
    return this.quantileMs(0.5);
  }

  /** Rises before the median when a disk becomes slow, and falls after it. */
  get upperQuartileMs(): number {
    return this.quantileMs(0.75);
  }

  /** Whether the newest sync was slow, but most are not. Only further syncs can show which of them is typical. */
  get isUndecided(): boolean {
    return (this.samplesMs.at(-1) ?? 0) >= SLOW_SYNC_MS && this.medianMs < SLOW_SYNC_MS;
  }

  /** An append is durable. The time in which it waited for the previous sync doesn't count. */
  synced(startMs: number, endMs: number): void {
    this.longestMs = Math.max(this.longestMs ?? 0, endMs - Math.max(startMs, this.lastEndMs));
    this.lastEndMs = endMs;
  }

  /** `pendingMs` is the age of the running sync, and `lateMs` the time for which the event loop has delayed this tick. */
  tick(pendingMs: number, lateMs: number): void {
    if (this.longestMs === undefined && pendingMs < SLOW_SYNC_MS) return;
    // A busy event loop delays both the start of a sync and the handling of its end.
    this.samplesMs.push(Math.max(0, Math.max(this.longestMs ?? 0, pendingMs) - 2 * lateMs));
    this.samplesMs.shift();
    this.longestMs = undefined;
  }

  private quantileMs(share: number): number {
    const sorted = this.samplesMs.toSorted((left, right) => left - right);
    return sorted[Math.floor(share * sorted.length)] ?? 0;
  }
}
