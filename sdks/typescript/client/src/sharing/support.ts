import { unlessAborted, wait } from '../transport/waiting.js';

/** The first calls of a client that are sent at once. Those after them would each open a connection. */
const DISCOVERING_CALLS = 16;
const DISCOVERY_MS = 250;
/** After this time, the client tries a refused route again, because the gateway or the nodes may have changed. */
const PAUSE_MS = 60_000;

/** Whether the server accepts shared requests. Its ordinary responses announce that, so no request is wasted. */
export class Support {
  private pausedUntilMs = 0;
  private discoveringCalls = 0;
  private readonly discovery = new AbortController();
  private discoveryEnd: Promise<void> | undefined;
  private hasEnded = false;

  constructor(private readonly announcedCalls: () => number) {}

  /** The most calls in a request; 0 if calls must use their ordinary routes. */
  get maxCalls(): number {
    return this.pausedUntilMs > 0 && Date.now() < this.pausedUntilMs ? 0 : this.announcedCalls();
  }

  /** Whether the first response is still outstanding. */
  get isUnknown(): boolean {
    return !this.hasEnded && this.announcedCalls() === 0;
  }

  get mayDiscover(): boolean {
    return this.discoveringCalls < DISCOVERING_CALLS;
  }

  async discoverWith<Result>(call: Promise<Result>): Promise<Result> {
    this.discoveringCalls++;
    try {
      return await call;
    } finally {
      this.hasEnded = true;
      if (this.discoveryEnd) this.discovery.abort();
    }
  }

  /** Waits briefly for the first response. */
  async discovered(signal: AbortSignal | undefined): Promise<void> {
    this.discoveryEnd ??= wait(DISCOVERY_MS, this.discovery.signal).then(
      () => void (this.hasEnded = true),
      () => undefined,
    );
    await unlessAborted(this.discoveryEnd, signal);
  }

  pause(): void {
    this.pausedUntilMs = Date.now() + PAUSE_MS;
  }
}
