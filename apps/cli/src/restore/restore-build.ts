import { randomBytes } from 'node:crypto';
import path from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import {
  META_GROUP,
  NO_MEMBER,
  type CommitSeq,
  type GroupId,
  type LogIndex,
  type NodeName,
} from '#contracts';
import type {
  LostGroup,
  NodeIdentity,
  RepeatedErasure,
  RequestedErasure,
  RestoredGroup,
  RestoredSelf,
  StateStore,
  RolledState,
  RollTarget,
  SnapshotPart,
} from '#replication';
import { readWholePart, snapshotIdOf } from '../data/check-parts';
import { openNodeLog } from '../data/stored-groups';
import { sha256 } from '../data/sha256';
import { CommandFailure } from '../terminal';
import { lastPosition } from './last-position';
import { laterRemovals } from './later-removals';
import type { RestorePlan } from './restore-plan';
import { dropDeletedRows, loadCheckpoint, type RestoredStates } from './shared-values';

/** Receives the current step of a restore and its progress from 0 to 1. */
export type OnProgress = (what: string, share: number) => void;

export interface Restored {
  readonly identity: NodeIdentity;
  readonly groups: readonly RestoredGroup[];
  readonly rolled: readonly (RolledState & { readonly group: GroupId })[];
  readonly lost: readonly LostGroup[];
  /** The groups that the snapshot or the backup should have had. */
  readonly missing: readonly GroupId[];
  /** The groups that a backup lacks although its region had a replica of them. */
  readonly absent: readonly GroupId[];
  readonly erasures: readonly RepeatedErasure[];
  readonly skippedErasures: readonly RequestedErasure[];
}

/** The log of a new group begins after this entry. */
const FIRST_INDEX = 1;
const DEFAULT_PEER_PORT = 7400;
/**
 * A restore uses more memory than a running node, because no other work competes for it. With a node's limits, the
 * indexes and filters of a million objects would evict each other from the cache and slow down every log entry.
 */
const STATE_MEMORY = { cacheBytes: 256 * 1024 * 1024, writeBufferBytes: 256 * 1024 * 1024 } as const;
/** The restored log contains only a few records; the node then uses its own segment size. */
const LOG_SEGMENT_BYTES = 1024 * 1024;

/**
 * Builds the restored node in the empty folder `building` from a checked plan. All input is verified again. The
 * result is synced to disk when the promise resolves.
 */
export async function buildRestored(
  plan: RestorePlan,
  building: string,
  options: { readonly nowMs: number; readonly onProgress: OnProgress },
): Promise<Restored> {
  const { RocksStateStores, IdentityFile } = await import('#storage');
  const {
    alignHomes,
    beginAlone,
    beginLost,
    groupsInRegion,
    homeGroupsIn,
    lostGroups,
    repeatErasures,
    takeOverMeta,
  } = await import('#replication');
  const { record } = plan;
  const memory = { ...STATE_MEMORY, shares: Math.max(1, record.parts.length - 1) };
  const stores = new RocksStateStores({ folder: path.join(building, 'groups'), memory });
  const opened = new Map<GroupId, StateStore>();
  const states = { building, stores, opened };
  try {
    for (const part of record.parts) await loadPart(plan, part, states, options.onProgress);
    const lastSeq = await lastPosition(plan, await metaOfComplete(plan, opened));
    const rounds = await erasureRounds(states);
    const rolled = await rollAll(plan, states, options.onProgress);
    // The log of a backup has both the erased objects and their erasure, which the restored node doesn't repeat.
    if (plan.backup && (await erasureRounds(states)) > rounds) await dropDeletedRows(states);
    const later = plan.backup?.laterErasures ?? (await laterRemovals(plan, opened));
    const isSkipped = ({ command }: RequestedErasure): boolean => plan.keepErased.includes(command.ns);
    const meta = opened.get(META_GROUP) as StateStore;
    const identities = new IdentityFile(building);
    const incarnation = await identities.incarnation();
    const self = { ...(await restoredSelf(plan, opened)), incarnation };
    const expected = plan.backup ? groupsInRegion(meta, self.region) : [];
    const absent = expected.filter((group) => !opened.has(group));
    const known = plan.identity?.member ?? record.node.member;
    const timeMs = options.nowMs;
    const lost = lostGroups(meta, new Set(opened.keys()), self.region);
    for (const group of lost.filter(({ isAllowed }) => isAllowed)) {
      const store = await stores.open(group.group);
      opened.set(group.group, store);
      beginLost(store, group, { meta, digest: sha256, timeMs });
    }
    const member = takeOverMeta(meta, { ...self, member: known }, { digest: sha256, timeMs });
    const homeGroups = homeGroupsIn(meta) ?? Math.max(1, ...opened.keys());
    alignHomes(opened, homeGroups);
    const repeated = later.filter((request) => !isSkipped(request));
    const erasures = repeatErasures(opened, repeated, { homeGroups, digest: sha256, timeMs });
    const groups: RestoredGroup[] = [];
    for (const [group, store] of opened) {
      groups.push(beginAlone(store, group, { member, lastSeq }));
      await store.flush();
    }
    await beginLog(path.join(building, 'wal'), groups);
    const identity = identityOf({ ...self, member }, homeGroups);
    await identities.save(identity);
    const skippedErasures = later.filter(isSkipped);
    return {
      identity,
      groups,
      rolled,
      lost,
      absent,
      erasures,
      skippedErasures,
      missing: record.missing ?? [],
    };
  } finally {
    for (const store of opened.values()) await store.close();
  }
}

