import { type MemberId, META_GROUP } from '#contracts';
import type { Directory } from '../../cluster/directory';
import { foundingNode, type GroupDocument, NO_SETTINGS } from '../../cluster/documents';
import { cannotBegin, ENDED, hasEnded, isOnlyTarget, isServing, wasEnded } from '../../cluster/groups-in-use';
import type { FoundingMember } from '../../cluster/identity';
import type { MetaWriter } from '../../cluster/meta-writer';
import { placementOf } from '../../cluster/namespace-placement';
import { allowedNodes, planAround, planMeta, planReadReplicas, planVoters } from '../../cluster/placement';
import { isSurplus, onePerNode, shardOf } from '../../cluster/shards';
import { DEFAULT_GROUP, homeGroupIds } from '../../group/default-group';
import type { Driver } from '../../group/driver';
import type { Replica } from '../../group/replica';
import type { NodeStatus } from '../../protocol/node-status';
import { JoinGuard } from './join-guard';
import type { LostNodes } from './lost-nodes';
import { reconcileMembership } from './reconcile-membership';
import { hasQuorum, isRemovalKept } from '../../cluster/removal';
import type { Jobs } from '../../jobs/jobs';
import type { ScheduledJob } from '../../jobs/scheduled-job';

export interface ClusterReconcilerOptions {
  readonly driver: Driver;
  readonly directory: Directory;
  readonly writer: MetaWriter;
  readonly founders: readonly FoundingMember[];
  readonly defaultReplicas: number;
  /** Returns the status of all nodes that respond. */
  readonly gather: () => Promise<readonly NodeStatus[]>;
  /** Returns the status of one node, if it responds. */
  readonly ask: (member: MemberId) => Promise<NodeStatus | undefined>;
  /** Whether a node has room on its disk for the state of a replica. */
  readonly hasRoom: (replica: Replica, member: MemberId) => Promise<boolean>;
  readonly lost: LostNodes;
  /** Assigns another group to a namespace whose target group will never start. */
  readonly placeAgain: (ns: string) => Promise<void>;
  readonly jobs: Jobs;
}

/**
 * Changes the cluster, one step at a time, until it matches its documents. The leader of the meta group decides which
 * nodes should hold each group, and writes that into the documents. The leader of each group carries it out. Both
 * derive each step from the current and the wanted state and store nothing in between, so either may change or crash at
 * any point.
 */
export class ClusterReconciler {
  private readonly job: ScheduledJob;
  private readonly joinGuard: JoinGuard;

  constructor(private readonly options: ClusterReconcilerOptions) {
    this.joinGuard = new JoinGuard(
      options.ask,
      () => this.tick(),
      (group, region) => options.directory.groups.get(group)?.regions?.includes(region) ?? true,
      options.hasRoom,
    );
    this.job = options.jobs.add({
      name: 'membership',
      holds: () => options.writer.leads,
      work: () => this.decide(),
    });
  }

  /** Takes the next steps, if there are any and none is under way. */
  tick(): void {
    this.options.lost.tick();
    this.carryOut();
    this.job.tick();
  }

  private carryOut(): void {
    const { driver, directory } = this.options;
    for (const replica of driver.all()) {
      if (!replica.isLeader) continue;
      const nodes = [...directory.nodes.values()];
      const mayJoin = (member: MemberId): boolean => this.joinGuard.mayJoin(replica, member);
      if (replica.group === META_GROUP) {
        if (nodes.length > 0) {
          const { voters } = replica.configuration;
          reconcileMembership(replica, planMeta(voters, nodes, this.options.lost.all()), mayJoin);
        }
        continue;
      }
      const wanted = directory.groups.get(replica.group);
      if (wanted !== undefined && !wanted.forming) reconcileMembership(replica, wanted, mayJoin);
    }
  }

