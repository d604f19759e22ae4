import { EntryKind, type GroupId, type LogIndex, META_GROUP } from '#contracts';
import type { RequestedErasure } from '#replication';
import type { StateReader } from '#state-machine';
import { nodeStates, openNodeLog } from '../data/stored-groups';
import type { RestorePlan } from './restore-plan';

type Removals = Map<string, RequestedErasure>;
/** Returns the last entry of a group that the restore includes. */
type RestoredIndex = (group: GroupId) => number;

/**
 * Finds the removals that the node has accepted after the restored moment. Until its round, a removal has not reached the
 * snapshots. The log can have been trimmed since its request, and the state can be behind the log, so both are read.
 */
export async function laterRemovals(
  plan: RestorePlan,
  restored: ReadonlyMap<GroupId, StateReader>,
): Promise<readonly RequestedErasure[]> {
  const { identity, record, target } = plan;
  const removals: Removals = new Map();
  if (target.kind === 'latest' || identity?.clusterId !== record.clusterId) return [];
  const { readApplied } = await import('#state-machine');
  const restoredIndex: RestoredIndex = (group) => {
    const state = restored.get(group);
    if (group === META_GROUP) return Infinity;
    return state ? readApplied(state).appliedIndex : 0;
  };
  // A corrupt state is a usual reason for a restore.
  await addFromStates(removals, plan, restoredIndex).catch(() => undefined);
  if (plan.log.size > 0) await addFromLog(removals, plan, restoredIndex);
  return [...removals.values()];
}

async function addFromStates(
  removals: Removals,
  { dataDir }: RestorePlan,
  restoredIndex: RestoredIndex,
): Promise<void> {
  const { pendingErasures, readApplied } = await import('#state-machine');
  for await (const [group, state] of nodeStates(dataDir)) {
    if (readApplied(state).appliedIndex <= restoredIndex(group)) continue;
    for (const { ns, erasure } of pendingErasures(state))
      if (erasure.isRemoval)
        removals.set(ns, {
          command: { kind: 'removal', ns, provenance: erasure.provenance },
          tsMs: erasure.startedMs,
        });
  }
}

async function addFromLog(
  removals: Removals,
  { dataDir }: RestorePlan,
  restoredIndex: RestoredIndex,
): Promise<void> {
  const { erasureIn } = await import('#codec');
  const reader = await openNodeLog(dataDir);
  try {
    for (const [group, { floorIndex, lastIndex }] of reader.groups) {
      const first = Math.max(floorIndex, restoredIndex(group)) + 1;
      if (first > lastIndex) continue;
      for (const { kind, data } of reader.entries(group, first as LogIndex)) {
        const request = kind === EntryKind.normal ? erasureIn(data) : undefined;
        if (request?.command.kind === 'removal') removals.set(request.command.ns, request);
      }
    }
  } finally {
    reader.close();
  }
}
