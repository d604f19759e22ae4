import type { GroupId } from '#contracts';
import type { DamagedGroups } from '../../group/damaged-groups';
import type { Replica } from '../../group/replica';
import type { Clock, NextGeneration, StateStore } from '../../ports';
import { appliesNothing } from '../../protocol/health';

export interface ReplacedStatesOptions {
  readonly clock: Clock;
  readonly damaged: DamagedGroups;
  /** Maximum time that open reads of a replaced state get to complete. */
  readonly erasureReaderWaitMs: number;
}

const LOOK_AGAIN_MS = 50;

/**
 * Deletes the states that an erasure has replaced, once their dumps, snapshots and other reads have ended. Until then
 * their files contain the erased data, so the node doesn't confirm the erasure.
 *
 * This is no job: a stop cancels jobs, but must complete these deletions.
 */
export class ReplacedStates {
  private readonly deletions = new Map<GroupId, Promise<void>>();
  private isStopped = false;

  constructor(private readonly options: ReplacedStatesOptions) {}

  has(group: GroupId): boolean {
    return this.deletions.has(group);
  }

  /** Resolves once the files of `before` are gone. */
  delete(replica: Replica, before: StateStore, next: NextGeneration): Promise<void> {
    const deletion = this.waitForReaders(replica, before)
      .then(() => before.close())
      .then(() => next.cleanUp())
      .finally(() => this.deletions.delete(replica.group));
    this.deletions.set(replica.group, deletion);
    return deletion;
  }

  /** Cuts the remaining reads, and resolves once all replaced states are closed. */
  async stop(): Promise<void> {
    this.isStopped = true;
    await Promise.allSettled(this.deletions.values());
  }

  private async waitForReaders(replica: Replica, store: StateStore): Promise<void> {
    const { clock, erasureReaderWaitMs } = this.options;
    const deadlineMs = clock.monotonicMs() + erasureReaderWaitMs;
    const mayWait = (): boolean =>
      !this.isStopped && clock.monotonicMs() < deadlineMs && !this.needsAnotherState(replica);
    while (store.openReads > 0 && mayWait())
      await new Promise<void>((resolve) => clock.after(LOOK_AGAIN_MS, resolve));
  }

  /** A replica can't be repaired, opened again or sent a state while it has two. */
  private needsAnotherState({ group, health }: Replica): boolean {
    return this.options.damaged.has(group) || appliesNothing(health) || health === 'behind';
  }
}
