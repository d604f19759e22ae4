import type { Clock } from '../ports';
import type { HeavyCaller } from '../protocol/node-status';
import type { Work } from './fair-queue';

/** Shorter waits are normal on a busy node. */
const DELAYED_MS = 100;
/** A report covers the current period and the one before it. */
const PERIOD_MS = 30_000;
const COUNTED_CALLERS = 1_000;
const REPORTED_CALLERS = 5;

type Counts = { -readonly [Field in keyof HeavyCaller]: HeavyCaller[Field] };

/** Counts the work that a node has recently delayed or refused, by caller. In a fair order, that is the work of the heaviest. */
export class HeavyCallers {
  /** Since the start of the node. */
  refusals = 0;
  private current = new Map<string, Counts>();
  private previous = new Map<string, Counts>();
  private period = 0;

  constructor(private readonly clock: Pick<Clock, 'monotonicMs'>) {}

  waited(work: Work, waitedMs: number): void {
    if (waitedMs >= DELAYED_MS) this.count(work, 'delayed');
  }

  refused(work: Work): void {
    this.refusals += 1;
    this.count(work, 'refused');
  }

  /** Returns the callers with the most such work first. */
  report(): readonly HeavyCaller[] {
    this.rotate();
    const all = new Map(this.previous);
    for (const [key, now] of this.current) {
      const { workMs = 0, delayed = 0, refused = 0 } = all.get(key) ?? {};
      const sums = {
        workMs: now.workMs + workMs,
        delayed: now.delayed + delayed,
        refused: now.refused + refused,
      };
      all.set(key, { ...now, ...sums });
    }
    return [...all.values()].sort((left, right) => right.workMs - left.workMs).slice(0, REPORTED_CALLERS);
  }

  private count({ caller: { ns, subject }, costMs }: Work, field: 'delayed' | 'refused'): void {
    this.rotate();
    const key = `${ns} ${subject}`;
    if (!this.current.has(key) && this.current.size < COUNTED_CALLERS)
      this.current.set(key, { ns, subject, workMs: 0, delayed: 0, refused: 0 });
    const counts = this.current.get(key);
    if (counts === undefined) return;
    counts.workMs += costMs;
    counts[field] += 1;
  }

  private rotate(): void {
    const period = Math.floor(this.clock.monotonicMs() / PERIOD_MS);
    if (period === this.period) return;
    this.previous = period === this.period + 1 ? this.current : new Map<string, Counts>();
    this.current = new Map();
    this.period = period;
  }
}
