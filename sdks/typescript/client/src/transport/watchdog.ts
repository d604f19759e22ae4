import { TimeoutError } from '../errors.js';

/** An address is probed when it has owed a response for this long. */
const QUIET_MS = 2_000;

/** An attempt, or a read of a watch, that waits for an address. */
export interface Wait {
  end(reason: Error): void;
}

/**
 * Ends the waits for an address that has become silent. The duration of a request can't distinguish a frozen node from a
 * long poll or a large import, so probes decide.
 */
export class Watchdog {
  private readonly waits = new Set<Wait>();
  /** Stays true after a wait has ended without a response, because callers may abort before the first probe. */
  private isOwing = false;
  private quietSinceMs = 0;
  private isArmed = false;

  constructor(
    private readonly url: string,
    private readonly isSilent: () => Promise<boolean>,
    private readonly onSilence: () => void,
  ) {}

  begin(wait: Wait): void {
    if (!this.isOwing && this.waits.size === 0) this.quietSinceMs = performance.now();
    this.waits.add(wait);
    if (!this.isArmed) this.arm();
  }

  end(wait: Wait, hasResponded: boolean): void {
    if (!this.waits.delete(wait)) return;
    if (hasResponded) this.restart();
    else this.isOwing = true;
  }

  private restart(): void {
    this.isOwing = false;
    this.quietSinceMs = performance.now();
  }

  private get isPending(): boolean {
    return this.isOwing || this.waits.size > 0;
  }

  private arm(): void {
    this.isArmed = true;
    const delayMs = Math.max(0, this.quietSinceMs + QUIET_MS - performance.now());
    const timer = setTimeout(() => void this.check(), delayMs);
    // The timer must not keep a finished program alive.
    (timer as unknown as { unref?(): void }).unref?.();
  }

  private async check(): Promise<void> {
    const { quietSinceMs } = this;
    if (this.isPending && performance.now() >= quietSinceMs + QUIET_MS) {
      // A response during the probes outweighs them.
      if ((await this.isSilent()) && this.quietSinceMs === quietSinceMs) this.abandon();
      this.restart();
    }
    this.isArmed = false;
    if (this.isPending) this.arm();
  }

  private abandon(): void {
    this.onSilence();
    const waits = [...this.waits];
    this.waits.clear();
    for (const wait of waits) wait.end(new TimeoutError(`no response from ${this.url}, not even to probes`));
  }
}