  private async decide(): Promise<void> {
    const { directory, writer } = this.options;
    if (directory.nodes.size === 0) {
      await writer.writeNodes(this.options.founders.map(foundingNode));
      return;
    }
    const nodes = [...directory.nodes.values()];
    if (!directory.groups.has(DEFAULT_GROUP)) return writer.writeGroup(...this.homeGroups());
    const surplus = nodes.find(({ name, state }) => state === 'active' && isSurplus(name, nodes));
    if (surplus !== undefined) return writer.writeNodes([{ ...surplus, state: 'leaving' }]);
    for (const group of directory.groups.values()) {
      if (hasEnded(group, directory)) continue;
      const { group: current, candidates } = onePerNode(group, nodes);
      const voters = planAround(this.options.lost.all(), current, candidates);
      const learners = planReadReplicas(current, voters, candidates);
      const isPlanned = sameMembers(voters, group.voters) && sameMembers(learners, group.learners);
      if (voters.length === 0 || isPlanned) continue;
      await writer.writeGroup({ ...group, voters, learners });
      return;
    }
    for (const { ns, movingTo } of directory.unsettled()) {
      const target = movingTo === undefined ? undefined : directory.groups.get(movingTo);
      if (target === undefined) continue;
      // A group may have ended while the namespace was being placed there.
      if (cannotBegin(target, directory.nodes) || wasEnded(target)) return this.options.placeAgain(ns);
    }
    const emptied = await this.emptiedTarget();
    if (emptied !== undefined) return writer.writeGroup({ ...emptied, ...ENDED });
    // The first shard of a node leaves last: its process runs the others.
    const [leaving] = nodes
      .filter(({ state }) => state === 'leaving')
      .sort((left, right) => shardOf(right.name) - shardOf(left.name));
    if (leaving !== undefined && (await this.holdsNothing(leaving.member))) {
      // Another node may have read that this one is active and be about to place a group on it. The mark prevents that.
      await writer.markRemoval();
      if (await this.holdsNothing(leaving.member))
        await writer.writeNodes([{ ...leaving, state: 'removed' }]);
    }
  }

  /** Returns the target of a move that can't continue, because full disks have made too many voters delete their state. */
  private async emptiedTarget(): Promise<GroupDocument | undefined> {
    const { directory, gather } = this.options;
    const targets = (): readonly GroupDocument[] => {
      const moves = [...directory.unsettled()].flatMap(({ movingTo, erasing }) =>
        [movingTo ?? [], erasing].flat(),
      );
      return [...new Set(moves)]
        .flatMap((group) => directory.groups.get(group) ?? [])
        .filter((target) => !wasEnded(target) && isOnlyTarget(target.group, directory));
    };
    if (targets().length === 0) return undefined;
    const statuses = await gather();
    return targets().find(({ group, voters }) => {
      const emptied = statuses.filter(
        ({ member, damaged = [] }) =>
          voters.includes(member) && damaged.some((one) => one.group === group && one.isDeleted),
      );
      return emptied.length > 0 && emptied.length * 2 >= voters.length;
    });
  }

  /** Plans the groups that all initial members have started. Several of them are spread over these nodes. */
  private homeGroups(): readonly GroupDocument[] {
    const { directory, defaultReplicas: replicas } = this.options;
    const nodes = this.options.founders.map(foundingNode);
    const founders = nodes.map(({ member }) => member);
    const placement = placementOf(NO_SETTINGS, { replicas });
    const planned: GroupDocument[] = [];
    for (const group of homeGroupIds(directory.homeGroups)) {
      const voters =
        directory.homeGroups === 1 ? founders : planVoters({ ...placement, voters: [] }, nodes, planned);
      planned.push({ ...placement, group, voters, learners: [], founders, forming: false, isHome: true });
    }
    return planned;
  }

  /**
   * Whether every group that is still needed continues without the node for good, even if machines crash. Of the meta
   * group, which every node follows, it must no longer be a voter. A group that serves nothing and can't continue
   * because its voters are gone ends here.
   */
  private async holdsNothing(member: MemberId): Promise<boolean> {
    const { driver, directory, writer, gather } = this.options;
    const statuses = await gather();
    // Only documents that are up to date show that a group is no longer needed.
    if (driver.get(META_GROUP)?.isReadyLeader !== true) return false;
    if (statuses.some((status) => status.member === member && status.delaysRemoval)) return false;
    const isGone = statuses.every((status) => status.member !== member);
    const isNeeded = (group: GroupDocument): boolean => {
      // A node that is gone can't erase the leftovers of a cancelled move.
      const isLeftBehind =
        isGone &&
        !isServing(group.group, directory) &&
        allowedNodes(group, directory.nodes.values()).length === 0;
      return !isLeftBehind && !wasEnded(group) && !hasEnded(group, directory);
    };
    // Until a group has formed, its founders are its only members.
    const mayInclude = ({ forming, founders }: GroupDocument): boolean =>
      !forming || founders.includes(member);
    const waiting = [...directory.groups.values()].filter(
      (group) => mayInclude(group) && !isRemovalKept(group.group, member, statuses) && isNeeded(group),
    );
    const lost = waiting.find(({ group }) => !isServing(group, directory) && !hasQuorum(group, statuses));
    if (isGone && lost !== undefined) {
      await writer.writeGroup({ ...lost, ...ENDED });
      await writer.markRemoval();
    }
    return isRemovalKept(META_GROUP, member, statuses, 'voter') && waiting.length === 0;
  }
}

function sameMembers(left: readonly MemberId[], right: readonly MemberId[]): boolean {
  return left.length === right.length && left.every((member) => right.includes(member));
}
