import { EARLY_ROUND, type GivenUp, type GroupId } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { refuseUnsupported } from '../../group/command-rules';
import { PeerKind } from '../../protocol/peer-kinds';
import type { SnapshotArchive } from '../snapshots/archive';
import type { BackupPort } from '../snapshots/backup-port';
import type { SnapshotEvents, SnapshotsPart } from '../snapshots/snapshots-part';
import { DataEraser } from './data-eraser';
import { type DerivedData, DerivedLeftovers } from './derived-data';
import { Erasures, type ErasuresOptions } from './erasures';
import { SnapshotErasures } from './snapshot-erasures';

export interface ErasureSettings {
  readonly erasureRoundsPerDay: number;
  readonly erasureReaderWaitMs: number;
  readonly snapshots: Pick<SnapshotArchive, 'records'>;
  readonly backups?: BackupPort | undefined;
  readonly derived?: DerivedData | undefined;
  readonly observer: Pick<SnapshotEvents, 'restorePointsChanged'>;
}

export interface ErasurePart extends NodePart {
  readonly startRound: (ns: string) => Promise<GroupId>;
}

const START_TIMEOUT_MS = 5_000;

/** The body of a status request for an erasure: the receiver deletes torn log records that it keeps for inspection. */
const FOR_ERASURE = Uint8Array.of(1);

const GIVEN_UP: Readonly<Record<GivenUp['kind'], string>> = {
  roll_forward:
    'cut the log to erase data; the moments between two snapshots can only be restored from a backup',
  backup:
    'cut the log to erase data while its upload failed; the backup lacks the last moments before the cut',
  snapshot: 'deleted a corrupt part of a snapshot: it may contain erased data',
};

/** Erases deleted objects and moved namespaces from the files of this node, and leads the erasures of its groups. */
export function erasurePart(
  context: NodeContext,
  {
    erasureRoundsPerDay,
    erasureReaderWaitMs,
    backups,
    derived,
    observer,
    snapshots: archive,
  }: ErasureSettings,
  { stored, operations }: SnapshotsPart,
  endRemoval: ErasuresOptions['endRemoval'],
): ErasurePart {
  const { host, log, admin } = context;
  const eraser = new DataEraser({
    ...context,
    erasureReaderWaitMs,
    snapshots: stored,
    backups,
    derived,
    isGivingUp: () => host.isGivingUp,
    onGivenUp: (givenUp) => observer.restorePointsChanged?.(GIVEN_UP[givenUp.kind], givenUp),
  });
  const snapshots = new SnapshotErasures({
    ...context,
    remove: (omissions) => stored.rewriter.remove(omissions),
  });
  const erasures = new Erasures({
    ...context,
    roundsPerDay: erasureRoundsPerDay,
    gather: () => admin.gather(FOR_ERASURE),
    snapshots,
    endRemoval,
    countSnapshots: (group) =>
      archive.records().filter(({ parts }) => parts.some((part) => part.group === group)).length,
    takeSnapshot: () => operations.take('base'),
  });
  const leftovers = new DerivedLeftovers(derived, context.jobs);
  return {
    startRound: (ns) => startRound(context, ns),
    stage: (replica) => erasures.stage(replica),
    requests: {
      [PeerKind.rewriteSnapshots]: (from, body) => snapshots.answerRewrite(from, body),
      [PeerKind.erasureFilter]: (from, body) => snapshots.answerFilter(from, body),
    },
    replicaGone: () => leftovers.purge(),
    stop: () => eraser.stop(),
    status: (request) => {
      const isForErasure = request[0] === FOR_ERASURE[0];
      if (isForErasure) eraser.isConfirming = true;
      return {
        ...eraser.report(),
        forgetting:
          host.isGivingUp ||
          leftovers.mayExist ||
          context.damaged.size > 0 ||
          (isForErasure && stored.rewriter.strayGroups.length > 0) ||
          log.holdsForgotten ||
          log.holdsAside,
        awaitsSnapshot: eraser.awaitsSnapshot && !stored.isWriting,
      };
    },
    replicaStatus: (replica) => eraser.erasedOf(replica),
  };
}

async function startRound(
  { writer, routing, directory, forwarding }: NodeContext,
  ns: string,
): Promise<GroupId> {
  await writer.refreshed();
  const command = { kind: 'erasureRound', round: EARLY_ROUND, costMs: 0, nodes: [] } as const;
  refuseUnsupported(command, directory.commandLevel);
  const group = routing.groupOf(ns);
  await forwarding.submit(group, command, START_TIMEOUT_MS);
  return group;
}
