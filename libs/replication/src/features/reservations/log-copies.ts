import type { CommandOutcome } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import { type CopyStep, copyStepOf } from '../../group/command-rules';
import type { NextStage, Proposal, Stage } from '../../group/proposals';
import type { Replica } from '../../group/replica';
import { LogCopy, type LogCopyPlan } from './log-copy';
import type { MemberRooms } from './member-rooms';

type CopyTarget = Pick<LogCopyPlan, 'work' | 'ns'>;

interface KnownCopy {
  readonly replica: Replica;
  readonly copy: LogCopy;
  usedMs: number;
}

/** A copy without a step for this long has ended: for example, the node that ran a fork has died. */
const IDLE_MS = 10_000;
/** The members confirm their room this often while a copy writes as much as the low-water mark. */
const CONFIRMATIONS = 4;
const ASK_AGAIN_MS = 100;
const UNPLANNED = { stepsBytes: 0, bytes: 0, logBytes: 0 };

/**
 * The copies through the logs of the groups that this node leads.
 *
 * Invariant: no command that `command-rules.ts` marks as a copy enters a log without room on the disks of all members
 * that respond. A feature reserves its whole copy with {@link reserve}, so that it doesn't begin in vain. Without that,
 * the {@link stage} reserves the room piece by piece.
 */
export class LogCopies {
  private readonly copies = new Map<string, KnownCopy>();

  constructor(
    private readonly context: Pick<NodeContext, 'driver' | 'clock' | 'log'>,
    private readonly members: MemberRooms,
    private readonly newId: () => string,
  ) {}

  /** Replaces the reservation of an earlier copy of this kind into the namespace. Rejects with `noRoom`. */
  async reserve(replica: Replica, plan: LogCopyPlan): Promise<void> {
    this.release(replica, plan);
    const copy = this.newCopy(replica, plan);
    if (!copy.isSpent) await copy.hold();
    this.keep(replica, plan, copy);
  }

  release(replica: Replica, target: CopyTarget): void {
    this.end(keyOf(replica, target));
  }

  stage(replica: Replica): Stage {
    return {
      admit: (proposal, next) => {
        const step = copyStepOf(proposal);
        return step === undefined ? undefined : this.pass(replica, step, proposal, next);
      },
    };
  }

  tick(): void {
    const { driver, clock } = this.context;
    for (const [key, { replica, copy, usedMs }] of this.copies) {
      const leads = driver.get(replica.group) === replica && replica.isLeader && replica.term === copy.term;
      if (leads && clock.monotonicMs() - usedMs < IDLE_MS) copy.renew();
      else this.end(key);
    }
  }

  private async pass(
    replica: Replica,
    step: CopyStep,
    proposal: Proposal,
    next: NextStage,
  ): Promise<CommandOutcome> {
    const { work, ns } = step;
    const copy =
      this.copies.get(keyOf(replica, step))?.copy ?? this.newCopy(replica, { work, ns, ...UNPLANNED });
    // A merge is a single command.
    if (work !== 'merge') this.keep(replica, step, copy);
    const endStep = await this.spend(copy, step.bytes, proposal.deadlineMs);
    try {
      return await next(proposal);
    } finally {
      endStep();
      if (copy.isSpent) copy.release();
    }
  }

  /** A copy that has begun waits for half of its step's time, because trimming the log may soon free some room. */
  private async spend(copy: LogCopy, stepBytes: number, deadlineMs: number): Promise<() => void> {
    const { clock } = this.context;
    const untilMs = (clock.monotonicMs() + deadlineMs) / 2;
    for (;;) {
      try {
        return await copy.spend(stepBytes);
      } catch (error) {
        if (!copy.hasBegun || clock.monotonicMs() >= untilMs) throw error;
      }
      await new Promise<void>((resolve) => clock.after(ASK_AGAIN_MS, resolve));
    }
  }

  private newCopy(replica: Replica, plan: LogCopyPlan): LogCopy {
    const { members, newId } = this;
    const confirmedBytes = this.context.log.stats().lowWaterBytes / CONFIRMATIONS;
    return new LogCopy(plan, { replica, members, newId, confirmedBytes });
  }

  private keep(replica: Replica, target: CopyTarget, copy: LogCopy): void {
    const key = keyOf(replica, target);
    if (this.copies.get(key)?.copy !== copy) this.end(key);
    this.copies.set(key, { replica, copy, usedMs: this.context.clock.monotonicMs() });
  }

  private end(key: string): void {
    this.copies.get(key)?.copy.release();
    this.copies.delete(key);
  }
}

function keyOf({ group }: Replica, { work, ns }: CopyTarget): string {
  return `${group} ${work} ${ns}`;
}
