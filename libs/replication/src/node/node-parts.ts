import type { GivenUp, GroupId, MemberId } from '#contracts';
import { type ClusterAdmin, FOR_ERASURE } from '../cluster/cluster-admin';
import { Balancer } from '../features/balance/balancer';
import type { Driver } from '../group/driver';
import { DataEraser } from '../features/erasure/data-eraser';
import type { Forwarding } from '../peers/forwarding';
import { Housekeeping } from '../features/retention/retention';
import { FieldIndexing } from '../features/indexes/field-indexing';
import { ClusterReconciler } from '../features/membership/cluster-reconciler';
import type { Directory } from '../cluster/directory';
import { LostNodes } from '../features/membership/lost-nodes';
import type { MetaWriter } from '../cluster/meta-writer';
import { shardFor, shardOf } from '../cluster/shards';
import { NodeSnapshots } from '../features/snapshots/node-snapshots';
import type { NodeOptions, NodeTuning } from './node-options';
import type { ReplicaHost } from '../group/replica-host';
import type { Replica } from '../group/replica';
import { SnapshotReceiver } from '../group/catch-up/snapshot-receiver';
import type { Placements } from '../features/moves/placements';
import { HistoryTrimming } from '../features/retention/history-trimming';
import { SnapshotErasures } from '../features/erasure/snapshot-erasures';
import { Erasures } from '../features/erasure/erasures';

/** The parts of a node that the functions below connect. */
export interface NodeParts {
  readonly driver: Driver;
  readonly directory: Directory;
  readonly writer: MetaWriter;
  readonly admin: ClusterAdmin;
  readonly placements: Placements;
}

export function reconcilerOf(
  { identity, network, clock, defaultReplicas, observer }: NodeOptions,
  { nodeLostMs }: NodeTuning,
  { driver, directory, writer, admin, placements }: NodeParts,
): ClusterReconciler {
  return new ClusterReconciler({
    driver,
    directory,
    writer,
    founders: identity.founders,
    defaultReplicas,
    gather: () => admin.gather(),
    ask: (member) => admin.ask(member),
    lost: new LostNodes({ member: identity.member, directory, network, clock, graceMs: nodeLostMs }),
    placeAgain: (ns) => placements.admin(writer, () => admin.gather()).placeAgain(ns),
    onError: (error) => observer.warning('cluster maintenance failed; retrying', error),
  });
}

export function balancerOf(
  { balancer: mode = 'all', clock, observer }: NodeOptions,
  tuning: NodeTuning,
  { directory, writer, admin, placements }: NodeParts,
  { operations: snapshots }: NodeSnapshots,
): Balancer {
  return new Balancer({
    ...{ ...tuning, mode, clock, directory, writer, admin, snapshots },
    namespaces: placements.admin(writer, () => admin.gather()),
    onError: (error) => observer.warning('balancing the load failed; retrying', error),
  });
}

export function snapshotsOf(
  options: NodeOptions,
  parts: NodeParts & {
    readonly forwarding: Forwarding;
    readonly holders: (group: GroupId) => readonly MemberId[];
  },
): NodeSnapshots {
  const { snapshots: archive, snapshotPolicy: policy, observer, address, identity } = options;
  const { driver, directory, writer, admin, placements, forwarding, holders } = parts;
  const plannedHere = (group: GroupId): readonly MemberId[] => {
    const { voters = [], learners = [] } = directory.groups.get(group) ?? {};
    return [...voters, ...learners].filter((member) => directory.isOnThisNode(member));
  };
  return new NodeSnapshots({
    ...options,
    archive,
    policy,
    driver,
    region: address.region,
    routing: placements.routes,
    forwarding,
    groups: () => directory.groups.keys(),
    holders,
    nameOf: (member) => directory.nodes.get(member)?.name ?? `member ${member}`,
    isPlannedHere: (group) => plannedHere(group).length > 0,
    willReturn: (group) =>
      shardFor(group, address.shards ?? 1) === shardOf(identity.name) &&
      plannedHere(group).some((member) => member !== identity.member),
    leadsMeta: () => writer.leads,
    isAwaited: async () => {
      const isErasing = [...directory.unsettled()].some(({ scrubbing }) => scrubbing.length > 0);
      if (!isErasing) return false;
      // A node without free space can't take its part.
      return (await admin.gather()).some((node) => node.awaitsSnapshot === true && node.space === 'ok');
    },
    observer: {
      taken: (result, seconds) => observer.snapshotTaken?.(result, seconds),
      mismatch: (what) => observer.statesDiffer?.(what),
      logHeld: (isHeld) => observer.logHeld?.(isHeld),
      changed: (what, fields) => observer.restorePointsChanged?.(what, fields),
      warning: (what, error) => observer.warning(what, error),
    },
  });
}

