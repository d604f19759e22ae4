// Keeps the sockets of a pool independent of its number of namespaces, whose requests can't be combined.

/** A request that takes longer no longer counts, so that a slow group doesn't block the namespaces of other groups. */
const SLOW_REQUEST_MS = 250;

/** Limits the requests that are under way. The others start in the order of their calls. */
export class RequestLimit {
  private readonly waiting = new Set<() => void>();
  private underWay = 0;

  constructor(private readonly limit: number) {}

  /** After `maxWaitMs`, the request starts even above the limit. */
  async run<Result>(request: () => Promise<Result>, maxWaitMs?: number): Promise<Result> {
    if (this.underWay < this.limit) this.underWay += 1;
    else await this.turn(maxWaitMs);
    let isCounted = true;
    const release = (): void => {
      if (!isCounted) return;
      isCounted = false;
      this.underWay -= 1;
      const [next] = this.waiting;
      if (this.underWay < this.limit) next?.();
    };
    const timer = setTimeout(release, SLOW_REQUEST_MS);
    try {
      return await request();
    } finally {
      clearTimeout(timer);
      release();
    }
  }

  private turn(maxWaitMs: number | undefined): Promise<void> {
    return new Promise((resolve) => {
      const start = (): void => {
        clearTimeout(timer);
        this.waiting.delete(start);
        this.underWay += 1;
        resolve();
      };
      const timer = maxWaitMs === undefined ? undefined : setTimeout(start, maxWaitMs);
      this.waiting.add(start);
    });
  }
}

/** The limits of one worker. They are separate, so that no report or answer waits for the requests of idle handlers. */
export class PoolLimits {
  /** Reports, journals and the objects of news. */
  readonly progress: RequestLimit = new RequestLimit(8);
  readonly renewals: RequestLimit = new RequestLimit(4);
  readonly catchUps: RequestLimit = new RequestLimit(2);
}
