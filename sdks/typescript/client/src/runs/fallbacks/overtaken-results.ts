// Workers of 0.3 neither write nor read notes. Instead, a result names the last place that another branch has reached
// while its function ran, and a replay holds the result back until that place is reached again.
import type { ReplayHints } from '../protocol/routes.js';
import { MAX_TIMER_MS } from '../run.js';

/** As in 0.3, the result is returned anyway this much later than it was. */
const MARGIN_MS = 1_000;

export class OvertakenResults {
  private readonly reached = new Set<string>();
  private readonly reachedInOrder: string[] = [];
  private readonly waiters = new Map<string, (() => void)[]>();

  reach(place: string): void {
    if (this.reached.has(place)) return;
    this.reached.add(place);
    this.reachedInOrder.push(place);
    for (const resolve of this.waiters.get(place) ?? []) resolve();
  }

  /** Call it at the start of a function, and its result at the end. */
  observe(nested: ReadonlySet<string>): () => ReplayHints {
    const startMs = performance.now();
    const reachedBefore = this.reachedInOrder.length;
    return () => {
      for (let at = this.reachedInOrder.length - 1; at >= reachedBefore; at--) {
        const after = this.reachedInOrder[at] as string;
        if (!nested.has(after)) return { after, ms: Math.ceil(performance.now() - startMs), noted: true };
      }
      return {};
    };
  }

  /** Returns a wait for the turn of a result, if a worker of 0.3 has stored it and it needs one. */
  turnOf({ after, ms = 0, noted }: ReplayHints = {}): (() => Promise<void>) | undefined {
    if (noted || after === undefined || this.reached.has(after)) return undefined;
    return () =>
      new Promise((resolve) => {
        if (this.reached.has(after)) return resolve();
        const timer = setTimeout(resolve, Math.min(ms + MARGIN_MS, MAX_TIMER_MS));
        const waiters = this.waiters.get(after) ?? [];
        this.waiters.set(after, waiters);
        waiters.push(() => clearTimeout(timer), resolve);
      });
  }
}
