import { NO_MEMBER } from '#contracts';
import type { Replica } from '../../group/replica';
import { STALE_PERIODS } from './judgement';

/**
 * Measures how current a replica is, with one empty linearizable read in each period. Such a read only completes if the
 * replica reaches a leader with a quorum, and has received, synced and applied all that this leader had committed.
 *
 * It counts ticks instead of reading a clock, so that a pause of the process is no lag.
 */
export class ReadLag {
  private nowMs = 0;
  private probedMs = -Infinity;
  private confirmedMs = 0;

  constructor(
    private readonly replica: Replica,
    private readonly periodMs: number,
  ) {}

  /** Time since the start of the newest read that has completed. The replica has all writes that are older. */
  get ms(): number {
    return this.nowMs - this.confirmedMs;
  }

  tick(tickMs: number): void {
    const { replica, periodMs } = this;
    const startMs = (this.nowMs += tickMs);
    if (replica.isOnlyVoter) this.confirmedMs = startMs;
    else if (replica.leader !== NO_MEMBER && startMs - this.probedMs >= periodMs) {
      this.probedMs = startMs;
      replica.probe(STALE_PERIODS * periodMs, () => (this.confirmedMs = Math.max(this.confirmedMs, startMs)));
    }
  }
}
