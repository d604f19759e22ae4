import { META_GROUP, NO_MEMBER, type MemberId } from '#contracts';
import type { NodeStatus } from '../../protocol/node-status';
import type { Replica } from '../../group/replica';
import type { Directory } from '../../cluster/directory';
import { cannotBegin, isAbandoned } from '../../cluster/groups-in-use';
import { isRemovalKept } from '../../cluster/removal';

export interface ReplicaGcOptions {
  readonly member: MemberId;
  readonly directory: Directory;
  /** Returns the status of all nodes that respond. */
  readonly gather: () => Promise<readonly NodeStatus[]>;
  readonly giveUp: (replica: Replica) => void;
}

/** Finds replicas that this node should no longer hold and that their groups no longer need. */
export class ReplicaGc {
  private readonly asking = new Set<Replica>();

  constructor(private readonly options: ReplicaGcOptions) {}

  /** Checks whether a replica can be deleted. Asks the other members first; does nothing while a check is under way. */
  tick(replica: Replica): void {
    const { member, directory } = this.options;
    const wanted = directory.groups.get(replica.group);
    if (replica.group === META_GROUP || wanted === undefined) return;
    if (isAbandoned(wanted, directory) || cannotBegin(wanted, directory.nodes))
      return this.options.giveUp(replica);
    const isWanted = [...wanted.voters, ...wanted.learners].includes(member);
    // The replica is wanted again but has no leader: the group only accepts the node once its old replica is deleted.
    if (isWanted && (replica.leader !== NO_MEMBER || !replica.hasBegun)) return;
    if (!this.asking.has(replica)) void this.ask(replica);
  }

  /**
   * A removed member deletes its replica once the others no longer need it ({@link isRemovalKept}). If it was offline,
   * it never learns of its removal through the group, because no leader sends it messages any more. So it asks.
   */
  private async ask(replica: Replica): Promise<void> {
    const { member, gather, giveUp } = this.options;
    this.asking.add(replica);
    const statuses = await gather().finally(() => this.asking.delete(replica));
    if (isRemovalKept(replica.group, member, statuses)) giveUp(replica);
  }
}
