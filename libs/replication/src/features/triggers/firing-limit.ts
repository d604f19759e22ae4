import { LIMITS } from '#contracts';

/** The time that a command should take, in addition to the time of one with a single firing. */
const TARGET_MS = 40;

/**
 * The number of firings in a namespace's next command. Every other request waits behind that command, and then behind the
 * claims and ends of its runs. So the number follows the measured delay, as the `CommitWindow` does, and a backlog waits in
 * its triggers. The round trip to a distant quorum is part of both times, and doesn't lower it.
 */
export class FiringLimit {
  count = 1;
  /** The time of the last command at the lowest limit, or of a quicker one since then. */
  private baseMs = Infinity;

  record(firings: number, tookMs: number): void {
    this.baseMs = this.count === 1 ? tookMs : Math.min(this.baseMs, tookMs);
    if (tookMs - this.baseMs > TARGET_MS) this.count = Math.ceil(this.count / 2);
    else if (firings >= this.count) this.count = Math.min(this.count + 1, LIMITS.triggerFirings);
  }
}