/** The restored node is the only initial member of a new cluster. */
function identityOf(self: NodeIdentity['founders'][number], homeGroups: number): NodeIdentity {
  const { member, name, incarnation } = self;
  const clusterId = randomBytes(16).toString('hex');
  return { clusterId, member, name, incarnation, founders: [self], founder: true, begun: true, homeGroups };
}

/** Returns the name, the region and the address of the restored node. */
async function restoredSelf(
  { nodeId, identity, record, backup }: RestorePlan,
  opened: ReadonlyMap<GroupId, StateStore>,
): Promise<Omit<RestoredSelf, 'member' | 'incarnation'>> {
  const { presumedUploader } = await import('#replication');
  const meta = opened.get(META_GROUP) as StateStore;
  const presumed =
    backup?.isNodeKnown === false ? presumedUploader(meta, [...opened.keys()], nodeId) : undefined;
  const source = presumed ?? record.node;
  const name = (nodeId ?? identity?.name ?? source.name) as NodeName;
  const before = identity?.founders.find((founder) => founder.name === name);
  return {
    name,
    region: before?.region ?? source.region,
    host: before?.host ?? '127.0.0.1',
    port: before?.port ?? DEFAULT_PEER_PORT,
  };
}

/** Returns a number that grows whenever a group begins or completes a round of erasures. */
async function erasureRounds({ opened }: RestoredStates): Promise<number> {
  const { readErasureRound } = await import('#state-machine');
  const rounds = [...opened.values()].map((store) => readErasureRound(store));
  return rounds.reduce((sum, { number, confirmed }) => sum + number + confirmed.number, 0);
}

async function loadPart(
  { dataDir, record, isOwnState, sharesValues }: RestorePlan,
  part: SnapshotPart,
  states: RestoredStates,
  onProgress: OnProgress,
): Promise<void> {
  const { rowsOfPiece } = await import('#state-machine');
  const { partPath } = await import('#snapshots');
  const store = await states.stores.open(part.group);
  states.opened.set(part.group, store);
  if (sharesValues && part.checkpoint)
    return loadCheckpoint(states, part.group, partPath(dataDir, snapshotIdOf(record, part), part));
  await readWholePart(
    dataDir,
    record,
    part,
    (bytes, position) => {
      store.write({ puts: [...rowsOfPiece(bytes)], deletes: [] });
      onProgress(`group ${part.group}: rows`, position / part.bytes);
      // The store moves large values into their files in the background.
      return nextTurn();
    },
    isOwnState,
  );
}

/** Returns the state of the meta group. Fails if the snapshot lacks it, or lacks the parts of one of the node's shards. */
async function metaOfComplete(
  { record, isOwnState, backup }: RestorePlan,
  opened: ReadonlyMap<GroupId, StateStore>,
): Promise<StateStore> {
  const { groupsInShards } = await import('#replication');
  const meta = opened.get(META_GROUP);
  if (meta === undefined)
    throw new CommandFailure(
      'the snapshot is incomplete: group 0 (the cluster metadata) is missing. Use another snapshot.',
    );
  const missing = groupsInShards(meta, record.node.name).find(
    (group) => !opened.has(group) && !record.missing?.includes(group),
  );
  if (missing === undefined || isOwnState || backup !== undefined) return meta;
  throw new CommandFailure(
    `the snapshot is incomplete: group ${missing} is missing. If you copied the data folder, include its folder shards; otherwise use another snapshot.`,
  );
}

