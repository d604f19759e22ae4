import { StateError } from '#contracts';
import type { Work } from './fair-queue';
import { LIGHT_MS } from './turns';
import { type QueueName, type QueueOptions, WaitingRoom } from './waiting-room';

/** The time that a command should spend behind others, in addition to the time that it takes alone. */
const TARGET_MS = 50;
/** Bounds of the window, in estimated processing time. The upper one is enough for a quorum on another continent. */
const SMALLEST_MS = 1;
const INITIAL_MS = 20;
const LARGEST_MS = 1_000;
/** Room beyond the window for light commands, so that they need not wait until a heavy one is committed. */
const RESERVE_MS = 10;

export interface Commit<Result> extends Work {
  /** Appends or forwards the command. It must not throw. */
  readonly commit: () => Promise<Result>;
  /** Work that remains for this node after the result. A heavy command keeps its place in the window until then. */
  readonly applied?: ((result: Result) => Promise<void>) | undefined;
}

/**
 * Limits the commands that are on their way through a group's log, where they can't be reordered. The others wait in a fair
 * order. One command is always admitted.
 *
 * Estimates of work are rough, and machines differ. So the window follows the measured delay, as in LEDBAT (RFC 6817): it
 * shrinks while commands take {@link TARGET_MS} longer than one that is alone, and grows while they don't. The round trip
 * to a distant quorum and the sync of a slow disk are part of both times, and so don't shrink it.
 */
export class CommitWindow {
  private readonly room: WaitingRoom;
  private sizeMs = INITIAL_MS;
  private running = 0;
  /** The cost of the running commands in the window, and of those in the reserve. */
  private readonly usedMs = { window: 0, reserve: 0 };
  /** The time of the last command that was alone, or of a quicker one since then. */
  private baseMs = Infinity;

  constructor(
    name: QueueName,
    private readonly options: QueueOptions,
  ) {
    this.room = new WaitingRoom(name, options);
  }

  /** Starts a command once there is room. Rejects like {@link WaitingRoom.wait}. */
  admit<Result>(command: Commit<Result>, deadlineMs: number): Promise<Result> {
    if (this.room.next === undefined && this.fits(command)) return this.start(command);
    const result = this.room.wait(command, () => this.start(command), deadlineMs);
    this.startWaiting();
    return result;
  }

  /** Starts all waiting commands, for example so that they are routed to a new leader. */
  release(): void {
    while (this.room.next !== undefined) this.room.startNext();
  }

  private get isFull(): boolean {
    return this.running > 0 && this.usedMs.window >= this.sizeMs;
  }

  private fits({ costMs }: Work): boolean {
    return !this.isFull || (costMs < LIGHT_MS && this.usedMs.reserve < RESERVE_MS);
  }

  private startWaiting(): void {
    for (let work = this.room.next; work !== undefined && this.fits(work); work = this.room.next)
      this.room.startNext();
  }

  private start<Result>({ costMs, commit, applied }: Commit<Result>): Promise<Result> {
    const { clock } = this.options;
    const part = this.isFull ? 'reserve' : 'window';
    const isAlone = this.running === 0;
    const startMs = clock.monotonicMs();
    this.running += 1;
    this.usedMs[part] += costMs;
    const end = (): void => {
      this.running -= 1;
      this.usedMs[part] -= costMs;
      this.startWaiting();
    };
    const result = commit();
    (applied === undefined || costMs < LIGHT_MS ? result : result.then(applied)).then(
      () => {
        this.adapt(costMs, clock.monotonicMs() - startMs, isAlone);
        end();
      },
      (error: unknown) => {
        // A later limit, such as that of the leader's memory, would refuse the waiting commands one after another.
        if (error instanceof StateError && error.code === 'overloaded')
          this.sizeMs = Math.max(SMALLEST_MS, Math.min(this.sizeMs, this.usedMs.window - costMs));
        end();
      },
    );
    return result;
  }

  /** Over the commands of one window, it at most doubles or halves. It only grows while commands wait for it. */
  private adapt(costMs: number, tookMs: number, wasAlone: boolean): void {
    this.baseMs = wasAlone ? tookMs : Math.min(this.baseMs, tookMs);
    const delayMs = tookMs - this.baseMs;
    // The effect of a change is seen one round trip later. Larger steps would make a window with a distant quorum oscillate.
    const gain =
      delayMs < TARGET_MS / 10 ? 1 : Math.max(-0.5, (TARGET_MS - delayMs) / (TARGET_MS + this.baseMs));
    if (gain > 0 && this.room.next === undefined) return;
    this.sizeMs = Math.min(LARGEST_MS, Math.max(SMALLEST_MS, this.sizeMs + gain * costMs));
  }
}
