/** The number of turns that a node remembers. */
const REMEMBERED_TURNS = 16_384;
/** Separates the turns of one millisecond. */
const STEP_MS = 0.001;

/** When a worker last got runs of a namespace and an agent from this node. The namespace with the earliest time is next. */
export class LastTurns {
  private readonly times = new Map<string, number>();
  private lastMs = 0;
  /** Stands for all forgotten turns. A namespace that has waited longer goes before them, so new ones can't starve it. */
  private forgottenMs = 0;

  of(ns: string, agents: readonly string[]): number {
    let lastMs: number | undefined;
    for (const agent of agents) {
      const timeMs = this.times.get(keyOf(ns, agent));
      if (timeMs !== undefined) lastMs = Math.max(lastMs ?? 0, timeMs);
    }
    return lastMs ?? this.forgottenMs;
  }

  /** `nowMs` is the time of the cluster, because a pool compares the turns of several leaders. */
  record(ns: string, agent: string, nowMs: number): void {
    const { times } = this;
    this.lastMs = Math.max(nowMs, this.lastMs + STEP_MS);
    times.delete(keyOf(ns, agent));
    times.set(keyOf(ns, agent), this.lastMs);
    const [oldest] = times;
    if (oldest === undefined || times.size <= REMEMBERED_TURNS) return;
    times.delete(oldest[0]);
    this.forgottenMs = oldest[1];
  }
}

const keyOf = (ns: string, agent: string): string => `${ns}\n${agent}`;
