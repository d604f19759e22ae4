import { firstTimerMs, nextExpiry, type WriteSet } from '#state-machine';
import type { StateFollower } from '../../group/applied-state';
import type { Replica } from '../../group/replica';
import type { Clock } from '../../ports';

export interface ExpiryAlarmOptions {
  readonly clock: Pick<Clock, 'after'>;
  /** Time between two ticks. Each of them looks for expiries, so later ones need no alarm yet. */
  readonly intervalMs: number;
  readonly onDue: () => void;
}

/** Objects that expire shortly after each other are removed together, at most this late. Timers don't wait. */
const EXPIRY_PAUSE_MS = 20;

/**
 * Wakes a leader for an expiry between two ticks. Reads compare expiry times with the log's time, so an object expires, and a
 * sleep ends, only once a command carries a later time.
 */
export class ExpiryAlarm implements StateFollower {
  private atMs = Infinity;
  private cancel: () => void = () => undefined;
  private unfollow: (() => void) | undefined;

  constructor(
    private readonly replica: Replica,
    private readonly options: ExpiryAlarmOptions,
  ) {}

  /** Call it when nothing is due. */
  setToNextExpiry(): void {
    const { replica, options } = this;
    this.unfollow ??= replica.follow(this);
    const nowMs = replica.time.nowMs();
    const next = nextExpiry(replica.store, nowMs + options.intervalMs);
    if (next) this.setTo(next.isTimer ? next.atMs : Math.max(next.atMs, nowMs + EXPIRY_PAUSE_MS));
  }

  /** A timer can be shorter than a tick. A TTL can't, because it is at least one second. */
  wrote(writes: WriteSet): void {
    this.setTo(firstTimerMs(writes));
  }

  lost(): void {
    this.unfollow = undefined;
  }

  close(): void {
    this.cancel();
    this.unfollow?.();
  }

  private setTo(atMs: number): void {
    if (atMs >= this.atMs) return;
    const { clock, intervalMs, onDue } = this.options;
    const inMs = atMs - this.replica.time.nowMs();
    if (inMs > intervalMs) return;
    this.cancel();
    this.atMs = atMs;
    this.cancel = clock.after(Math.max(inMs, 1), () => {
      this.atMs = Infinity;
      onDue();
    });
  }
}
