import type { GroupId, MemberId } from '#contracts';
import { isGivenUp } from '../../cluster/groups-in-use';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import type { NodeAddress } from '../../cluster/peer-book';
import { shardFor, shardOf } from '../../cluster/shards';
import { PeerKind } from '../../protocol/peer-kinds';
import type { SnapshotArchive } from './archive';
import { NodeSnapshots, type NodeSnapshotsOptions, type SnapshotPolicy } from './node-snapshots';
import type { SnapshotOperations } from './snapshot-operations';

export interface SnapshotEvents {
  /** A named snapshot was taken on this node, or failed. */
  snapshotTaken?(result: 'ok' | 'failed', seconds: number): void;
  /**
   * Whether the log uses twice its limit, or the disk is nearly full, while the newest named snapshot needs that log
   * and no newer one could be taken. Called when it changes.
   */
  logHeld?(isHeld: boolean): void;
  /** Replicas that should be equal differ; operators must be alerted. */
  statesDiffer?(what: string): void;
  /** A named snapshot was deleted or rewritten, or restore points were lost. */
  restorePointsChanged?(what: string, fields: object): void;
}

export interface SnapshotSettings extends Pick<NodeSnapshotsOptions, 'scratch' | 'newSnapshotId'> {
  readonly snapshots: SnapshotArchive;
  readonly snapshotPolicy: SnapshotPolicy;
  readonly address: Pick<NodeAddress, 'shards'>;
  readonly observer: SnapshotEvents;
}

export interface SnapshotsPart extends NodePart {
  readonly operations: SnapshotOperations;
  /** For the features that cut the log or erase data. */
  readonly stored: Pick<NodeSnapshots, 'isWriting' | 'trimmableTo' | 'remove' | 'lostByCut'>;
}

/** Takes, compares and deletes named snapshots. */
export function snapshotsPart(context: NodeContext, settings: SnapshotSettings): SnapshotsPart {
  const snapshots = newSnapshots(context, settings);
  return {
    operations: snapshots.operations,
    stored: snapshots,
    requests: { [PeerKind.snapshotPart]: (_, body) => snapshots.answerPart(body) },
    begin: () => snapshots.begin(),
    tick: () => snapshots.tick(),
    stop: () => snapshots.stop(),
    snapshotNamed: (replica, command) => snapshots.take(replica, command),
    replicaGone: (group) => snapshots.forget(group),
    readiness: () => {
      const { mismatches } = snapshots;
      return mismatches.length > 0 ? [{ name: 'snapshots', ok: true, detail: mismatches.join('; ') }] : [];
    },
  };
}

function newSnapshots(context: NodeContext, settings: SnapshotSettings): NodeSnapshots {
  const { identity, driver, directory, writer, gather } = context;
  const { snapshots: archive, snapshotPolicy: policy, scratch, newSnapshotId, observer, address } = settings;
  const plannedHere = (group: GroupId): readonly MemberId[] => {
    const { voters = [], learners = [] } = directory.groups.get(group) ?? {};
    return [...voters, ...learners].filter((member) => directory.isOnThisNode(member));
  };
  return new NodeSnapshots({
    ...context,
    archive,
    policy,
    scratch,
    newSnapshotId,
    groups: () =>
      [...directory.groups.keys(), ...[...driver.all()].map(({ group }) => group)].filter(
        (group) => !isGivenUp(group, directory),
      ),
    holders: (group) => directory.holdersOf(group, identity.founders),
    nameOf: (member) => directory.nodes.get(member)?.name ?? `member ${member}`,
    isPlannedHere: (group) => plannedHere(group).length > 0 || context.damaged.has(group),
    willReturn: (group) =>
      context.damaged.has(group) ||
      (shardFor(group, address.shards ?? 1) === shardOf(identity.name) &&
        plannedHere(group).some((member) => member !== identity.member)),
    leadsMeta: () => writer.leads,
    isAwaited: async () => {
      const isErasing = [...directory.unsettled()].some(({ scrubbing }) => scrubbing.length > 0);
      if (!isErasing) return false;
      // A node without free space can't take its part.
      return (await gather()).some((node) => node.awaitsSnapshot === true && node.space === 'ok');
    },
    observer: {
      taken: (result, seconds) => observer.snapshotTaken?.(result, seconds),
      mismatch: (what) => observer.statesDiffer?.(what),
      logHeld: (isHeld) => observer.logHeld?.(isHeld),
      changed: (what, fields) => observer.restorePointsChanged?.(what, fields),
      warning: context.onWarning,
    },
  });
}
