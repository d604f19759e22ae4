import { type GroupId, type MemberId, META_GROUP } from '#contracts';
import { cannotBegin, isAbandoned } from '../../cluster/groups-in-use';
import type { NodeContext } from '../../cluster/node-context';
import { StateDeleted, StateOutvoted } from '../../group/damaged-groups';
import { handLeadershipOver } from '../../group/hand-over';
import { UncertainInstall } from '../../group/uncertain-install';
import type { NodeStatus } from '../../protocol/node-status';
import { isRemovalKept } from '../../cluster/removal';
import type { Pass } from '../../jobs/pass';
import { keyOfGroup } from '../../jobs/subjects';

/** Time until a failed copy is tried again. */
const RETRY_MS = 5_000;

/**
 * Replaces the damaged states of this node by copies of intact ones. The log stays, and with it the member's votes and
 * acknowledged entries. So a repair needs no leader and no change of members, and any number of members can repair at once.
 *
 * Invariant: a damaged state is deleted only after a complete copy is installed. Until then it serves what it can read.
 */
export class StateRepair {
  /** The member from which each group is being copied. */
  readonly sources = new Map<GroupId, MemberId>();

  constructor(
    private readonly context: NodeContext,
    private readonly onRepaired: (group: GroupId) => void,
  ) {
    const { jobs, damaged, building } = context;
    jobs.add({
      name: 'state_repair',
      subjects: () => damaged.keys(),
      keyOf: keyOfGroup,
      isDue: (group) => !building.has(group),
      work: async (pass, group) => {
        building.add(group);
        try {
          await this.repair(pass, group);
        } finally {
          building.delete(group);
          this.sources.delete(group);
        }
      },
      retryMs: RETRY_MS,
      delaysStop: true,
      isFatal: (error) => error instanceof UncertainInstall,
    });
  }

  private async repair(pass: Pass, group: GroupId): Promise<void> {
    const { damaged, host, stateCopies, driver, gather, copyState, isOpened, onStateReplaced } = this.context;
    // Wrong data must not reach watches and stale reads either.
    if (damaged.get(group) instanceof StateOutvoted) await host.close(group, true);
    const statuses = await gather();
    if (this.isUnneeded(group, statuses)) return host.discard(group);
    const source = this.sourceOf(group, statuses);
    if (source === undefined) pass.waitFor('no intact copy is reachable');
    if (source === undefined || pass.isCancelled) return;
    this.sources.set(group, source);
    const replica = driver.get(group);
    if (replica !== undefined) handLeadershipOver(replica, (voter) => voter === source);
    // The copy of an interrupted repair would take the room of this one.
    await this.context.stores.removeUnfinished?.(group);
    const next = await stateCopies.begin('catch_up', group, source);
    try {
      await copyState(group, source, next);
      await next.store.flush();
      pass.throwIfCancelled();
    } catch (error) {
      await next.abandon();
      throw error;
    }
    await host.reopen(group, next);
    const reopened = driver.get(group);
    if (reopened === undefined) return;
    if (isOpened()) onStateReplaced(reopened);
    this.onRepaired(group);
  }

  /** Returns the member with the newest intact state. The log here must be able to continue that state. */
  private sourceOf(group: GroupId, statuses: readonly NodeStatus[]): MemberId | undefined {
    const { log, member: own, regionPolicy } = this.context;
    const floorIndex = Math.max(1, log.state(group)?.floorIndex ?? 0);
    const intact = statuses
      .filter(({ member }) => member !== own && regionPolicy.allows(group, member))
      .filter(({ damaged = [] }) => damaged.every((one) => one.group !== group || one.hasIntactState))
      .flatMap(({ member, replicas }) => replicas.map((replica) => ({ member, ...replica })))
      .filter((replica) => replica.group === group && replica.applied >= floorIndex);
    // A leader keeps its log for a member that copies its state.
    const leader = intact.find(({ role }) => role === 'leader');
    const preferred = this.context.damaged.get(group) instanceof StateDeleted ? leader : undefined;
    return (preferred ?? intact.sort((left, right) => right.applied - left.applied)[0])?.member;
  }

  private isUnneeded(group: GroupId, statuses: readonly NodeStatus[]): boolean {
    const { directory, member } = this.context;
    const wanted = directory.groups.get(group);
    if (group === META_GROUP || wanted === undefined) return false;
    if (isAbandoned(wanted, directory) || cannotBegin(wanted, directory.nodes)) return true;
    return ![...wanted.voters, ...wanted.learners].includes(member) && isRemovalKept(group, member, statuses);
  }
}
