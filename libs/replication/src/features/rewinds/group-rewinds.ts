import { type CommandOutcome, StateError } from '#contracts';
import { readRewind, rewindingNamespaces, waitsForRewinds } from '#state-machine';
import { moved } from '../../errors';
import type { NextStage, Proposal, Stage } from '../../group/proposals';
import type { Replica } from '../../group/replica';
import type { ReplicaJobs } from '../../group/replica-jobs';
import { pauseAfter } from '../../group/step-pace';
import { RewindSteps, type RewindStepsOptions } from './rewind-steps';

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
    private readonly jobs: Pick<ReplicaJobs, 'holds' | 'start'>,
  ) {}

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
      this.jobs.start(this.replica);
    });
  }

  /** Takes steps of all rewinds in turn, so that a large one delays no other. A failed one continues at the next call. */
  async run(): Promise<void> {
    for (let hasProgressed = true; hasProgressed;) {
      hasProgressed = false;
      if (this.isLeading) for (const ns of rewindingNamespaces(this.replica.store)) this.add(ns);
      for (const [ns, steps] of this.running) if (await this.advance(ns, steps)) hasProgressed = true;
    }
  }

  private get isLeading(): boolean {
    return this.replica.isReadyLeader && this.jobs.holds(this.replica);
  }

  private add(ns: string): void {
    if (!this.running.has(ns)) this.running.set(ns, new RewindSteps(this.options, this.replica, ns));
  }

  private async advance(ns: string, steps: RewindSteps): Promise<boolean> {
    const { replica } = this;
    const { clock } = this.options;
    const rewind = this.isLeading && replica.proposals.accepts(ns) && readRewind(replica.store, ns);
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
      if (!(error instanceof StateError)) throw error;
      steps.releaseRoom();
      return false;
    }
    const tookMs = clock.monotonicMs() - startMs;
    // Clients wait for a rewind, so it pauses less than background work.
    const pauseMs = Math.min(tookMs, pauseAfter({ tookMs, others: replica.applied - startIndex - 1 }));
    if (pauseMs > 0) await new Promise<void>((resolve) => clock.after(pauseMs, resolve));
    return true;
  }
}
