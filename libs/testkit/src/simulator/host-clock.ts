import type { Clock } from '#replication';
import type { Life, Scheduler } from './scheduler';

/** The deviation of a machine's clocks from simulated time. */
export interface ClockError {
  /** Added to the monotonic clock to get the wall clock. Jumps simulate operators and time servers. */
  wallOffsetMs: number;
  /** Length of one second of this machine, in simulated seconds. */
  secondLength: number;
  /** Keeps the clocks continuous when their rate changes. */
  shiftMs?: number;
}

/** Changes the rate of a machine's clocks from now on. */
export function changeRate(error: ClockError, nowMs: number, secondLength: number): void {
  error.shiftMs = (error.shiftMs ?? 0) + nowMs / error.secondLength - nowMs / secondLength;
  error.secondLength = secondLength;
}

/** The clock of one process of a node. */
export class HostClock implements Clock {
  constructor(
    private readonly scheduler: Scheduler,
    private readonly life: Life,
    private readonly error: ClockError,
    private readonly turnMs = 0,
  ) {}

  wallMs(): number {
    return Math.floor(this.monotonicMs() + this.error.wallOffsetMs);
  }

  monotonicMs(): number {
    return this.scheduler.nowMs / this.error.secondLength + (this.error.shiftMs ?? 0);
  }

  after(delayMs: number, task: () => void): () => void {
    return this.scheduler.after(delayMs * this.error.secondLength, 'timer', task, this.life, 'timer');
  }

  soon(task: () => void): void {
    this.scheduler.after(this.turnMs, 'turn', task, this.life, 'soon');
  }
}
