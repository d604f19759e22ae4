import type { StateError } from '#contracts';
import type { Clock } from '../ports';
import type { Work } from './fair-queue';
import { type QueueName, type QueueOptions, WaitingRoom } from './waiting-room';

/** Time for work before the event loop handles its other input. One piece of work may take longer. */
const TURN_MS = 5;
/** Work below this cost is light: it neither waits for a turn while the current one has time left, nor for a rest. */
export const LIGHT_MS = 0.5;
/**
 * A write needs several rounds of the event loop, and would wait for a long piece of work in each of them. So such a piece
 * is followed by a rest of half its time, in which only light work runs.
 */
const LONG_MS = 20;
const LONGEST_REST_MS = 50;

/** Shares the event loop: runs work in a fair order, a few milliseconds at a time, so that heartbeats and writes run in between. */
export class Turns {
  private readonly room: WaitingRoom;
  private readonly clock: Clock;
  private spentMs = 0;
  private isScheduled = false;
  private isResting = false;

  constructor(
    name: QueueName,
    options: QueueOptions,
    private readonly lightMs = LIGHT_MS,
  ) {
    this.room = new WaitingRoom(name, options);
    this.clock = options.clock;
  }

  get isEmpty(): boolean {
    return this.room.next === undefined;
  }

  /** Whether work may run at once, instead of in {@link run}. It needs no clock and no timer, so an idle node pays nothing. */
  pass(costMs: number): boolean {
    if (costMs >= this.lightMs || this.spentMs >= TURN_MS || !this.isEmpty) return false;
    this.spentMs += costMs;
    return true;
  }

  /** Calls `job` in a later turn. Rejects like {@link WaitingRoom.wait}. */
  run<Result>(work: Work, job: () => Result | Promise<Result>, deadlineMs?: number): Promise<Result> {
    const result = this.room.wait(work, job, deadlineMs);
    this.schedule();
    return result;
  }

  rejectAll(error: () => StateError): void {
    this.room.rejectAll(error);
  }

  /** The work that is due, unless it must wait for the end of a rest. */
  private get due(): Work | undefined {
    const { next } = this.room;
    return next !== undefined && this.isResting && next.costMs >= this.lightMs ? undefined : next;
  }

  private schedule(): void {
    if (this.isScheduled || this.isEmpty) return;
    this.isScheduled = true;
    this.clock.soon(() => this.turn());
  }

  private turn(): void {
    const { clock, room } = this;
    this.isScheduled = false;
    this.spentMs = 0;
    for (let work = this.due; work !== undefined && this.spentMs < TURN_MS; work = this.due) {
      const startMs = clock.monotonicMs();
      room.startNext();
      // The estimate includes the work that follows the job, such as sending a response.
      const tookMs = Math.max(clock.monotonicMs() - startMs, work.costMs);
      room.charge(work.caller, tookMs - work.costMs);
      this.spentMs += tookMs;
      if (tookMs >= LONG_MS && !this.isResting && !this.isEmpty) this.rest(tookMs);
    }
    if (this.due !== undefined) this.schedule();
  }

  private rest(workedMs: number): void {
    const end = (): void => {
      this.isResting = false;
      this.schedule();
    };
    this.isResting = true;
    // A timer that is set now would count the work that follows the job as rest.
    this.clock.soon(() => this.clock.after(Math.min(workedMs / 2, LONGEST_REST_MS), end));
  }
}
