import type { CommandOutcome } from '#contracts';
import { readRewind, rewindingNamespaces, waitsForRewinds } from '#state-machine';
import { moved } from '../../errors';
import type { NextStage, Proposal, Stage } from '../../group/proposals';
import type { Replica } from '../../group/replica';
import { type Pace, STEP_PACE } from '../../jobs/pace';
import type { Pass } from '../../jobs/pass';
import { RewindSteps, type RewindStepsOptions } from './rewind-steps';

/** Clients wait for a rewind, so it pauses less than other work. */
const PACE: Pace = { ...STEP_PACE, factor: 1 };

/**
 * The rewinds of one group, at its leader. As a stage, it makes the router repeat the writes of their namespaces. The
 * state machine enforces the lock, so a write that passes too early only gets `not_ready`.
 */
export class GroupRewinds implements Stage {
  private readonly beginning = new Set<string>();
  private readonly running = new Map<string, RewindSteps>();

  constructor(
    private readonly options: RewindStepsOptions,
    private readonly replica: Replica,
    private readonly onBegun: () => void,
  ) {}

  get isDue(): boolean {
    return this.running.size > 0 || this.stored().length > 0;
  }

  admit(proposal: Proposal, next: NextStage): Promise<CommandOutcome> | undefined {
    const { command } = proposal;
    if (!waitsForRewinds(command)) return undefined;
    const { ns } = command;
    if (this.beginning.has(ns) || this.running.has(ns)) throw moved();
    if (command.kind !== 'rewind' || command.atSeq === undefined) return undefined;
    this.beginning.add(ns);
    return next(proposal).finally(() => {
      this.beginning.delete(ns);
      this.add(ns);
      this.onBegun();
    });
  }

  /** Takes steps of all rewinds in turn, so that a large one delays no other. A failed one continues at the next call. */
  async run(pass: Pass): Promise<void> {
    for (let hasProgressed = true; hasProgressed;) {
      hasProgressed = false;
      if (!pass.isCancelled) for (const ns of this.stored()) this.add(ns);
      for (const [ns, steps] of this.running) if (await this.advance(pass, ns, steps)) hasProgressed = true;
    }
  }

  private stored(): readonly string[] {
    return this.replica.isReadyLeader ? [...rewindingNamespaces(this.replica.store)] : [];
  }

  private add(ns: string): void {
    if (!this.running.has(ns)) this.running.set(ns, new RewindSteps(this.options, this.replica, ns));
  }

  private async advance(pass: Pass, ns: string, steps: RewindSteps): Promise<boolean> {
    const { replica } = this;
    const { clock } = this.options;
    const rewind = !pass.isCancelled && replica.proposals.accepts(ns) && readRewind(replica.store, ns);
    if (!rewind) {
      steps.releaseRoom();
      this.running.delete(ns);
      return false;
    }
    const startMs = clock.monotonicMs();
    const startIndex = replica.applied;
    try {
      await steps.take(rewind);
    } catch (error) {
      pass.tolerate(error);
      steps.releaseRoom();
      return false;
    }
    const hasOtherWrites = replica.applied > startIndex + 1;
    // After a cancellation, the next turn releases the room.
    if (hasOtherWrites) await pass.rest(startMs, PACE).catch(pass.tolerate);
    return true;
  }
}
