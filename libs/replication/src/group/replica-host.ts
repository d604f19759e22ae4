import {
  type ChangeBatch,
  type ErrorCode,
  type GroupId,
  type MemberId,
  META_GROUP,
  type SnapshotCommand,
  type Term,
} from '#contracts';
import { LostEntries } from '#raft';
import { readApplied } from '#state-machine';
import { moved } from '../errors';
import { alignLog, bootstrapReplica } from './bootstrap';
import { type DamagedGroups, StateDeleted } from './damaged-groups';
import type { Driver } from './driver';
import type { LostEntriesGuard } from './lost-entries';
import type { LogStore, NextGeneration, StateStore, StateStores } from '../ports';
import type { BacklogRoom } from './catch-up/backlog-room';
import { Replica, type ReplicaOptions } from './replica';
import { INSTALLED_KEY, OUTVOTED_KEY, encodeInstalled, readInstalled } from './replica-rows';
import type { ReplicaSettings } from './replica-settings';
import { EMPTY_HARD_STATE, refuseUnusableState } from './group-log';
import { StateCorruption, Unreadable } from './state-corruption';

export interface ReplicaHostOptions {
  readonly member: MemberId;
  readonly driver: Driver;
  readonly log: LogStore;
  readonly stores: StateStores;
  readonly damaged: DamagedGroups;
  /** Groups whose state is being replaced or deleted on this node. */
  readonly building: Set<GroupId>;
  /** The groups that have not caught up since the log was corrupt. */
  readonly guards: ReadonlyMap<GroupId, LostEntriesGuard>;
  readonly replica: ReplicaSettings & Pick<ReplicaOptions, 'stagesOf'>;
  readonly newBacklogRoom: (group: GroupId) => BacklogRoom;
  readonly onChanges: (replica: Replica, changes: readonly ChangeBatch[]) => void;
  readonly onLeader: (group: GroupId, leader: MemberId, term: Term) => void;
  readonly onOwnership: (replica: Replica) => void;
  readonly onSnapshot: (replica: Replica, command: SnapshotCommand) => void;
  /**
   * Called when this node no longer holds the group. Resolves once everything outside its state and log is deleted. A
   * damaged group returns, so its data stays.
   */
  readonly onGone: (group: GroupId) => Promise<void>;
  readonly onProposalFailed: (group: GroupId, reason: ErrorCode) => void;
}

/** Opens the replicas of this node, creates new ones, and deletes those that it should no longer hold. */
export class ReplicaHost {
  private readonly opening = new Map<GroupId, Promise<Replica>>();
  /** Replicas that are being deleted. Their groups are not opened again before that is done. */
  private readonly closing = new Map<GroupId, Promise<void>>();

  constructor(private readonly options: ReplicaHostOptions) {}

  /** Whether a replica is being deleted. */
  get isGivingUp(): boolean {
    return this.closing.size > 0;
  }

  /** Resolves once no replica is being opened or deleted. */
  async settled(): Promise<void> {
    await Promise.allSettled([...this.opening.values(), ...this.closing.values()]);
  }

  /** Deletes the states of replicas whose removal was interrupted by a crash: they have no log. */
  async removeLeftovers(): Promise<void> {
    const { log, stores } = this.options;
    const held = new Set(log.groups());
    for (const group of await stores.groups()) if (!held.has(group)) await this.removeLeftover(group);
  }

  /** Opens a replica; with `founders`, one that starts its group. Concurrent calls for a group share one opening. */
  open(group: GroupId, founders?: readonly MemberId[]): Promise<Replica> {
    const held = this.options.driver.get(group);
    if (held !== undefined) return Promise.resolve(held);
    if (this.options.damaged.has(group)) return Promise.reject(new Unreadable());
    let opening = this.opening.get(group);
    if (opening === undefined) {
      opening = this.begin(group, founders).finally(() => this.opening.delete(group));
      this.opening.set(group, opening);
    }
    return opening;
  }

  /**
   * Closes a replica that is no longer a member of its group and deletes its data. The state is marked as complete
   * without a log, then the log forgets the group, then the state is deleted. After a crash in between, the mark
   * distinguishes this state from one whose log was lost.
   */
  destroy(replica: Replica): Promise<void> {
    const { group } = replica;
    const closing = this.remove(replica).finally(() => this.closing.delete(group));
    this.closing.set(group, closing);
    return closing;
  }

  /** Opens a replica, or reports it as damaged if its state is corrupt. */
  async openUnlessCorrupt(group: GroupId): Promise<void> {
    try {
      await this.begin(group);
    } catch (error) {
      if (!(error instanceof StateCorruption)) throw error;
      this.options.damaged.report(group, error, true);
    }
  }

  /** Closes the replica of a damaged group. Its log, and so its votes, stay. An outvoted state never opens again. */
  async close(group: GroupId, isOutvoted = false): Promise<void> {
    const replica = this.options.driver.get(group);
    if (replica === undefined) return;
    const detached = this.detach(replica);
    if (isOutvoted) replica.store.write({ puts: [[OUTVOTED_KEY, Uint8Array.of(1)]], deletes: [] });
    await Promise.all([detached, replica.store.close()]);
  }

