import {
  type GroupId,
  type LogEntry,
  type LogIndex,
  META_GROUP,
  type SnapshotCommand,
  StateError,
} from '#contracts';
import { type Digest, openDump } from '#state-machine';
import type { Routing } from '../../cluster/routing';
import { moved, unlessRejected } from '../../errors';
import type { DamagedGroups } from '../../group/damaged-groups';
import type { Driver } from '../../group/driver';
import { whileLeaderless } from '../../group/leader-patience';
import type { Replica } from '../../group/replica';
import { Unreadable } from '../../group/state-corruption';
import type { Forwarding } from '../../peers/forwarding';
import { newestLogTimeMs } from '../../group/log-time';
import type { Clock, LogSegment, LogStore } from '../../ports';
import type { SnapshotArchive, SnapshotPart, SnapshotRecord } from './archive';
import type { CheckpointVerifier } from './checkpoint-verifier';
import type { NamedSnapshots } from './named-snapshots';
import type { PeerParts } from './peer-parts';
import type { RequestedTrim } from './requested-trim';
import type { SnapshotDeletion } from './snapshot-deletion';
import { isComplete } from './snapshot-gaps';
import type { SnapshotNotices } from './snapshot-notices';
import type {
  DumpStream,
  HeldGroup,
  LogCut,
  NodeManifest,
  SnapshotKind,
  SnapshotOperations,
  SnapshotPrefix,
} from './snapshot-operations';
import { snapshotIdOf } from './snapshot-retention';
import type { SnapshotRoom } from './snapshot-room';

export interface SnapshotServiceOptions {
  readonly clusterId: string;
  readonly driver: Driver;
  readonly log: LogStore;
  readonly clock: Clock;
  readonly digest: Digest;
  readonly routing: Routing;
  readonly forwarding: Pick<Forwarding, 'submit'>;
  readonly archive: SnapshotArchive;
  readonly snapshots: NamedSnapshots;
  readonly peerParts: PeerParts;
  readonly verifier: Pick<CheckpointVerifier, 'verified'>;
  /** Returns the groups that a snapshot contains. */
  readonly groups: () => Iterable<GroupId>;
  readonly room: Pick<SnapshotRoom, 'prepare'>;
  readonly notices: SnapshotNotices;
  readonly damaged: DamagedGroups;
  readonly deletion: SnapshotDeletion;
  readonly trimming: RequestedTrim;
  /** Returns a unique snapshot id; ids sort by time. */
  readonly newSnapshotId: (prefix: SnapshotPrefix) => string;
}

/** The balancer may be transferring a group. */
const LEADER_PATIENCE_MS = 2_000;
const PROPOSAL_TIMEOUT_MS = 10_000;
/** Limits the time without progress, not the duration of a snapshot. */
const TAKING_TIMEOUT_MS = 300_000;
const READ_TIMEOUT_MS = 10_000;

/** Implements operators' requests about snapshots. */
export class SnapshotService implements SnapshotOperations {
  constructor(private readonly options: SnapshotServiceOptions) {}

