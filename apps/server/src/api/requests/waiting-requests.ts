import { StateError } from '#contracts';
import type { ServerConfig } from '../../config';

/** Applies the limits of watchers to another kind of request that stays open. */
export class WaitingRequests {
  /** Requests of all clients, and of each token. */
  private waiting = 0;
  private readonly waitingOf = new Map<string, number>();

  /** `kind` and `advice` are parts of the error message. */
  constructor(
    private readonly config: ServerConfig,
    private readonly kind: string,
    private readonly advice: string,
  ) {}

  /** Counts a request. Returns a function that ends it. */
  enter(owner = ''): () => void {
    const { maxWatchers, maxWatchersPerToken } = this.config;
    const own = this.waitingOf.get(owner) ?? 0;
    const isFull = this.waiting >= maxWatchers;
    if (isFull || (owner !== '' && own >= maxWatchersPerToken)) {
      const [who, variable] = isFull ? ['node', 'MAX_WATCHERS'] : ['token', 'MAX_WATCHERS_PER_TOKEN'];
      const count = isFull ? maxWatchers : maxWatchersPerToken;
      throw new StateError(
        'too_many_watchers',
        `${count} ${this.kind} of this ${who} already wait (${variable}). Retry later, or ${this.advice}.`,
        { retry_after: 1 },
      );
    }
    this.waiting += 1;
    this.waitingOf.set(owner, own + 1);
    return () => {
      this.waiting -= 1;
      const left = (this.waitingOf.get(owner) ?? 1) - 1;
      if (left === 0) this.waitingOf.delete(owner);
      else this.waitingOf.set(owner, left);
    };
  }
}
