import { META_GROUP } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import type { Replica } from '../../group/replica';
import type { NamespaceAdmin } from '../namespaces/namespace-admin';
import type { MemberRooms } from '../reservations/member-rooms';
import type { BackupPort } from '../snapshots/backup-port';
import { ClusterReconciler } from './cluster-reconciler';
import { EmptyGroups, type EmptyGroupsTuning } from './empty-groups';
import { LostNodes } from './lost-nodes';
import { ReplicaGc } from './replica-gc';

export interface MembershipSettings extends EmptyGroupsTuning {
  readonly defaultReplicas: number;
  readonly nodeLostMs: number;
  readonly backups?: Pick<BackupPort, 'saveLog'> | undefined;
}

/** Changes the members of groups until they match the documents, ends empty groups, and deletes needless replicas. */
export function membershipPart(
  context: NodeContext,
  { defaultReplicas, nodeLostMs, emptyGroupMs, backups }: MembershipSettings,
  namespaces: Pick<NamespaceAdmin, 'placeAgain'>,
  rooms: MemberRooms,
): NodePart {
  const { identity, driver, host, building, admin, onFatal } = context;
  const reconciler = new ClusterReconciler({
    ...context,
    founders: identity.founders,
    defaultReplicas,
    ask: (member) => admin.ask(member),
    hasRoom: (replica, member) => rooms.mayJoin(replica, member),
    lost: new LostNodes({ ...context, graceMs: nodeLostMs }),
    placeAgain: (ns) => namespaces.placeAgain(ns),
  });
  const emptyGroups = new EmptyGroups(context, { emptyGroupMs });
  const isSaving = ({ group, applied }: Replica): boolean => backups?.saveLog(group, applied) === 'waiting';
  new ReplicaGc({
    ...context,
    giveUp: (replica) => {
      // A state that is being installed would outlive the replica.
      if (building.has(replica.group)) return;
      // The repair deletes a damaged state, which may accept no writes.
      if (isSaving(replica) || context.damaged.has(replica.group)) return;
      host.destroy(replica).catch((error: unknown) => onFatal(error as Error));
    },
  });
  return {
    tick: () => {
      reconciler.tick();
      emptyGroups.tick();
    },
    directoryChanged: () => reconciler.tick(),
    // The nodes that took its groups over may have started from a copy, without the log before it.
    mayLeave: () => [...driver.all()].filter((one) => one.group !== META_GROUP && isSaving(one)).length === 0,
  };
}