  async take(kind: SnapshotKind = 'snap', needsDigests = false): Promise<SnapshotRecord> {
    const { driver, snapshots, peerParts, room, notices, newSnapshotId } = this.options;
    const snapshotId = snapshotIdOf(kind, newSnapshotId);
    await room.prepare(snapshotId);
    // Other kinds don't wait for a node without room: the logs of the other nodes need them.
    if (kind === 'snap') await notices.reserveOnPeers(snapshotId);
    const groups = this.allGroups();
    const newest = snapshots.records().findLast(({ clusterId }) => clusterId === this.options.clusterId);
    // Snapshots are ordered by this time, and the oldest are deleted first.
    const createdMs = Math.max(newestLogTimeMs(driver), (newest?.createdMs ?? 0) + 1);
    const command: SnapshotCommand = { kind: 'snapshot', snapshotId, createdMs, groups };
    const published = snapshots.published(snapshotId, TAKING_TIMEOUT_MS);
    // Awaited below. If naming the snapshot fails before that, this rejection must not stay unhandled.
    published.catch(() => undefined);
    const unnamed = await this.nameInAll(command);
    notices.announce(command, unnamed);
    if (groups.every((group) => driver.get(group) === undefined))
      throw new StateError('not_ready', 'This node holds no group yet.');
    const stored = await published;
    const own = needsDigests && isComplete(stored) ? await this.withDigests(snapshotId) : stored;
    const parts = [...own.parts];
    const missing = [...(own.missing ?? [])];
    const isAway = (group: GroupId): boolean =>
      !missing.includes(group) && !own.parts.some((part) => part.group === group);
    const fetchPart = async (group: GroupId): Promise<void> => {
      const part = await peerParts.fetch(
        snapshotId,
        group,
        TAKING_TIMEOUT_MS,
        needsDigests && isComplete(own),
      );
      if (part === undefined) missing.push(group);
      else parts.push(part);
    };
    await Promise.all(groups.filter(isAway).map(fetchPart));
    parts.sort((left, right) => left.group - right.group);
    return { ...own, parts, ...(missing.length > 0 && { missing }) };
  }

  isTaking(snapshotId: string): boolean {
    return this.options.snapshots.isGathering(snapshotId);
  }

  delete(snapshotId: string, isConfirmed: boolean): Promise<readonly string[]> {
    return this.options.deletion.run(snapshotId, isConfirmed);
  }

  planTrim(snapshotId: string, isForced: boolean): Promise<readonly LogCut[]> {
    return this.options.trimming.plan(snapshotId, isForced);
  }

  trim(cuts: readonly LogCut[]): Promise<readonly LogSegment[]> {
    return this.options.trimming.run(cuts);
  }

  manifest(): Promise<NodeManifest> {
    const { clusterId, log, archive, driver, damaged, snapshots } = this.options;
    const replicas = [...driver.all()];
    let stateBytes = 0;
    for (const { store } of replicas) stateBytes += store.bytes();
    return Promise.resolve({
      clusterId,
      segments: log.segments(),
      groups: replicas.map((replica) => this.held(replica)),
      closedGroups: [...damaged.keys()].filter((group) => driver.get(group) === undefined),
      snapshots: snapshots.records(),
      bytes: { wal: log.stats().bytes, state: stateBytes, snapshots: archive.bytes() },
    });
  }

  async isIntact(snapshotId: string, part: SnapshotPart): Promise<boolean> {
    const { peerParts, archive, digest, clock } = this.options;
    const pause = (): Promise<void> => new Promise((resolve) => clock.soon(resolve));
    return (
      (await peerParts.isConfirmed(snapshotId, part)) &&
      (await archive.read(snapshotId, part, digest, pause)) === 'intact'
    );
  }