  /** Deletes the state of a group to make room, also if the disk is too full for the log. The group is then damaged. */
  async deleteState(group: GroupId, reason: StateDeleted): Promise<void> {
    const { driver, stores, damaged, building } = this.options;
    damaged.set(group, reason);
    building.add(group);
    try {
      const replica = driver.get(group);
      const detached = replica && this.detach(replica);
      await replica?.store.close();
      await stores.deleteForRoom(group);
      await detached;
    } finally {
      building.delete(group);
    }
  }

  /** Distinguishes a state that an earlier process has deleted from a corrupt one. A complete log rebuilds either. */
  async recognizeDeleted(group: GroupId): Promise<void> {
    const { log, stores, damaged } = this.options;
    const isLogComplete = (log.state(group)?.floorIndex ?? 0) === 0;
    if (!isLogComplete && (await stores.wasDeletedForRoom(group)))
      damaged.set(group, new StateDeleted('the state was deleted to make room on the disk'));
  }

  /** Continues the log of a damaged group with an intact state, as after a restart. */
  async reopen(group: GroupId, next: NextGeneration): Promise<void> {
    await this.close(group);
    try {
      await next.install();
    } finally {
      await next.store.close();
    }
    await next.cleanUp();
    await this.openUnlessCorrupt(group);
    if (this.options.driver.get(group) !== undefined) this.options.damaged.delete(group);
  }

  /** Deletes a damaged group that this node no longer has to hold. After a crash in between, it is damaged again. */
  async discard(group: GroupId): Promise<void> {
    const { log, stores, damaged, onGone } = this.options;
    await this.close(group);
    await stores.destroy(group);
    log.forget(group);
    damaged.delete(group);
    await onGone(group);
  }

  private detach(replica: Replica): Promise<unknown> {
    const { driver, log, onGone } = this.options;
    driver.remove(replica.group);
    const gone = onGone(replica.group);
    replica.rejectWaiting(moved);
    // The next replica takes all of the log for durable.
    return Promise.all([gone, new Promise<void>((resolve) => log.append([], resolve))]);
  }

  private async remove(replica: Replica): Promise<void> {
    this.options.driver.remove(replica.group);
    // Called in the same turn, so that nothing looks up the replica in between.
    const gone = this.options.onGone(replica.group);
    replica.rejectWaiting(moved);
    await Promise.all([gone, this.removeData(replica)]);
  }

  private async removeData(replica: Replica): Promise<void> {
    const { log, stores } = this.options;
    const { appliedIndex } = readApplied(replica.store);
    replica.store.write({ puts: [[INSTALLED_KEY, encodeInstalled(appliedIndex)]], deletes: [] });
    await replica.store.flush();
    log.forget(replica.group);
    await new Promise<void>((resolve) => log.append([], resolve));
    await replica.store.close();
    await stores.destroy(replica.group);
  }

  private async removeLeftover(group: GroupId): Promise<void> {
    const { stores } = this.options;
    const store = await stores.open(group);
    const { appliedIndex } = readApplied(store);
    const needsLog = appliedIndex > 0 && readInstalled(store) !== appliedIndex;
    await store.close();
    if (needsLog)
      throw new LostEntries(`group ${group} has applied ${appliedIndex} entries, but its log is missing`);
    await stores.destroy(group);
  }

  private async begin(group: GroupId, founders?: readonly MemberId[]): Promise<Replica> {
    const { driver, log, stores } = this.options;
    await this.closing.get(group);
    // An initial member of a group writes its state first; any other replica is in the log before it has a state.
    if (founders === undefined && log.state(group) === undefined) {
      if ((await stores.groups()).includes(group)) await this.removeLeftover(group);
      await new Promise<void>((resolve) =>
        log.append([{ group, hardState: EMPTY_HARD_STATE, entries: [] }], resolve),
      );
    }
    if (founders === undefined) {
      await stores.inspect?.(group, (state) => {
        refuseUnusableState(log, group, state);
        // The node can't start without any of these few rows.
        if (group === META_GROUP) Array.from(state.scan({ gte: Uint8Array.of(0), lt: Uint8Array.of(0xff) }));
      });
    }
    const store = await stores.open(group);
    try {
      if (founders !== undefined) {
        await bootstrapReplica(group, founders, { log, store, digest: this.options.replica.digest });
      } else {
        await alignLog(group, { log, store });
      }
      const replica = this.replicaOf(group, store);
      driver.add(replica);
      return replica;
    } catch (error) {
      await store.close();
      throw error;
    }
  }

  private replicaOf(group: GroupId, store: StateStore): Replica {
    const { driver, log, member, damaged, guards } = this.options;
    const { lease, clock } = this.options.replica;
    const replica: Replica = new Replica({
      ...this.options.replica,
      // The promises of a replica that was just closed still hold.
      lease: damaged.has(group)
        ? { ...lease, inheritedUntilMs: clock.monotonicMs() + lease.promiseMs }
        : lease,
      guard: guards.get(group),
      backlogRoom: this.options.newBacklogRoom(group),
      group,
      member,
      log,
      store,
      onChanges: (_, changes) => this.options.onChanges(replica, changes),
      onWork: (busy) => driver.wake(busy),
      onProposal: (busy) => driver.proposed(busy),
      onLeader: this.options.onLeader,
      onOwnership: this.options.onOwnership,
      onSnapshot: this.options.onSnapshot,
      onStalled: (_, error) => damaged.report(group, error, true),
      onProposalFailed: this.options.onProposalFailed,
    });
    return replica;
  }
}
