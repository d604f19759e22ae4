import type { NodeTime } from './log-time';

/**
 * The clock that commands carry: the trusted clock, plus the time that a test clock has skipped. Tokens, timeouts of requests
 * and the guards against wrong clocks don't use it, so a skip changes none of them.
 */
export class SkippingClock implements NodeTime {
  /** Only a test clock raises it. */
  skippedMs = 0;

  constructor(private readonly trusted: NodeTime) {}

  get isSet(): boolean {
    return this.trusted.isSet;
  }

  get isAwaited(): boolean {
    return this.trusted.isAwaited;
  }

  nowMs(): number {
    return this.trusted.nowMs() + this.skippedMs;
  }

  elapsedMs(): number {
    return this.trusted.elapsedMs();
  }
}