  async dump(ns?: string): Promise<DumpStream | undefined> {
    const { driver, routing, clock, damaged } = this.options;
    if (ns !== undefined) routing.refuseOutside(ns);
    // The dump would lack a group whose replica is closed for its repair.
    const isClosed = (group: GroupId): boolean => group !== META_GROUP && driver.get(group) === undefined;
    if (ns === undefined && [...damaged.keys()].some(isClosed)) throw new Unreadable();
    const replicas =
      ns === undefined
        ? [...driver.all()].filter(({ group }) => group !== META_GROUP)
        : [driver.get(routing.groupOf(ns))];
    const held = replicas.filter((replica) => replica !== undefined);
    if (held.length === 0) return undefined;
    const deadlineMs = clock.monotonicMs() + READ_TIMEOUT_MS;
    await Promise.all(held.map((replica) => replica.readLinearizable(() => undefined, deadlineMs)));
    if (ns !== undefined && held[0]?.ownership.mayRead(ns) !== true) throw moved();
    // For a moment during its move, neither group serves a namespace, and the dump would lack it.
    const isHandedOver = (name: string): boolean =>
      driver.get(routing.groupOf(name)) !== undefined &&
      !held.some(({ ownership }) => ownership.mayRead(name));
    if (ns === undefined && routing.movingAmong([{ text: '', isPrefix: true }]).some(isHandedOver))
      throw moved();
    // All scans are opened in one turn, so that they show the same moment of this node.
    const dumps = held.map(({ store, ownership }) => {
      if (ns !== undefined) return openDump(store, { ns, isServed: () => routing.mayServe(ns) });
      // A namespace may move while the client reads. Only the group that served it at this moment has its rows.
      const opened = ownership.copy();
      // Without a recorded state, a namespace has never moved, even if the group has just closed its prefix.
      const hasRows = (name: string): boolean => opened.mayRead(name) || opened.get(name) === undefined;
      return openDump(store, { ns, isServed: (name) => hasRows(name) && routing.mayServe(name) });
    });
    const next = (maxBytes: number): readonly Uint8Array[] => {
      for (let dump = dumps[0]; dump !== undefined; dump = dumps[0]) {
        const objects = dump.next(maxBytes);
        if (objects.length > 0) return objects;
        dumps.shift()?.close();
      }
      return [];
    };
    return { next, close: () => dumps.splice(0).forEach((dump) => dump.close()) };
  }

  async committed(group: GroupId): Promise<LogIndex> {
    const { driver, clock } = this.options;
    const replica = driver.get(group);
    if (replica === undefined) throw new StateError('not_ready', `This node does not hold group ${group}.`);
    return replica.readLinearizable(() => replica.applied, clock.monotonicMs() + READ_TIMEOUT_MS);
  }

  entries(
    group: GroupId,
    after: LogIndex,
    through: LogIndex,
    maxBytes: number,
  ): Promise<readonly LogEntry[]> {
    const [low, high] = [after + 1, through + 1] as [LogIndex, LogIndex];
    return new Promise((resolve) => resolve(this.options.log.entries(group, low, high, maxBytes)));
  }

  private async withDigests(snapshotId: string): Promise<SnapshotRecord> {
    const { verifier, snapshots } = this.options;
    await verifier.verified(snapshotId, TAKING_TIMEOUT_MS);
    const record = snapshots.record(snapshotId);
    if (record !== undefined) return record;
    throw new StateError('not_ready', `The snapshot ${snapshotId} was deleted before it had its digests.`);
  }

  private allGroups(): readonly GroupId[] {
    return [...new Set([META_GROUP, ...this.options.groups()])].sort((left, right) => left - right);
  }

  /** Returns the groups that have not confirmed the entry. Rejects if none has. */
  private async nameInAll(command: SnapshotCommand): Promise<readonly GroupId[]> {
    const { groups } = command;
    const results = await Promise.allSettled(
      groups.map((group) =>
        whileLeaderless(this.options.clock, LEADER_PATIENCE_MS, () => this.name(group, command)),
      ),
    );
    const failures = results.filter((result) => result.status === 'rejected');
    if (failures.length === groups.length) throw failures[0]?.reason;
    return groups.filter((_, at) => results[at]?.status === 'rejected');
  }

  private async name(group: GroupId, command: SnapshotCommand): Promise<void> {
    unlessRejected(await this.options.forwarding.submit(group, command, PROPOSAL_TIMEOUT_MS));
  }

  private held(replica: Replica): HeldGroup {
    const { group, applied, commitSeq } = replica;
    const state = this.options.log.state(group);
    const firstIndex = ((state?.floorIndex ?? 0) + 1) as LogIndex;
    const lastIndex = state?.lastIndex ?? (0 as LogIndex);
    return { group, firstIndex, lastIndex, commit: replica.status().commit, applied, commitSeq };
  }
}
