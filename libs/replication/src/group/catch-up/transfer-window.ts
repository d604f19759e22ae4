import type { Clock } from '../../ports';

const LEAST_BYTES = 16_384;
/** The data may wait in the queues of the link for one round trip, but within these limits. */
const QUEUE_MS = { least: 20, most: 50 } as const;
/** The best rate counts for one to two such periods, so that a pause of either node doesn't shrink the window. */
const PERIOD_MS = 1_000;
const OUTDATED_MS = 10_000;

/**
 * The bytes that a transfer may have in flight: the best recent rate times the shortest round trip, as in TCP BBR, plus a
 * short queue. A fixed window would either leave a distant link idle, or delay the heartbeats on a slow one.
 */
export class TransferWindow {
  inFlightBytes = 0;
  private roundTripMs = 0;
  /** In bytes per millisecond. */
  private rates = { current: 0, previous: 0, sinceMs: -Infinity };

  constructor(
    private readonly clock: Pick<Clock, 'monotonicMs'>,
    private readonly mostBytes: number,
  ) {}

  get bytes(): number {
    return Math.min(this.mostBytes, Math.max(LEAST_BYTES, this.measuredBytes));
  }

  /** Counts bytes as in flight until the returned function is called. It takes whether they have all arrived. */
  begin(bytes: number): (hasArrived: boolean) => void {
    const startMs = this.clock.monotonicMs();
    this.inFlightBytes += bytes;
    const { inFlightBytes } = this;
    return (hasArrived) => {
      this.inFlightBytes -= bytes;
      if (hasArrived) this.measure(inFlightBytes, Math.max(1, this.clock.monotonicMs() - startMs));
    };
  }

  /** Returns to the smallest window, because the link may have changed. */
  reset(): void {
    this.rates = { current: 0, previous: 0, sinceMs: -Infinity };
  }

  private get measuredBytes(): number {
    const { current, previous, sinceMs } = this.rates;
    if (this.clock.monotonicMs() - sinceMs > OUTDATED_MS) return 0;
    const queueMs = Math.min(QUEUE_MS.most, Math.max(QUEUE_MS.least, this.roundTripMs));
    return Math.max(current, previous) * (this.roundTripMs + queueMs);
  }

  private measure(bytes: number, tookMs: number): void {
    const nowMs = this.clock.monotonicMs();
    // A delay that remains with the smallest window is not caused by this transfer.
    this.roundTripMs = this.measuredBytes < LEAST_BYTES ? tookMs : Math.min(this.roundTripMs, tookMs);
    const ageMs = nowMs - this.rates.sinceMs;
    if (ageMs > PERIOD_MS)
      this.rates = { current: 0, previous: ageMs > OUTDATED_MS ? 0 : this.rates.current, sinceMs: nowMs };
    this.rates.current = Math.max(this.rates.current, bytes / tookMs);
  }
}
