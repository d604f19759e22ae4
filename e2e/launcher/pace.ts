import { setTimeout as delay } from 'node:timers/promises';

const ROUND_MS = 250;
/** Tests inject a fault right after some writes, and that fault must hit requests that are under way. */
const AFTERWARDS_MS = 500;

/**
 * Limits the load of a test's clients. They run at full speed while the test waits for them, and shortly afterwards. While
 * it waits for something else, such as the start of a node, they send in rounds, and leave the CPU to that node. All
 * clients start a round at once, so their requests still overlap.
 */
export class Pace {
  private waiting = 0;
  private fullUntilMs = 0;
  private round: Promise<unknown> | undefined;

  async atFullSpeed(work: () => Promise<unknown>): Promise<void> {
    this.waiting++;
    try {
      await work();
    } finally {
      this.waiting--;
      this.fullUntilMs = performance.now() + AFTERWARDS_MS;
    }
  }

  /** Resolves when a client may send its next request. */
  async turn(): Promise<void> {
    if (this.waiting > 0 || performance.now() < this.fullUntilMs) return;
    await (this.round ??= delay(ROUND_MS).then(() => (this.round = undefined)));
  }
}
