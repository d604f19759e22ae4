import type { GroupId } from '#contracts';
import type { IdentityStore } from '../../cluster/identity';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { nodeOf } from '../../cluster/shards';
import { StateDeleted, StateOutvoted } from '../../group/damaged-groups';
import { type EntryName, entryName } from '../../group/entry-name';
import type { Replica } from '../../group/replica';
import { EntryFailure } from '../../group/stall';
import { StateDiskFull } from '../../ports';
import { describeShortage } from '../../protocol/disk-reports';
import type { GroupDamage } from '../../protocol/node-status';
import type { SnapshotArchive } from '../snapshots/archive';
import type { SnapshotOperations } from '../snapshots/snapshot-operations';
import { IdentityUpdates } from './identity-updates';
import { LogRecovery } from './log-recovery';
import { OutdatedStates } from './outdated-states';
import { Scrubber } from './scrubber';
import { StateRepair } from './state-repair';

export interface RepairEvents {
  /** Stored data is corrupt or differs from that of a majority: the state of a group, or else the log or a snapshot. */
  corruptionFound?(error: Error, group?: GroupId): void;
  /** A group that was damaged has all of its data again. */
  repaired?(group: GroupId): void;
}

export interface RepairSettings {
  readonly identities: IdentityStore;
  readonly snapshots: SnapshotArchive;
  readonly skippedEntries?: readonly EntryName[];
  readonly observer: RepairEvents;
}

export interface RepairPart extends NodePart {
  readonly damage: () => readonly GroupDamage[];
}

const MANUAL = 'see docs/operations/corruption.md';

/** Finds corrupt data, repairs it group by group, and reports the groups that are still damaged. */
export function repairPart(
  context: NodeContext,
  { identities, snapshots: archive, skippedEntries = [], observer }: RepairSettings,
  snapshots: SnapshotOperations,
): RepairPart {
  const { damaged, driver, directory } = context;
  const onRepaired = (group: GroupId): void => observer.repaired?.(group);
  const states = new StateRepair(context, onRepaired);
  new OutdatedStates(context);
  const logs = new LogRecovery(context, skippedEntries, onRepaired);
  new IdentityUpdates(context, identities);
  const onCorruption = (error: Error): void => observer.corruptionFound?.(error);
  const scrubber = new Scrubber({ ...context, archive, snapshots, onCorruption });
  const stateDamage = ([group, error]: readonly [GroupId, Error]): GroupDamage => {
    if (error instanceof StateDiskFull)
      return { group, what: 'disk full: opening the state again', hasIntactState: false };
    const source = states.sources.get(group);
    const shortage = shortagesOf(context).find((one) => one.group === group)?.what;
    const isDeleted = error instanceof StateDeleted;
    const advice = isDeleted ? '' : '. Check the disk of this node';
    const next =
      source === undefined
        ? `no intact copy is reachable. Start the other members of the group, or restore it; ${MANUAL}`
        : `copying it from ${directory.nodes.get(source)?.name ?? 'another node'}${advice}`;
    return {
      group,
      what: `damaged: ${problemOf(group, error)}; ${shortage ?? next}`,
      hasIntactState: false,
      isDeleted: isDeleted || undefined,
    };
  };
  const damage = (): readonly GroupDamage[] => [
    ...[...damaged].map(stateDamage),
    ...[...driver.all()].filter(({ group }) => !damaged.has(group)).flatMap(logDamage),
  ];
  const waitingReplicas = (): readonly Pick<GroupDamage, 'group' | 'what'>[] =>
    shortagesOf(context).filter(({ group }) => driver.get(group) !== undefined && !damaged.has(group));
  const hasOtherHolders = (group: GroupId): boolean =>
    context.holders(group).some((one) => one !== context.member);
  return {
    damage,
    tick: () => {
      logs.tick();
      scrubber.tick();
    },
    status: () => (damage().length > 0 ? { damaged: damage() } : {}),
    // A node with the last copy stays ready: no other node could serve its intact data instead.
    readiness: () =>
      [...damage(), ...waitingReplicas()].map(({ group, what }) => ({
        name: `group_${group}`,
        ok: !hasOtherHolders(group) && !(damaged.get(group) instanceof StateDiskFull),
        detail: what,
      })),
  };
}

/** Returns the groups whose copy from another node waits for room on this one. */
function shortagesOf({ disk, identity }: NodeContext): readonly Pick<GroupDamage, 'group' | 'what'>[] {
  const node = nodeOf(identity.name);
  return disk
    .status()
    .waits.flatMap(({ group, ...wait }) =>
      wait.work === 'catch_up' && group !== undefined
        ? [{ group, what: describeShortage({ node, ...wait }) }]
        : [],
    );
}

/** Omits the names of files, because `/ready` needs no token. */
function problemOf(group: GroupId, error: Error): string {
  if (error instanceof EntryFailure) return `entry ${entryName(group, error.entry)} cannot be applied`;
  if (error instanceof StateDeleted) return 'the state was deleted to make room on the disk';
  return error instanceof StateOutvoted
    ? 'the state differs from that of a majority'
    : 'the state is corrupt';
}

function logDamage({ group, guard, lacksEntries, configuration }: Replica): readonly GroupDamage[] {
  if (guard === undefined) return [];
  const next = guard.isMuted
    ? 'waiting for all other voters of the group. Start those that are down'
    : lacksEntries && configuration.voters.length === 1
      ? `the entries up to ${entryName(group, guard.needed)} are lost. Restore the group; ${MANUAL}`
      : `catching up to entry ${entryName(group, guard.needed)}. Check the disk of this node`;
  return [{ group, what: `damaged: the log was corrupt; ${next}`, hasIntactState: true }];
}