/**
 * Rolls every group forward to the same time. A target position is resolved in its own group first; the other groups
 * use its time. Groups created after the snapshot are rebuilt completely from the log.
 */
async function rollAll(
  plan: RestorePlan,
  { stores, opened }: RestoredStates,
  onProgress: OnProgress,
): Promise<Restored['rolled']> {
  const { target, seqGroup, dataDir, record } = plan;
  if (target.kind === 'snapshot') return [];
  const { beginState, rollForward, snapshotGroupsOf, withoutSkipped } = await import('#replication');
  const { readApplied } = await import('#state-machine');
  const reader = await openNodeLog(dataDir);
  const rolled: (RolledState & { readonly group: GroupId })[] = [];
  let current: RollTarget = target;
  const roll = async (group: GroupId, store: StateStore): Promise<void> => {
    const { appliedIndex } = readApplied(store);
    const total = Math.max(1, (reader.groups.get(group)?.lastIndex ?? 0) - appliedIndex);
    const state = await rollForward({
      store,
      digest: sha256,
      entries: withoutSkipped(
        group,
        reader.entries(group, (appliedIndex + 1) as LogIndex),
        plan.skippedEntries,
      ),
      target: current,
      onProgress: (entries) => {
        onProgress(`group ${group}: log`, Math.min(1, entries / total));
        return nextTurn();
      },
    });
    rolled.push({ ...state, group });
    if (current.kind === 'seq') current = afterSeq(current.seq, state);
  };
  const rebuild = async (group: GroupId): Promise<void> => {
    const log = reader.groups.get(group);
    if (opened.has(group) || log === undefined || log.lastIndex === 0) return;
    // The restore then reports the group as lost.
    if (record.missing?.includes(group) && log.floorIndex > FIRST_INDEX) return;
    const store = await stores.open(group);
    opened.set(group, store);
    beginState(store, [], sha256);
    if (log.floorIndex > readApplied(store).appliedIndex) throw truncatedGroup(group, record.snapshotId);
    await roll(group, store);
  };
  try {
    const ordered = [...opened].sort(
      ([one], [other]) => Number(other === seqGroup) - Number(one === seqGroup),
    );
    if (seqGroup !== undefined) await rebuild(seqGroup);
    for (const [group, store] of ordered) await roll(group, store);
    const meta = opened.get(META_GROUP);
    const documented = meta === undefined ? [] : snapshotGroupsOf(meta);
    // In its first moments, a cluster has groups but no documents of them.
    for (const group of documented.length > 0 ? documented : reader.groups.keys()) await rebuild(group);
  } finally {
    reader.close();
  }
  return rolled;
}

function truncatedGroup(group: GroupId, snapshotId: string): CommandFailure {
  return new CommandFailure(
    `the snapshot ${snapshotId} lacks group ${group}, and the log no longer has that group's first entries. Restore a later snapshot, an earlier time, or another node's data.`,
  );
}

function afterSeq(seq: CommitSeq, state: RolledState): RollTarget {
  // A fork or a move skips positions; the state at a skipped one is that right after the jump.
  if (state.commitSeq < seq) {
    throw new CommandFailure(
      `position ${seq} is after the end of the log (${state.commitSeq}). Use an earlier one, or --to latest.`,
    );
  }
  return state.entries === 0 ? { kind: 'snapshot' } : { kind: 'time', timeMs: state.timeMs };
}

async function beginLog(dir: string, groups: readonly RestoredGroup[]): Promise<void> {
  const { openLog } = await import('#wal');
  let failure: Error | undefined;
  const log = await openLog({
    dir,
    segmentBytes: LOG_SEGMENT_BYTES,
    lowWaterBytes: 0,
    onFatal: (error) => {
      failure = error;
    },
  });
  const writes = groups.map(({ group, index, term }) => ({
    group,
    reset: { index, term },
    hardState: { term, vote: NO_MEMBER, commit: index },
    entries: [],
  }));
  log.append(writes, () => undefined);
  await log.close();
  if (failure !== undefined) throw failure;
}