export function housekeepingOf(
  options: NodeOptions,
  tuning: NodeTuning,
  {
    driver,
    directory,
    writer,
    snapshots,
    onRound,
  }: Pick<NodeParts, 'driver' | 'directory' | 'writer'> & {
    readonly snapshots: NodeSnapshots;
    readonly onRound: () => void;
  },
): Housekeeping {
  const { log, clock, historyRetentionMs, historyRetentionCommits, observer } = options;
  return new Housekeeping({
    ...tuning,
    driver,
    log,
    trimming: new HistoryTrimming(directory, options.historyRetentionBytes, () => writer.refreshed()),
    indexing: new FieldIndexing({
      directory,
      rowsPerStep: tuning.indexRowsPerStep,
      refreshed: () => writer.refreshed(),
    }),
    clock,
    intervalMs: tuning.housekeepingMs,
    retentionOf: (group) => {
      const { seconds, commits } = directory.groups.get(group)?.retention ?? {};
      const retentionMs = seconds === undefined ? historyRetentionMs : seconds * 1_000;
      return { retentionMs, retentionCommits: commits ?? historyRetentionCommits };
    },
    trimmableTo: (group) => snapshots.trimmableTo(group),
    onRound,
    onError: (error) => observer.warning('maintenance of a replica failed; retrying', error),
  });
}

const GIVEN_UP: Readonly<Record<GivenUp['kind'], string>> = {
  roll_forward:
    'cut the log to erase data; the moments between two snapshots can only be restored from a backup',
  backup:
    'cut the log to erase data while its upload failed; the backup lacks the last moments before the cut',
  snapshot: 'deleted a corrupt part of a snapshot: it may contain erased data',
};

export function dataEraserOf(
  { stores, log, clock, observer, onFatal, backups, address }: NodeOptions,
  parts: Pick<NodeParts, 'driver' | 'directory'> & {
    readonly snapshots: NodeSnapshots;
    readonly building: Set<GroupId>;
    readonly host: ReplicaHost;
  },
): DataEraser {
  const { driver, directory, snapshots, building, host } = parts;
  return new DataEraser({
    ...{ driver, directory, stores, log, clock, building },
    isGivingUp: () => host.isGivingUp,
    ...{ snapshots, backups, region: address.region },
    onGivenUp: (givenUp) => observer.restorePointsChanged?.(GIVEN_UP[givenUp.kind], givenUp),
    onWarning: (what, error) => observer.warning(what, error),
    onFatal,
  });
}

export function snapshotErasuresOf(
  { identity, network, clock, observer }: NodeOptions,
  { driver, placements }: NodeParts,
  snapshots: NodeSnapshots,
  isOpened: () => boolean,
): SnapshotErasures {
  return new SnapshotErasures({
    ...{ member: identity.member, driver, network, clock, isOpened },
    regionPolicy: placements.regionPolicy,
    remove: (removals) => snapshots.remove(removals),
    onWarning: (what, error) => observer.warning(what, error),
  });
}

export function erasuresOf(
  { clock, observer, erasureRoundsPerDay: roundsPerDay }: NodeOptions,
  { driver, directory, writer, admin }: NodeParts,
  snapshots: NodeSnapshots,
  snapshotErasures: SnapshotErasures,
): Erasures {
  return new Erasures({
    ...{ driver, directory, clock, writer, roundsPerDay },
    gather: () => admin.gather(FOR_ERASURE),
    snapshots: snapshotErasures,
    takeSnapshot: () => snapshots.operations.take('base'),
    onWarning: (what, error) => observer.warning(what, error),
  });
}

export function receiverOf(
  { network, stores, clock, digest, observer, onFatal }: NodeOptions,
  tuning: NodeTuning,
  { driver, building }: Pick<NodeParts, 'driver'> & { readonly building: Set<GroupId> },
  onInstalled: (replica: Replica) => void,
): SnapshotReceiver {
  return new SnapshotReceiver({
    ...{ network, stores, building, clock, digest, onInstalled, onFatal },
    step: (replica, message) => driver.step(replica, message),
    chunkTimeoutMs: tuning.snapshotChunkTimeoutMs,
    attempts: tuning.snapshotChunkAttempts,
    onWarning: (what, error) => observer.warning(what, error),
  });
}
