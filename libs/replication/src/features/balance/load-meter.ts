import type { ChangeBatch, GroupId } from '#contracts';
import type { Clock } from '../../ports';
import type { GroupLoad } from '../../protocol/balance-reports';

/** A busy namespace is almost always among the first of an interval. Later ones only count for their group. */
const COUNTED_NAMESPACES = 1_024;
const REPORTED_NAMESPACES = 5;

/** Counts the commits of each group and namespace. Followers count too, so that a new leader has the figures. */
export class LoadMeter {
  /** The rates in the last complete interval. */
  loads: readonly GroupLoad[] = [];
  private readonly counts = new Map<GroupId, { total: number; readonly byName: Map<string, number> }>();
  private sinceMs: number;

  constructor(
    private readonly clock: Pick<Clock, 'monotonicMs'>,
    private readonly intervalMs: number,
  ) {
    this.sinceMs = clock.monotonicMs();
  }

  count(group: GroupId, changes: readonly ChangeBatch[]): void {
    const counts = this.counts.get(group) ?? { total: 0, byName: new Map<string, number>() };
    this.counts.set(group, counts);
    counts.total += changes.length;
    for (const { ns } of changes) {
      const before = counts.byName.get(ns) ?? 0;
      if (before > 0 || counts.byName.size < COUNTED_NAMESPACES) counts.byName.set(ns, before + 1);
    }
  }

  /** Completes the interval if it is over; called periodically. */
  tick(): void {
    const elapsedMs = this.clock.monotonicMs() - this.sinceMs;
    if (elapsedMs < this.intervalMs) return;
    const rate = (count: number): number => Math.round((count * 1_000) / elapsedMs);
    this.loads = [...this.counts].map(([group, { total, byName }]) => ({
      group,
      perSecond: rate(total),
      busiest: [...byName]
        .sort(([, left], [, right]) => right - left)
        .slice(0, REPORTED_NAMESPACES)
        .map(([ns, count]) => ({ ns, perSecond: rate(count) })),
    }));
    this.counts.clear();
    this.sinceMs += elapsedMs;
  }
}
