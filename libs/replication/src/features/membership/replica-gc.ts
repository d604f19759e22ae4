import { META_GROUP, NO_MEMBER, type MemberId } from '#contracts';
import type { NodeStatus } from '../../protocol/node-status';
import type { Replica } from '../../group/replica';
import type { Directory } from '../../cluster/directory';
import { cannotBegin, isAbandoned } from '../../cluster/groups-in-use';
import { isRemovalKept } from '../../cluster/removal';
import type { Driver } from '../../group/driver';
import type { Jobs } from '../../jobs/jobs';
import { heldReplicas } from '../../jobs/subjects';

export interface ReplicaGcOptions {
  readonly member: MemberId;
  readonly directory: Directory;
  readonly driver: Driver;
  readonly jobs: Jobs;
  /** Returns the status of all nodes that respond. */
  readonly gather: () => Promise<readonly NodeStatus[]>;
  readonly giveUp: (replica: Replica) => void;
}

/** Finds replicas that this node should no longer hold and that their groups no longer need. */
export class ReplicaGc {
  constructor(private readonly options: ReplicaGcOptions) {
    options.jobs.add({
      name: 'replica_deletion',
      ...heldReplicas(options.driver),
      isDue: (replica) => this.isGroupGone(replica) || this.mayBeRemoved(replica),
      work: async (pass, replica) => {
        const isUnneeded = this.isGroupGone(replica) || (await this.isRemoved(replica));
        if (isUnneeded && !pass.isCancelled) options.giveUp(replica);
      },
    });
  }

  private isGroupGone({ group }: Replica): boolean {
    const { directory } = this.options;
    const wanted = directory.groups.get(group);
    if (group === META_GROUP || wanted === undefined) return false;
    return isAbandoned(wanted, directory) || cannotBegin(wanted, directory.nodes);
  }

  private mayBeRemoved({ group, leader, hasBegun }: Replica): boolean {
    const { member, directory } = this.options;
    const wanted = directory.groups.get(group);
    if (group === META_GROUP || wanted === undefined) return false;
    const isWanted = wanted.voters.includes(member) || wanted.learners.includes(member);
    // The replica is wanted again but has no leader: the group only accepts the node once its old replica is deleted.
    return !isWanted || (leader === NO_MEMBER && hasBegun);
  }

  /**
   * A removed member deletes its replica once the others no longer need it ({@link isRemovalKept}). If it was offline,
   * it never learns of its removal through the group, because no leader sends it messages any more. So it asks.
   */
  private async isRemoved({ group }: Replica): Promise<boolean> {
    const { member, gather } = this.options;
    return isRemovalKept(group, member, await gather());
  }
}
