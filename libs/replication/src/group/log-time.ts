/** The trusted clock of a node. */
export interface NodeTime {
  /** Milliseconds since 1970. */
  nowMs(): number;
  /** Never goes back, and includes the time in which the machine was suspended. */
  elapsedMs(): number;
  /** While false, `nowMs` may be far behind. */
  readonly isSet: boolean;
  /** Whether the clock is likely to be set in a moment. */
  readonly isAwaited: boolean;
}

interface TimedReplica {
  readonly applied: number;
  /** The time of the last applied command. */
  readonly appliedTimeMs: number;
  readonly term: number;
  readonly isLeader: boolean;
  readonly isReadyLeader: boolean;
}

/** A log that is ahead runs slightly slow, so that the clock catches up: with one second, after 100 seconds. */
const AHEAD_RATE = 0.99;

/**
 * The time that a group's next command carries. It is the trusted clock, unless the log has a later time. That can't go
 * back, so it continues by elapsed time, and leases and times to live still end after their duration.
 */
export class LogTime {
  private base = { timeMs: 0, elapsedMs: 0 };
  private applied = -1;
  private ledTerm = -1;

  constructor(
    private readonly clock: NodeTime,
    private readonly replica: TimedReplica,
  ) {}

  /** Must be called regularly: elapsed time counts from the first call that sees an entry. */
  nowMs(): number {
    const { applied, appliedTimeMs, term, isLeader, isReadyLeader } = this.replica;
    const elapsedMs = this.clock.elapsedMs();
    let timeMs = this.base.timeMs + Math.floor((elapsedMs - this.base.elapsedMs) * AHEAD_RATE);
    // Another leader may have counted less time. Starting again at each own entry would lose the time of its commit.
    const isFromOthers = term !== this.ledTerm && (applied !== this.applied || isLeader);
    if (isFromOthers || appliedTimeMs > timeMs) this.base = { timeMs: (timeMs = appliedTimeMs), elapsedMs };
    this.applied = applied;
    if (isReadyLeader) this.ledTerm = term;
    return Math.max(timeMs, this.clock.nowMs());
  }
}

/** The time of snapshots and backups, which must not precede any write that they contain. */
export function newestLogTimeMs(driver: { all(): Iterable<{ readonly time: LogTime }> }): number {
  return Math.max(0, ...[...driver.all()].map(({ time }) => time.nowMs()));
}
