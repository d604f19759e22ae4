import { StateError } from '#contracts';
import type { Clock } from '../ports';
import { type Pace, pauseAfter } from './pace';

export type JobClock = Pick<Clock, 'monotonicMs' | 'after' | 'soon'>;

const KEPT_ERRORS = 16;

/** One call of a job's function for one subject. Its texts reach operators, so they must not name objects. */
export class Pass {
  /** For example, `3 of 8 files`. */
  progress: string | undefined;
  /** See {@link waitFor}. A pass that has waited clears it when it continues. */
  reason: string | undefined;
  /** The first arguments of {@link tolerate}. */
  readonly tolerated: unknown[] = [];
  private wasCancelled = false;
  private readonly sleepers = new Set<() => void>();

  constructor(
    private readonly clock: JobClock,
    private readonly holds: () => boolean,
  ) {}

  /** Whether the node stops, or has lost the subject. The pass should then end, and its error is not reported. */
  get isCancelled(): boolean {
    return (this.wasCancelled ||= !this.holds());
  }

  /** Reports the error of one item, so that the pass can continue with the others. It causes no backoff. */
  readonly tolerate = (error: unknown): void => {
    if (this.tolerated.length < KEPT_ERRORS) this.tolerated.push(error);
  };

  /** Reports work that has to wait, until the next pass ends. For example, `group 2 has no leader`. */
  waitFor(reason: string): void {
    this.reason = reason;
  }

  throwIfCancelled(): void {
    if (this.isCancelled) throw new StateError('not_ready', 'The job was cancelled.');
  }

  /** Rejects if the pass is cancelled by then. */
  async sleep(ms: number): Promise<void> {
    this.throwIfCancelled();
    await new Promise<void>((resolve) => {
      const wake = (): void => {
        cancelTimer();
        this.sleepers.delete(wake);
        resolve();
      };
      const cancelTimer = this.clock.after(ms, wake);
      this.sleepers.add(wake);
    });
    this.throwIfCancelled();
  }

  /** Leaves time for other work after a step that has just ended. Rejects like {@link sleep}. */
  rest(stepStartMs: number, pace: Pace): Promise<void> {
    return this.sleep(pauseAfter(this.clock.monotonicMs() - stepStartMs, pace));
  }

  /** Waits for the next turn of the event loop. Rejects like {@link sleep}. */
  async nextTurn(): Promise<void> {
    await new Promise<void>((resolve) => this.clock.soon(resolve));
    this.throwIfCancelled();
  }

  /** Ends its sleeps at once. */
  cancel(): void {
    this.wasCancelled = true;
    for (const wake of this.sleepers) wake();
  }
}
