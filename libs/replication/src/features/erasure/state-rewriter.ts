import type { GroupId, LogIndex, MemberId } from '#contracts';
import type { Clock, StateStore } from '../../ports';
import type { StateCopies, StateCopy } from '../../group/copies/state-copies';
import type { Driver } from '../../group/driver';
import type { Replica } from '../../group/replica';
import { UncertainInstall } from '../../group/uncertain-install';
import { rowPieces } from '../../row-pieces';
import { DoubledStore } from './doubled-store';
import { ReplacedStates, type ReplacedStatesOptions } from './replaced-states';

export interface StateRewriterOptions extends ReplacedStatesOptions {
  readonly driver: Driver;
  readonly member: MemberId;
  readonly stateCopies: StateCopies;
  readonly clock: Clock;
  /** Groups whose next state is being built on this node; one at a time for each group. */
  readonly building: Set<GroupId>;
  /** Called when the process must end. */
  readonly onFatal: (error: Error) => void;
  readonly onWarning: (what: string, error: Error) => void;
}

const FIRST_KEY = new Uint8Array([0]);
const AFTER_LAST_KEY = new Uint8Array([0xff]);

/**
 * Copies the state of a replica, row by row, into a new folder that replaces the old one. Deleted rows otherwise stay in
 * a store's files until these are merged, and their keys stay in its manifest for longer. Large values are shared with
 * the copy, so the deleted ones stay until `Checkpoints.wipe`.
 */
export class StateRewriter {
  private readonly rewritten = new WeakMap<Replica, LogIndex>();
  private readonly replaced: ReplacedStates;
  private stopped = false;

  constructor(private readonly options: StateRewriterOptions) {
    this.replaced = new ReplacedStates(options);
  }

  /**
   * Returns whether the replica is still here, and its files contain no row that was removed by this entry. Rejects
   * with `noRoom` if a copy of its state doesn't fit.
   */
  async rewriteThrough(replica: Replica, index: LogIndex): Promise<boolean> {
    const isRewritten = (): boolean => (this.rewritten.get(replica) ?? 0) >= index;
    if (!isRewritten()) await this.rewrite(replica);
    return isRewritten() && this.isHeld(replica);
  }

  /** Ends a copy in progress, and resolves once all replaced states are closed. */
  stop(): Promise<void> {
    this.stopped = true;
    return this.replaced.stop();
  }

  /** Copies a state into a new folder and installs the copy. */
  private async rewrite(replica: Replica): Promise<void> {
    const { member, stateCopies, building, onWarning } = this.options;
    const { group, applied } = replica;
    // A snapshot from the leader may have arrived while named snapshots were rewritten.
    if (building.has(group) || !this.isHeld(replica)) return;
    building.add(group);
    try {
      const next = await stateCopies.begin('erasure', group, member);
      if (!this.isHeld(replica)) return await next.abandon();
      const before = await this.copyAndInstall(replica, next);
      const deletion = this.replaced
        .delete(replica, before, next)
        .then(() => void this.rewritten.set(replica, applied))
        .catch((error: unknown) => onWarning('a replaced state was not deleted; retrying', error as Error))
        .finally(() => building.delete(group));
      // A long dump of this group must not delay the erasures of other groups.
      if (before.openReads === 0 || this.stopped) await deletion;
    } finally {
      if (!this.replaced.has(group)) building.delete(group);
    }
  }

  private async copyAndInstall(replica: Replica, next: StateCopy): Promise<StateStore> {
    const before = replica.store;
    const doubled = new DoubledStore(before, next.store);
    try {
      const rows = next.rowsFrom?.(before) ?? before.scan({ gte: FIRST_KEY, lt: AFTER_LAST_KEY });
      replica.swapStore(doubled);
      for (const piece of rowPieces(rows)) {
        doubled.copyRows(piece);
        await new Promise<void>((resolve) => this.options.clock.soon(resolve));
        if (!this.isHeld(replica)) throw new Error('the replica is being removed');
        next.checkRoom();
      }
      replica.applier.hold();
      await next.install();
    } catch (error) {
      if (error instanceof UncertainInstall) {
        this.options.onFatal(error);
        throw error;
      }
      replica.swapStore(before);
      replica.applier.resume();
      await next.abandon();
      throw error;
    }
    replica.swapStore(next.store);
    replica.applier.resume();
    return before;
  }

  private isHeld(replica: Replica): boolean {
    return !this.stopped && this.options.driver.get(replica.group) === replica;
  }
}
