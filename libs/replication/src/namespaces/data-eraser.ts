import type { GroupId, LogIndex } from '#contracts';
import { type ErasureRound, isRoundOpen, readErasureRound } from '#state-machine';
import type { Driver } from '../replica/driver';
import type { Directory } from '../cluster/directory';
import type { Clock, LogStore, NextGeneration, StateStore, StateStores } from '../ports';
import type { Replica } from '../replica/replica';
import { UncertainInstall } from '../replica/uncertain-install';
import { DoubledStore } from './doubled-store';

export interface DataEraserOptions {
  readonly driver: Driver;
  readonly directory: Directory;
  readonly stores: StateStores;
  readonly log: LogStore;
  readonly clock: Clock;
  /** Groups whose next state is being built on this node; one at a time for each group. */
  readonly building: Set<GroupId>;
  /** Whether a replica is being deleted. Its leftovers in the log are purged only after that. */
  readonly isGivingUp: () => boolean;
  /**
   * Deletes named snapshots that hold the group as it was before an entry, if there is a newer one. Resolves with
   * whether none is left. Keeps those from before the commit position `since`.
   */
  readonly forgetSnapshots: (group: GroupId, before: LogIndex, since: number) => Promise<boolean>;
  /** The same for backups. */
  readonly forgetBackups: (group: GroupId, before: LogIndex) => Promise<boolean>;
  readonly onWarning: (what: string, error: Error) => void;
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
 * Erases from this node's disk everything that groups have deleted from their states, such as namespaces that have
 * moved away. Deleted rows stay in a store's files until these are merged, their keys stay in its manifest for longer,
 * and log entries stay until their segments are deleted. So the state is copied, row by row, into a new folder that
 * replaces the old one; the log is trimmed and its remaining entries are written again; and older named snapshots are
 * deleted once there is a newer one. The records of removed replicas are erased from the log, too.
 *
 * The progress is only kept in memory, as {@link Replica.scrubbedTo}. After a restart the node repeats the work if a
 * namespace or an erasure still waits for it.
 */
export class DataEraser {
  /** Whether old named snapshots have to stay because there is no newer one. */
  awaitsSnapshot = false;
  /** Set when a leader waits for this node to confirm an erasure, perhaps of a group without a replica here. */
  isConfirming = false;
  private readonly rewritten = new WeakMap<Replica, LogIndex>();
  private run: Promise<void> | undefined;
  private stopped = false;

  constructor(private readonly options: DataEraserOptions) {}

  /** Starts on the next replica that has something to erase, unless one is under way. */
  step(): void {
    if (this.run !== undefined || this.stopped) return;
    const work = this.nextWork();
    if (work === undefined) return;
    this.run = work()
      .then(() => undefined)
      .catch((error: unknown) => {
        if (!this.stopped)
          this.options.onWarning('erasing moved or deleted data failed; retrying', error as Error);
      })
      .finally(() => (this.run = undefined));
  }

  /** Resolves once no work is under way. */
  async stop(): Promise<void> {
    this.stopped = true;
    await this.run;
  }

  private nextWork(): (() => Promise<unknown>) | undefined {
    const { directory, driver, building, log, isGivingUp } = this.options;
    for (const { scrubbing } of directory.unsettled()) {
      for (const { group, index, keepsBackups = false } of scrubbing) {
        const replica = driver.get(group);
        if (replica === undefined || building.has(group)) continue;
        if ((keepsBackups ? replica.clearedTo : replica.scrubbedTo) < index && replica.releasable >= index)
          return () => this.scrub(replica, index, keepsBackups);
      }
    }
    for (const replica of driver.all()) {
      const round = readErasureRound(replica.store);
      if (!isRoundOpen(round) || building.has(replica.group)) continue;
      if (replica.erasedTo < round.index && replica.releasable >= round.index)
        return () => this.erase(replica, round);
    }
    this.awaitsSnapshot = false;
    const isWaitedFor = directory.unsettled().next().done !== true || this.isConfirming;
    this.isConfirming = false;
    const isDue = log.holdsForgotten || (log.holdsAside && isWaitedFor);
    return isDue && !isGivingUp() ? () => log.purge() : undefined;
  }

  private async scrub(replica: Replica, to: LogIndex, keepsBackups: boolean): Promise<void> {
    const { forgetSnapshots, forgetBackups } = this.options;
    const { group } = replica;
    this.awaitsSnapshot = !(
      (await forgetSnapshots(group, to, 0)) &&
      (keepsBackups || (await forgetBackups(group, to)))
    );
    if (this.awaitsSnapshot || !(await this.replaceFiles(replica, to))) return;
    if (keepsBackups) replica.clearedTo = to;
    else replica.scrubbedTo = to;
  }

  /** Backups stay: any client can start an erasure, and must not destroy the backups of all others. */
  private async erase(replica: Replica, { index, since }: ErasureRound): Promise<void> {
    this.awaitsSnapshot = !(await this.options.forgetSnapshots(replica.group, index, since));
    if (!this.awaitsSnapshot && (await this.replaceFiles(replica, index))) replica.erasedTo = index;
  }

  /** Returns whether the state and the log no longer contain anything that was removed by this entry. */
  private async replaceFiles(replica: Replica, to: LogIndex): Promise<boolean> {
    const { log } = this.options;
    const { group } = replica;
    if ((this.rewritten.get(replica) ?? 0) < to) {
      const at = replica.applied;
      if (!(await this.rewrite(replica))) return false;
      this.rewritten.set(replica, at);
    }
    if (!this.isHeld(replica)) return false;
    const floor = log.state(group)?.floorIndex ?? 0;
    // The new state contains these entries and became durable when it was installed.
    if (to > floor && log.term(group, to) !== undefined) log.compact(group, to);
    return log.purge();
  }

  /** Copies a state into a new folder and installs the copy; returns whether that was completed. */
  private async rewrite(replica: Replica): Promise<boolean> {
    const { stores, building } = this.options;
    const { group } = replica;
    // A snapshot from the leader may have arrived while old named snapshots were deleted.
    if (building.has(group) || !this.isHeld(replica)) return false;
    building.add(group);
    try {
      const next = await stores.begin(group);
      if (!this.isHeld(replica)) {
        await next.abandon();
        return false;
      }
      const before = await this.exchange(replica, next);
      await this.waitForReaders(before);
      await before.close();
      await next.cleanUp();
      return true;
    } finally {
      building.delete(group);
    }
  }

  private async exchange(replica: Replica, next: NextGeneration): Promise<StateStore> {
    const before = replica.store;
    const doubled = new DoubledStore(before, next.store);
    const rows = before.scan({ gte: FIRST_KEY, lt: AFTER_LAST_KEY })[Symbol.iterator]();
    replica.exchangeState(doubled);
    try {
      while (this.copyPiece(rows, doubled)) {
        await new Promise<void>((resolve) => this.options.clock.soon(resolve));
        if (!this.isHeld(replica)) throw new Error('the replica is being removed');
      }
      replica.holdApplying();
      await next.install();
    } catch (error) {
      if (error instanceof UncertainInstall) {
        this.options.onFatal(error);
        throw error;
      }
      rows.return?.();
      replica.exchangeState(before);
      replica.resumeApplying();
      await next.abandon();
      throw error;
    }
    replica.exchangeState(next.store);
    replica.resumeApplying();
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
