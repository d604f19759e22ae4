/** The time of an attempt. A node with a test clock sends its time with each claim and report, so before a handler continues. */
export class RunClock {
  private aheadMs: number | undefined;

  constructor(nodeMs: number | undefined) {
    this.follow(nodeMs);
  }

  /** Keeps the largest difference, because a slow response must not turn the time back. */
  follow(nodeMs: number | undefined): void {
    if (nodeMs !== undefined) this.aheadMs = Math.max(this.aheadMs ?? -Infinity, nodeMs - Date.now());
  }

  now(): Date {
    return new Date(Date.now() + (this.aheadMs ?? 0));
  }
}
