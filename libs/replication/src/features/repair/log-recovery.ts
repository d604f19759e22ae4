import { type GroupId, type LogIndex, type MemberId, type Term } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import { type EntryName, entryName } from '../../group/entry-name';
import { isBehind, type LostEntriesGuard } from '../../group/lost-entries';
import type { Replica } from '../../group/replica';
import type { NodeStatus } from '../../protocol/node-status';

/** Returns the replicas of a node whose log was corrupt to their groups; see {@link LostEntriesGuard}. */
export class LogRecovery {
  constructor(
    private readonly context: NodeContext,
    /** The operator accepts the loss of a group's entries by naming the last one. */
    private readonly skippedEntries: readonly EntryName[],
    private readonly onRecovered: (group: GroupId) => void,
  ) {
    const { jobs, driver, isOpened } = context;
    const muted = (): readonly Replica[] => [...driver.all()].filter(({ guard }) => guard?.isMuted);
    jobs.add({
      name: 'log_recovery',
      isDue: () => isOpened() && muted().length > 0,
      work: async (pass) => {
        const replicas = muted();
        const statuses = await this.gather();
        pass.throwIfCancelled();
        for (const replica of replicas) if (replica.guard) this.unmute(replica, replica.guard, statuses);
        if (muted().length > 0) pass.waitFor('some voters of the groups have not responded');
      },
    });
  }

  tick(): void {
    for (const replica of this.context.driver.all()) {
      const { guard, group, applied: index, appliedTerm: term } = replica;
      if (guard === undefined) continue;
      if (this.skippedEntries.includes(entryName(group, guard.needed))) guard.needed = replica.lastEntry;
      if (!guard.isMuted && !isBehind({ index, term }, guard.needed)) {
        replica.guard = undefined;
        this.onRecovered(group);
      }
    }
  }

  /** The documents here may lack newer voters, and can't catch up while the replica of the meta group is muted. */
  private async gather(): Promise<readonly NodeStatus[]> {
    const { gather, admin, directory } = this.context;
    const statuses = await gather();
    const unknown = statuses
      .flatMap(({ replicas }) => replicas)
      .flatMap(({ configuration: { voters, votersOutgoing } }) => [...voters, ...votersOutgoing])
      .filter((voter) => !directory.nodes.has(voter) && statuses.every(({ member }) => member !== voter));
    const further = await Promise.all([...new Set(unknown)].map((voter) => admin.ask(voter)));
    return [...statuses, ...further.filter((status) => status !== undefined)];
  }

  private unmute(replica: Replica, guard: LostEntriesGuard, statuses: readonly NodeStatus[]): void {
    const { driver, directory } = this.context;
    const { group } = replica;
    const held = statuses.flatMap(({ replicas }) => replicas.filter((one) => one.group === group));
    const { voters = [], votersOutgoing = [] } =
      held.sort((left, right) => right.applied - left.applied)[0]?.configuration ?? {};
    const hasReported = (voter: MemberId): boolean => {
      const status = statuses.find(({ member }) => member === voter);
      if (status === undefined) return directory.nodes.get(voter)?.state === 'removed';
      // A member whose state can't be opened has a log, but doesn't report it.
      return (
        status.replicas.some((one) => one.group === group) ||
        !status.damaged?.some((one) => one.group === group)
      );
    };
    if (
      driver.get(group) !== replica ||
      voters.length === 0 ||
      ![...voters, ...votersOutgoing].every(hasReported)
    )
      return;
    for (const { last, term, commit, matches } of held) {
      // Older nodes don't report their last entry.
      const index = Math.max(commit, ...matches.map(({ match }) => match)) as LogIndex;
      const reported = last ?? { index, term };
      if (isBehind(guard.needed, reported)) guard.needed = reported;
    }
    guard.isMuted = false;
    // The member can't have voted in a later term. That term also deposes a leader that counts on its lost entries.
    const term = (Math.max(guard.needed.term, ...held.map((one) => one.term)) + 1) as Term;
    replica.advanceTerm(term);
  }
}
