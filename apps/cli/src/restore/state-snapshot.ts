import { META_GROUP, memberId, type GroupId, type NodeName } from '#contracts';
import type { NodeIdentity, PartWriter, SnapshotPart, SnapshotRecord } from '#replication';
import type { StateReader } from '#state-machine';
import { exists, foldersIn } from '../data/data-folder';
import { withArchive } from '../data/folder-changes';
import { sha256 } from '../data/sha256';
import { CommandFailure } from '../terminal';
import { nodeStates } from '../data/stored-groups';

/** Cluster id of a snapshot from a folder without `node.json`. Only the log in the same folder continues it. */
export const UNKNOWN_CLUSTER = 'unknown';

export interface StoppedNode {
  readonly dataDir: string;
  readonly identity: NodeIdentity | undefined;
  readonly nodeId: string | undefined;
  readonly nowMs: number;
}

/**
 * Creates a snapshot of the states of a stopped node. Each group is at its last applied log index, and the log
 * continues from there. The snapshot is published only if `use` succeeds. The caller holds the lock.
 */
export async function withStateSnapshot<Result>(
  node: StoppedNode,
  use: (record: SnapshotRecord) => Promise<Result>,
): Promise<Result> {
  const { dataDir, identity, nowMs: createdMs } = node;
  if (!(await exists(foldersIn(dataDir).groups))) throw noState(dataDir);
  const snapshotId = `state-${new Date(createdMs).toISOString().replaceAll(/[:.]/g, '-')}`;
  return withArchive(dataDir, snapshotId, async (archive) => {
    const clusterId = identity?.clusterId ?? UNKNOWN_CLUSTER;
    const parts: SnapshotPart[] = [];
    let self: SnapshotRecord['node'] | undefined;
    for await (const [group, state] of nodeStates(dataDir)) {
      if (group === META_GROUP) self = await nodeIn(state, node);
      const part = await writePart(() => archive.begin(snapshotId, group), group, state);
      if (part !== undefined) parts.push(part);
    }
    if (self === undefined || parts.length === 0) throw noState(dataDir);
    const record = { snapshotId, createdMs, clusterId, node: self, parts };
    const result = await use(record);
    await archive.publish(record);
    return result;
  });
}

/** Returns `undefined` for a replica that has not received any data yet. */
async function writePart(
  begin: () => PartWriter,
  group: GroupId,
  state: StateReader,
): Promise<SnapshotPart | undefined> {
  const { StatePieces, readApplied } = await import('#state-machine');
  const { appliedIndex: index, appliedTerm: term, commitSeq } = readApplied(state);
  if (index === 0) return undefined;
  const pieces = new StatePieces(state, sha256);
  const writer = begin();
  let rows = 0;
  for (let isLast = false; !isLast;) {
    const piece = pieces.next();
    await writer.write(piece);
    rows += piece.rows;
    isLast = piece.isLast;
  }
  return writer.finish({ group, index, term, commitSeq, rows, digest: pieces.digest });
}

async function nodeIn(
  meta: StateReader,
  { dataDir, identity, nodeId }: StoppedNode,
): Promise<SnapshotRecord['node']> {
  const { nodeNamed } = await import('#replication');
  const name = identity?.name ?? nodeId;
  if (name === undefined) {
    throw new CommandFailure(
      `node.json is missing in ${dataDir}. Pass the NODE_ID of the node with --node-id.`,
    );
  }
  const known = nodeNamed(meta, name) ?? identity?.founders.find((founder) => founder.name === name);
  const member = identity?.member ?? known?.member ?? memberId(1);
  return { member, name: name as NodeName, region: known?.region ?? 'local' };
}

const noState = (dataDir: string): CommandFailure =>
  new CommandFailure(`${dataDir} contains no node state. To restore a snapshot, use --snapshot-id.`);
