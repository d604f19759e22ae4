import type { GroupId, LogIndex } from '#contracts';
import type { Clock, NextGeneration, StateStore, StateStores } from '../../ports';
import type { Driver } from '../../group/driver';
import type { Replica } from '../../group/replica';
import { UncertainInstall } from '../../group/uncertain-install';
import { DoubledStore } from './doubled-store';

export interface StateRewriterOptions {
  readonly driver: Driver;
  readonly stores: StateStores;
  readonly clock: Clock;
  /** Groups whose next state is being built on this node; one at a time for each group. */
  readonly building: Set<GroupId>;
  /** Called when the process must end. */
  readonly onFatal: (error: Error) => void;
}

/** Rows that are copied without a break, so that nothing waits for long. */
const PIECE_ROWS = 512;
const PIECE_BYTES = 1_048_576;
const FIRST_KEY = new Uint8Array([0]);
const AFTER_LAST_KEY = new Uint8Array([0xff]);
/** Maximum time that open reads of a replaced state get to complete. */
const READERS_MS = 60_000;
const LOOK_AGAIN_MS = 50;

/**
 * Copies the state of a replica, row by row, into a new folder that replaces the old one. Deleted rows otherwise stay in
 * a store's files until these are merged, and their keys stay in its manifest for longer.
 */
export class StateRewriter {
  private readonly rewritten = new WeakMap<Replica, LogIndex>();
  private stopped = false;

  constructor(private readonly options: StateRewriterOptions) {}

  /** Returns whether the replica is still here, and its files contain no row that was removed by this entry. */
  async rewriteThrough(replica: Replica, index: LogIndex): Promise<boolean> {
    if ((this.rewritten.get(replica) ?? 0) < index) {
      const at = replica.applied;
      if (!(await this.rewrite(replica))) return false;
      this.rewritten.set(replica, at);
    }
    return this.isHeld(replica);
  }

  stop(): void {
    this.stopped = true;
  }

  /** Copies a state into a new folder and installs the copy; returns whether that was completed. */
  private async rewrite(replica: Replica): Promise<boolean> {
    const { stores, building } = this.options;
    const { group } = replica;
    // A snapshot from the leader may have arrived while named snapshots were rewritten.
    if (building.has(group) || !this.isHeld(replica)) return false;
    building.add(group);
    try {
      const next = await stores.begin(group);
      if (!this.isHeld(replica)) {
        await next.abandon();
        return false;
      }
      const before = await this.copyAndInstall(replica, next);
      await this.waitForReaders(before);
      await before.close();
      await next.cleanUp();
      return true;
    } finally {
      building.delete(group);
    }
  }

  private async copyAndInstall(replica: Replica, next: NextGeneration): Promise<StateStore> {
    const before = replica.store;
    const doubled = new DoubledStore(before, next.store);
    const rows = before.scan({ gte: FIRST_KEY, lt: AFTER_LAST_KEY })[Symbol.iterator]();
    replica.swapStore(doubled);
    try {
      while (this.copyPiece(rows, doubled)) {
        await new Promise<void>((resolve) => this.options.clock.soon(resolve));
        if (!this.isHeld(replica)) throw new Error('the replica is being removed');
      }
      replica.applier.hold();
      await next.install();
    } catch (error) {
      if (error instanceof UncertainInstall) {
        this.options.onFatal(error);
        throw error;
      }
      rows.return?.();
      replica.swapStore(before);
      replica.applier.resume();
      await next.abandon();
      throw error;
    }
    replica.swapStore(next.store);
    replica.applier.resume();
    return before;
  }

  private copyPiece(rows: Iterator<readonly [Uint8Array, Uint8Array]>, into: DoubledStore): boolean {
    const piece: (readonly [Uint8Array, Uint8Array])[] = [];
    let isMore = true;
    let bytes = 0;
    while (isMore && piece.length < PIECE_ROWS && bytes < PIECE_BYTES) {
      const row = rows.next();
      if (row.done === true) isMore = false;
      else {
        piece.push(row.value);
        bytes += row.value[1].length;
      }
    }
    into.copyRows(piece);
    return isMore;
  }

  private async waitForReaders(store: StateStore): Promise<void> {
    const { clock } = this.options;
    const deadlineMs = clock.monotonicMs() + READERS_MS;
    while (store.openReads > 0 && !this.stopped && clock.monotonicMs() < deadlineMs) {
      await new Promise<void>((resolve) => clock.after(LOOK_AGAIN_MS, resolve));
    }
  }

  private isHeld(replica: Replica): boolean {
    return !this.stopped && this.options.driver.get(replica.group) === replica;
  }
}
