import type { Clock } from '../../ports';
import type { RegionStatus } from '../../protocol/region-reports';

/** The interval slides in this many steps, so that a report is never much older than the check that reads it. */
const SLICES = 5;
/** A busy namespace is almost always among the first of a slice. Later ones are not counted. */
const COUNTED_NAMESPACES = 1_024;
const REPORTED_NAMESPACES = 256;

/** Counts the requests that clients send to this node, by namespace. */
export class CallerMeter {
  /** The counts of the last interval, highest first. */
  callers: RegionStatus['callers'] = [];
  private current = new Map<string, number>();
  private slices: readonly ReadonlyMap<string, number>[] = [];
  private sinceMs: number;

  constructor(
    private readonly clock: Pick<Clock, 'monotonicMs'>,
    private readonly intervalMs: number,
  ) {
    this.sinceMs = clock.monotonicMs();
  }

  count(ns: string): void {
    const before = this.current.get(ns) ?? 0;
    if (before > 0 || this.current.size < COUNTED_NAMESPACES) this.current.set(ns, before + 1);
  }

  /** Completes the current slice if it is over; called periodically. */
  tick(): void {
    const nowMs = this.clock.monotonicMs();
    if (nowMs - this.sinceMs < this.intervalMs / SLICES) return;
    this.sinceMs = nowMs;
    this.slices = [this.current, ...this.slices].slice(0, SLICES);
    this.current = new Map();
    const sums = new Map<string, number>();
    for (const slice of this.slices)
      for (const [ns, count] of slice) sums.set(ns, count + (sums.get(ns) ?? 0));
    this.callers = [...sums].sort(([, left], [, right]) => right - left).slice(0, REPORTED_NAMESPACES);
  }
}
