import { commitSeq, type CommitSeq, type GroupId, META_GROUP } from '#contracts';
import { forgottenName, forgottenPositions, readApplied } from '#state-machine';
import type { NodeDocument } from '../../cluster/documents';
import type { Directory, Versioned } from '../../cluster/directory';
import type { NodeContext } from '../../cluster/node-context';
import { noLeader, unlessRejected } from '../../errors';
import { refuseUnsupported } from '../../group/command-rules';
import type { ReplicaStatus } from '../../protocol/node-status';

export interface Positions {
  /** A position above all that the given-up groups have assigned. */
  readonly floor: CommitSeq;
  /** The groups with commits below it. If they skipped to it, a retention by commits would delete their history. */
  readonly wouldSkip: ReadonlySet<GroupId>;
}

/**
 * The least number of positions that are skipped after the loss of a node. It is below the number that the restore of a
 * backup skips, so that a backup from before this skip still continues above it.
 */
const LOST_NODE_GAP = 10_000_000_000;
/** The entry under this name has the position of the last such skip. */
const LAST_SKIP = 'admin://reopened';
const TIMEOUT_MS = 5_000;

/**
 * Chooses the position above which reopened names continue, and records it for their watchers.
 *
 * A restore has already continued above the positions of all groups, including those that it gave up. A further skip would
 * break the limit that the next restore computes, so there is only one if a node of the groups was removed since then.
 * All names share that skip: one for each name could exhaust the positions.
 */
export class PositionFloor {
  constructor(
    private readonly context: Pick<NodeContext, 'directory' | 'driver' | 'writer' | 'forwarding' | 'gather'>,
  ) {}

  /** Repeating it changes nothing. */
  async record(names: readonly string[], lost: readonly GroupId[]): Promise<Positions> {
    const replicas = (await this.context.gather()).flatMap((status) => status.replicas);
    const floor = await this.choose(lost, replicas);
    await this.store(names, floor);
    const wouldSkip = new Set(replicas.filter((replica) => replica.commitSeq > 0).map(({ group }) => group));
    for (const replica of replicas) if (replica.commitSeq >= floor) wouldSkip.delete(replica.group);
    return { floor, wouldSkip };
  }

  private async choose(lost: readonly GroupId[], replicas: readonly ReplicaStatus[]): Promise<CommitSeq> {
    const { directory, driver, writer } = this.context;
    await writer.refreshed();
    const meta = driver.get(META_GROUP);
    if (meta === undefined) throw noLeader();
    const restoredAt = readApplied(meta.store).historyFloor - 1;
    const skipped = Math.max(restoredAt, forgottenPositions(meta.store, LAST_SKIP).commitSeq);
    const removals = lost
      .flatMap((group) => possibleHolders(group, directory))
      .filter(({ state }) => state === 'removed');
    if (skipped > 0 && removals.every(({ version }) => version <= skipped)) return commitSeq(skipped);
    const highest = Math.max(meta.commitSeq, ...replicas.map((replica) => replica.commitSeq));
    // Rounded, so that concurrent requests choose the same position.
    const floor = commitSeq((Math.ceil(highest / LOST_NODE_GAP) + 1) * LOST_NODE_GAP);
    await this.store([LAST_SKIP], floor);
    return floor;
  }

  /** The command also raises the position of the meta group to `floor`. */
  private async store(names: readonly string[], floor: CommitSeq): Promise<void> {
    const { directory, forwarding } = this.context;
    const entries = names.map((name) => forgottenName(name, floor));
    const command = { kind: 'forgottenNames', ns: LAST_SKIP, names: entries } as const;
    refuseUnsupported(command, directory.commandLevel);
    unlessRejected(await forwarding.submit(META_GROUP, command, TIMEOUT_MS));
  }
}

/** Returns the present and former nodes in the regions of a group. Its document only names the planned members. */
export function possibleHolders(
  group: GroupId,
  { groups, nodes }: Directory,
): readonly Versioned<NodeDocument>[] {
  const regions = groups.get(group)?.regions;
  return [...nodes.values()].filter(({ region }) => regions?.includes(region) ?? true);
}
