import type { GroupId, LogIndex, MemberId, Term } from '#contracts';
import type { NodeStatus } from '../../protocol/node-status';
import type { Replica } from '../../group/replica';

interface Check {
  readonly term: Term;
  readonly configuredAt: LogIndex;
  /** Whether the node has no replica of the group, may hold it in its region, and has room for it. */
  readonly isPrepared: boolean;
}

/**
 * Admits a node to a group only after its old replica is deleted. A former member may still have one and be about to
 * delete it, together with everything that it would acknowledge as a new member. So it deletes the replica first, and
 * then joins. It also waits until its disk has room for the group, because an empty replica would make it unready.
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
    private readonly hasRoom: (replica: Replica, member: MemberId) => Promise<boolean>,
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
    if (check?.isPrepared === true && check.term === term && check.configuredAt === configuredAt) return true;
    if (this.asking.has(key)) return false;
    this.asking.add(key);
    void this.isPrepared(replica, member)
      .finally(() => this.asking.delete(key))
      .then((isPrepared) => {
        this.checks.set(key, { term, configuredAt, isPrepared });
        if (isPrepared) this.onAnswer();
      });
    return false;
  }

  private async isPrepared(replica: Replica, member: MemberId): Promise<boolean> {
    const status = await this.ask(member);
    if (status === undefined || !this.mayBeIn(replica.group, status.region)) return false;
    const held = status.replicas.find(({ group }) => group === replica.group);
    return (held?.configuration.voters.length ?? 0) === 0 && this.hasRoom(replica, member);
  }
}
