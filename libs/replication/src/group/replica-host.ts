import {
  type ChangeBatch,
  type ErrorCode,
  type GroupId,
  type MemberId,
  type SnapshotCommand,
  type Term,
} from '#contracts';
import { readApplied } from '#state-machine';
import { moved } from '../errors';
import { alignLog, bootstrapReplica } from './bootstrap';
import type { Driver } from './driver';
import type { LogStore, StateStore, StateStores } from '../ports';
import { Replica, type ReplicaOptions } from './replica';
import { INSTALLED_KEY, encodeInstalled, readInstalled } from './replica-rows';
import { EMPTY_HARD_STATE } from './group-log';
import { StateCorruption } from './state-corruption';

export interface ReplicaHostOptions {
  readonly member: MemberId;
  readonly driver: Driver;
  readonly log: LogStore;
  readonly stores: StateStores;
  readonly replica: Omit<ReplicaOptions, 'group' | 'member' | 'log' | 'store' | `on${string}`>;
  readonly onChanges: (replica: Replica, changes: readonly ChangeBatch[]) => void;
  readonly onLeader: (group: GroupId, leader: MemberId, term: Term) => void;
  readonly onOwnership: (replica: Replica) => void;
  readonly onSnapshot: (replica: Replica, command: SnapshotCommand) => void;
  /** Called when this node no longer holds the group. Resolves once everything outside its state and log is deleted. */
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
    if (needsLog) {
      throw new StateCorruption(
        `group ${group}`,
        `it has applied ${appliedIndex} entries, but its log is missing`,
      );
    }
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
      // This same process may move a corrupt state aside and start again under the same path.
      await store.close();
      throw error;
    }
  }

  private replicaOf(group: GroupId, store: StateStore): Replica {
    const { driver, log, member } = this.options;
    const replica: Replica = new Replica({
      ...this.options.replica,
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
      onProposalFailed: this.options.onProposalFailed,
    });
    return replica;
  }
}
