import type { GroupId, LogIndex, MemberId, Term } from '#contracts';
import type { NodeStatus } from '../../protocol/node-status';
import type { Replica } from '../../group/replica';

interface Check {
  readonly term: Term;
  readonly configuredAt: LogIndex;
  /** Also false if its region may not hold the group. */
  readonly holdsNothing: boolean;
}

/**
 * Admits a node to a group only after its old replica is deleted. A former member may still have one and be about to
 * delete it, together with everything that it would acknowledge as a new member. So it deletes the replica first, and
 * then joins.
 */
export class JoinGuard {
  private readonly checks = new Map<string, Check>();
  private readonly asking = new Set<string>();

  constructor(
    /** Returns a node's status; `undefined` if it does not respond. */
    private readonly ask: (member: MemberId) => Promise<NodeStatus | undefined>,
    /** A node that could not join before may join now. */
    private readonly onAnswer: () => void,
    /** Whether nodes in a region may hold the group. A node may be in another region than its document says. */
    private readonly mayBeIn: (group: GroupId, region: string) => boolean,
  ) {}

  /**
   * Whether `member` is confirmed to hold nothing of a group that this node leads. If not, this requests its status.
   * The result stays valid for the same term and configuration: until they change, no other leader can have admitted
   * the node.
   */
  mayJoin(replica: Replica, member: MemberId): boolean {
    const key = `${replica.group} ${member}`;
    const { term } = replica.status();
    const configuredAt = replica.configured.at;
    const check = this.checks.get(key);
    if (check?.holdsNothing === true && check.term === term && check.configuredAt === configuredAt)
      return true;
    if (this.asking.has(key)) return false;
    this.asking.add(key);
    void this.ask(member)
      .finally(() => this.asking.delete(key))
      .then((status) => {
        const held = status?.replicas.find(({ group }) => group === replica.group);
        const holdsNothing =
          status !== undefined &&
          this.mayBeIn(replica.group, status.region) &&
          (held?.configuration.voters.length ?? 0) === 0;
        this.checks.set(key, { term, configuredAt, holdsNothing });
        if (holdsNothing) this.onAnswer();
      });
    return false;
  }
}
