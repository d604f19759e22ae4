import type { LogIndex, Term } from '#contracts';
import type { RoomRequest } from '../../disk/disk-account';
import type { MeasuredSize } from '../../group/copies/copy-sizes';
import type { Replica } from '../../group/replica';
import type { CopyWork } from '../../protocol/disk-reports';
import type { MemberRooms } from './member-rooms';

/** A copy into a namespace of a group, through that group's log. */
export interface LogCopyPlan {
  readonly work: CopyWork;
  readonly ns: string;
  /** The sum of the bytes of its steps. */
  readonly stepsBytes: number;
  /** The room that it takes in the state and in the log of each member. */
  readonly bytes: number;
  readonly logBytes: number;
  readonly mayUseMargin?: boolean | undefined;
  /** Set if a refusal of this plan is followed by a more exact one. */
  readonly isUpperBound?: boolean | undefined;
}

/** Plans a copy whose steps carry the measured pages. */
export function planOf(work: CopyWork, ns: string, size: MeasuredSize): LogCopyPlan {
  const { bytes, compactionBytes, sentBytes } = size;
  return { work, ns, stepsBytes: sentBytes, bytes: bytes + compactionBytes, logBytes: sentBytes };
}

export interface LogCopyOptions {
  readonly replica: Replica;
  readonly members: MemberRooms;
  readonly newId: () => string;
  /** The members confirm their room again after steps of this size, however soon that is. */
  readonly confirmedBytes: number;
}

/** A copy that outgrows its plan reserves this share of the excess in addition, each time. */
const EXTENSION_SHARE = 1 / 4;
/** Without a plan, the room for the bytes of a step: they gain further rows, and need room for compactions. */
const UNPLANNED_FACTOR = 2;

/** The reservations of one copy on the disks of all members of a group. The leader holds them within one term. */
export class LogCopy {
  readonly term: Term;
  /** Names the reservations while the members hold them. */
  private id: string | undefined;
  private spentBytes = 0;
  private remainingBytes: number;
  private unconfirmedBytes = 0;
  private lastStep: Promise<unknown> = Promise.resolve();
  /** Resolves once all counted steps are applied here, or have failed. */
  private allSteps: Promise<void> = Promise.resolve();

  constructor(
    private readonly plan: LogCopyPlan,
    private readonly options: LogCopyOptions,
  ) {
    this.term = options.replica.term;
    this.remainingBytes = plan.stepsBytes;
  }

  get hasBegun(): boolean {
    return this.spentBytes > 0;
  }

  get isSpent(): boolean {
    return this.remainingBytes <= 0;
  }

  /** Reserves the room that remains to be used, or confirms it. Rejects with `noRoom`, and then holds none. */
  async hold(after?: LogIndex): Promise<void> {
    const { replica, members, newId } = this.options;
    const request = this.request();
    // Background work asks again and again. It must not take room on one node that it can't use on another.
    if (this.id === undefined && this.isBackground)
      await members.askAll(replica, { action: 'check', request });
    const id = (this.id ??= newId());
    try {
      await members.askAll(replica, { action: 'hold', id, request, after });
    } catch (error) {
      if (this.id === id) this.release();
      throw error;
    }
  }

  /** Counts a step before it enters the log, and returns the function to call at its end. Rejects with `noRoom`. */
  spend(stepBytes: number): Promise<() => void> {
    // A step must not pass while an earlier one waits for the members to confirm their room.
    const step = this.lastStep.then(() => this.spendInTurn(stepBytes));
    this.lastStep = step.catch(() => undefined);
    return step;
  }

  private async spendInTurn(stepBytes: number): Promise<() => void> {
    if (stepBytes > this.remainingBytes) {
      this.release();
      const excessBytes = this.spentBytes - this.plan.stepsBytes;
      const leastBytes = this.hasBegun ? this.options.confirmedBytes : 0;
      this.remainingBytes = Math.max(stepBytes, leastBytes, excessBytes * EXTENSION_SHARE);
    }
    if (this.id === undefined || this.unconfirmedBytes >= this.options.confirmedBytes) {
      // The free space of a member only shows the steps that it has applied.
      await this.allSteps;
      await this.hold(this.hasBegun ? this.options.replica.applied : undefined);
      this.unconfirmedBytes = 0;
    }
    this.spentBytes += stepBytes;
    this.unconfirmedBytes += stepBytes;
    this.remainingBytes -= stepBytes;
    let end = (): void => undefined;
    const ended = new Promise<void>((resolve) => (end = resolve));
    this.allSteps = this.allSteps.then(() => ended);
    return end;
  }

  /** After a refusal, the next step has to reserve its room again. */
  renew(): void {
    if (this.id !== undefined) this.hold().catch(() => undefined);
  }

  release(): void {
    const { replica, members } = this.options;
    if (this.id !== undefined) void members.askAll(replica, { action: 'release', id: this.id });
    this.id = undefined;
  }

  private get isBackground(): boolean {
    return this.plan.work === 'move' || this.plan.work === 'index';
  }

  private request(): RoomRequest {
    const { work, ns, stepsBytes, bytes, logBytes, mayUseMargin } = this.plan;
    const { remainingBytes } = this;
    const share = remainingBytes / stepsBytes;
    const isPlanned = stepsBytes > 0;
    return {
      work,
      group: this.options.replica.group,
      // The target of a fork or a merge may have no settings, and then no other region may learn its name.
      ns: this.isBackground ? ns : undefined,
      bytes: isPlanned ? bytes * share : remainingBytes * UNPLANNED_FACTOR,
      logBytes: isPlanned ? logBytes * share : remainingBytes,
      mayUseMargin,
      isUpperBound: this.hasBegun ? undefined : this.plan.isUpperBound,
    };
  }
}
