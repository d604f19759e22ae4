import { type GroupId, type MemberId, META_GROUP, NO_MEMBER } from '#contracts';
import { begunPurges } from '../../cluster/earlier-groups';
import { isGivenUp } from '../../cluster/groups-in-use';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import type { NodeAddress } from '../../cluster/peer-book';
import { shardFor, shardOf } from '../../cluster/shards';
import { PeerKind } from '../../protocol/peer-kinds';
import type { SnapshotArchive } from './archive';
import type { BackupPort } from './backup-port';
import { NodeSnapshots, type NodeSnapshotsOptions, type SnapshotPolicy } from './node-snapshots';
import { type Gaps, groupsOfGaps } from './snapshot-gaps';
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
  /** A named snapshot is incomplete, or was deleted or rewritten, or restore points were lost. */
  restorePointsChanged?(what: string, fields: object): void;
}

export interface SnapshotSettings extends Pick<NodeSnapshotsOptions, 'scratch' | 'newSnapshotId'> {
  readonly snapshots: SnapshotArchive;
  readonly snapshotPolicy: SnapshotPolicy;
  readonly backups?: BackupPort | undefined;
  readonly address: Pick<NodeAddress, 'shards'>;
  readonly observer: SnapshotEvents & { corruptionFound?(error: Error): void };
}

export interface SnapshotsPart extends NodePart {
  readonly operations: SnapshotOperations;
  /** For the features that cut the log or erase data. */
  readonly stored: Pick<NodeSnapshots, 'isWriting' | 'trimmableTo' | 'rewriter' | 'lostByCut'>;
}

/** Takes, compares and deletes named snapshots. */
export function snapshotsPart(context: NodeContext, settings: SnapshotSettings): SnapshotsPart {
  const snapshots = newSnapshots(context, settings);
  return {
    operations: snapshots.operations,
    stored: snapshots,
    requests: {
      [PeerKind.snapshotPart]: (_, body) => snapshots.answerPart(body),
      [PeerKind.snapshotRoom]: (_, body) => snapshots.notices.answerRoom(body),
      [PeerKind.snapshotNamed]: (_, body) => snapshots.notices.answerNamed(body),
      [PeerKind.snapshotDeletion]: (_, body) => snapshots.deletion.answer(body),
    },
    begin: () => snapshots.begin(),
    tick: () => snapshots.tick(),
    stop: () => snapshots.stop(),
    snapshotNamed: (replica, command) => snapshots.take(replica, command),
    replicaGone: (group) => snapshots.forget(group),
    status: () => {
      if (snapshots.isWriting) return { oldestSnapshotSeq: 0 };
      const parts = settings.snapshots.records().flatMap((record) => record.parts);
      const positions = parts.filter(({ group }) => group === META_GROUP).map(({ commitSeq }) => commitSeq);
      return positions.length === 0 ? {} : { oldestSnapshotSeq: Math.min(...positions) };
    },
    readiness: () => {
      const { mismatches } = snapshots;
      return mismatches.length > 0 ? [{ name: 'snapshots', ok: true, detail: mismatches.join('; ') }] : [];
    },
  };
}

function newSnapshots(context: NodeContext, settings: SnapshotSettings): NodeSnapshots {
  const { identity, driver, directory, gather } = context;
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
    backups: settings.backups,
    commandLevel: () => directory.commandLevel,
    groups: () =>
      [...directory.groups.keys(), ...[...driver.all()].map(({ group }) => group)].filter(
        (group) => !isGivenUp(group, directory),
      ),
    holders: (group) => directory.holdersOf(group, identity.founders),
    shardWith: (group) => {
      const { voters = [], forming = true } = directory.groups.get(group) ?? {};
      if (forming || group === META_GROUP) return undefined;
      return voters.find((member) => member !== identity.member && directory.isOnThisNode(member));
    },
    nameOf: (member) => directory.nodes.get(member)?.name ?? `member ${member}`,
    isPlannedHere: (group) => plannedHere(group).length > 0 || context.damaged.has(group),
    willReturn: (group) =>
      context.damaged.has(group) ||
      (shardFor(group, address.shards ?? 1) === shardOf(identity.name) &&
        plannedHere(group).some((member) => member !== identity.member)),
    peers: () => {
      const members = [...identity.founders.map(({ member }) => member), ...directory.nodes.keys()];
      return [...new Set(members)].filter((member) => member !== identity.member);
    },
    members: () =>
      [...directory.nodes.values()].filter(({ state }) => state !== 'removed').map(({ member }) => member),
    isResponsible: () => isResponsible(context),
    haveRecovered: (gaps) => haveRecovered(context, gaps),
    purges: () => begunPurges(directory).map(({ key }) => key),
    // A node without free space can't take its part.
    isAwaited: async () =>
      (await gather()).some((node) => node.awaitsSnapshot === true && node.space === 'ok'),
    observer: {
      taken: (result, seconds) => observer.snapshotTaken?.(result, seconds),
      mismatch: (what) => observer.statesDiffer?.(what),
      logHeld: (isHeld) => observer.logHeld?.(isHeld),
      changed: (what, fields) => observer.restorePointsChanged?.(what, fields),
      corrupt: (error) => observer.corruptionFound?.(error),
      warning: context.onWarning,
    },
  });
}

/** The leader of the meta group is responsible. While that group has none, the leader of the next group stands in. */
function isResponsible({ driver, writer }: NodeContext): boolean {
  if (driver.get(META_GROUP)?.isLeaderless === false) return writer.leads;
  const led = [...driver.all()].filter(({ leader }) => leader !== NO_MEMBER);
  return led.sort((left, right) => left.group - right.group)[0]?.isLeader === true;
}

/** Whether each of these groups has a healthy leader, and a healthy replica here if it has one. */
async function haveRecovered({ gather, driver, damaged }: NodeContext, gaps: Gaps): Promise<boolean> {
  const replicas = (await gather()).flatMap((status) => status.replicas);
  const isLed = (group: GroupId): boolean =>
    replicas.some((one) => one.group === group && one.role === 'leader' && (one.health ?? 'ok') === 'ok');
  const isHealthyHere = (group: GroupId): boolean =>
    !damaged.has(group) && (driver.get(group)?.health ?? 'ok') === 'ok';
  return groupsOfGaps(gaps).every((group) => isLed(group) && isHealthyHere(group));
}
