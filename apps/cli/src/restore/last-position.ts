import { META_GROUP, type CommitSeq, type GroupId, type LogIndex } from '#contracts';
import type { StateReader } from '#state-machine';
import { nodeStates, openNodeLog } from '../data/stored-groups';
import { sha256 } from '../data/sha256';
import type { RestorePlan } from './restore-plan';

/** Added if other nodes may have assigned positions that this node has not seen, or if its log is missing. */
const CLUSTER_GAP = 1_000_000_000;
/** Added for a backup, for a snapshot that lacks a group, and if neither the log nor the state shows the last position of the node. */
const UNKNOWN_GAP = 1_000_000_000_000;

/** Highest position that this node can have assigned, and whether no other node can have assigned a higher one. */
interface Reached {
  readonly position: number;
  readonly isComplete: boolean;
}

/**
 * Returns an upper limit of all positions ever assigned by any group. Groups share the limit, because a namespace
 * keeps its position when it moves, and may return to a group with a lower position. `meta` is the restored meta
 * group as of the snapshot.
 */
export async function lastPosition(plan: RestorePlan, meta: StateReader): Promise<CommitSeq> {
  // The log only shows the number of its entries. The states also show skips, such as that of a reopened namespace.
  const byState = await reachedByState(plan);
  const reached = plan.isOfThisLog ? await reachedByLog(plan, meta) : byState;
  const isUnknown = reached === undefined || plan.backup !== undefined || plan.record.missing !== undefined;
  const gap = isUnknown ? UNKNOWN_GAP : reached.isComplete ? 0 : CLUSTER_GAP;
  const snapshot = Math.max(...plan.record.parts.map(({ commitSeq }) => commitSeq));
  return (Math.max(snapshot, reached?.position ?? 0, byState?.position ?? 0) + gap) as CommitSeq;
}

async function reachedByLog(plan: RestorePlan, meta: StateReader): Promise<Reached> {
  const { record, log } = plan;
  const starts = new Map(record.parts.map(({ group, index }) => [group, index]));
  const snapshot = Math.max(...record.parts.map(({ commitSeq }) => commitSeq));
  return { position: snapshot + entriesAfter(log, starts), isComplete: await isLogComplete(plan, meta) };
}

/**
 * Computes the limit from the states on disk plus the remaining log entries; `undefined` if the states are
 * unreadable.
 */
async function reachedByState(plan: RestorePlan): Promise<Reached | undefined> {
  // A folder without a node has assigned no positions beyond the snapshot.
  if (plan.identity === undefined) return undefined;
  const { readApplied } = await import('#state-machine');
  const applied = new Map<GroupId, LogIndex>();
  let position = 0;
  let isComplete = false;
  try {
    for await (const [group, state] of nodeStates(plan.dataDir)) {
      const { appliedIndex, commitSeq } = readApplied(state);
      applied.set(group, appliedIndex);
      position = Math.max(position, commitSeq);
      if (group === META_GROUP) isComplete = await isLogComplete(plan, state);
    }
  } catch {
    return undefined;
  }
  if (plan.record.parts.some(({ group }) => !applied.has(group))) return undefined;
  return { position: position + entriesAfter(plan.log, applied), isComplete };
}

/**
 * Counts the log entries after the given indexes. Each entry assigns at most one position, higher than all earlier
 * ones.
 */
function entriesAfter(log: RestorePlan['log'], starts: ReadonlyMap<GroupId, LogIndex>): number {
  let entries = 0;
  for (const [group, { lastIndex }] of log) entries += Math.max(0, lastIndex - (starts.get(group) ?? 0));
  return entries;
}

/** Whether this log contains every group completely and the cluster never had another node. */
async function isLogComplete(
  { identity, log, dataDir, skippedEntries }: RestorePlan,
  meta: StateReader,
): Promise<boolean> {
  if (identity === undefined || !identity.founder || identity.founders.length > 1) return false;
  const { OverlaidStore, groupsOf, isOnlyNode, rollForward, withoutSkipped } = await import('#replication');
  const { readApplied } = await import('#state-machine');
  const { appliedIndex } = readApplied(meta);
  const held = log.get(META_GROUP);
  if (held === undefined || held.floorIndex > appliedIndex) return false;
  const newest = new OverlaidStore(meta);
  const reader = await openNodeLog(dataDir);
  try {
    const all = reader.entries(META_GROUP, (appliedIndex + 1) as LogIndex);
    const entries = withoutSkipped(META_GROUP, all, skippedEntries);
    await rollForward({ store: newest, digest: sha256, entries, target: { kind: 'latest' } });
  } finally {
    reader.close();
  }
  return isOnlyNode(newest, identity.member) && groupsOf(newest).every((group) => log.has(group));
}
