import type { GivenUp, GroupId, LogIndex, MemberId, SnapshotCommand } from '#contracts';
import type { Digest } from '#state-machine';
import type { DiskAccount } from '../../disk/disk-account';
import { type DamagedGroups, StateDeleted, StateOutvoted } from '../../group/damaged-groups';
import type { Driver } from '../../group/driver';
import type { Forwarding } from '../../peers/forwarding';
import type { NodeIdentity } from '../../cluster/identity';
import { newestLogTimeMs } from '../../group/log-time';
import type { Clock, LogStore, Network, StateStores } from '../../ports';
import type { Replica } from '../../group/replica';
import type { Routing } from '../../cluster/routing';
import type { Jobs } from '../../jobs/jobs';
import type { SnapshotArchive, SnapshotPart, SnapshotRecord } from './archive';
import type { BackupPort } from './backup-port';
import { CheckpointTaker, type PartForm } from './checkpoint-taker';
import { CheckpointVerifier } from './checkpoint-verifier';
import { LogHold } from './log-hold';
import { LogRelease } from './log-release';
import { LoneGroups } from './lone-groups';
import { NamedSnapshots, type SnapshotObserver } from './named-snapshots';
import { PeerParts } from './peer-parts';
import { RequestedTrim } from './requested-trim';
import { SnapshotDeletion } from './snapshot-deletion';
import { type Gaps, isUnproven } from './snapshot-gaps';
import { SnapshotNotices } from './snapshot-notices';
import type { SnapshotOperations, SnapshotPrefix } from './snapshot-operations';
import { SnapshotPruner } from './snapshot-pruner';
import { expiredSnapshots, kindOf, type SnapshotRetention, yieldsToFullDisk } from './snapshot-retention';
import { SnapshotRewriter } from './snapshot-rewriter';
import { SnapshotRoom } from './snapshot-room';
import { SnapshotSchedule } from './snapshot-schedule';
import { SnapshotService } from './snapshot-service';

/** A node's settings for named snapshots. */
export interface SnapshotPolicy extends SnapshotRetention {
  /** Interval of scheduled snapshots; 0 disables them. */
  readonly intervalMs: number;
  /** Size that the log may reach while snapshots need it, before a newer one is taken. */
  readonly logBytes: number;
}

export interface NodeSnapshotsOptions {
  readonly identity: NodeIdentity;
  readonly region: string;
  readonly archive: SnapshotArchive;
  readonly stores: Pick<StateStores, 'verify'>;
  readonly scratch: StateStores;
  readonly policy: SnapshotPolicy;
  readonly driver: Driver;
  readonly damaged: DamagedGroups;
  readonly disk: DiskAccount;
  readonly jobs: Jobs;
  readonly backups: BackupPort | undefined;
  readonly log: LogStore;
  readonly clock: Clock;
  readonly network: Network;
  readonly digest: Digest;
  readonly routing: Routing;
  readonly forwarding: Pick<Forwarding, 'submit'>;
  readonly commandLevel: () => number;
  readonly groups: () => Iterable<GroupId>;
  readonly holders: (group: GroupId) => readonly MemberId[];
  /** Returns the other shard of this node that should hold the group, if there is one. */
  readonly shardWith: (group: GroupId) => MemberId | undefined;
  readonly nameOf: (member: MemberId) => string;
  /** Returns the other members of the cluster. */
  readonly peers: () => readonly MemberId[];
  /** Returns the members that have a document and have not been removed, including this one. */
  readonly members: () => readonly MemberId[];
  /** Whether this node takes the scheduled snapshots of the cluster. */
  readonly isResponsible: () => boolean;
  readonly haveRecovered: (gaps: Gaps) => Promise<boolean>;
  /** Whether any shard of this node should hold the group. Its snapshots change shards before its replica does. */
  readonly isPlannedHere: (group: GroupId) => boolean;
  /** Whether the group belongs in this shard, but is being repaired, or an earlier `SHARDS` first takes it to another one. */
  readonly willReturn: (group: GroupId) => boolean;
  readonly purges: () => readonly string[];
  readonly isAwaited: () => Promise<boolean>;
  readonly newSnapshotId: (prefix: SnapshotPrefix) => string;
  readonly observer: SnapshotObserver;
}

/** A snapshot is at most this much larger than the files of the states. */
const SIZE_MARGIN = 1.25;
/** A snapshot on a nearly full disk must increase the free space by this share. */
const LEAST_GAIN = 1 / 16;
/** Time for which the held log may fill the disk. Restore points can't be regained, and a compaction may still free room. */
const FILLED_MS = 15_000;

/** Connects all parts of a node that deal with named snapshots. */
export class NodeSnapshots {
  readonly operations: SnapshotOperations;
  readonly notices: SnapshotNotices;
  readonly deletion: SnapshotDeletion;
  readonly rewriter: SnapshotRewriter;
  private readonly lone: LoneGroups;
  private readonly room: SnapshotRoom;
  private readonly release: LogRelease;
  private readonly named: NamedSnapshots;
  private readonly peerParts: PeerParts;
  private readonly hold: LogHold;
  private readonly checkpoints: CheckpointTaker;
  private readonly verifier: CheckpointVerifier;
  private readonly pruner: SnapshotPruner;
  private isLogHeld = false;
  private filledSinceMs = Infinity;

  constructor(private readonly options: NodeSnapshotsOptions) {
    const { identity, driver, damaged, log, policy, backups } = options;
    const { clusterId, member } = identity;
    const hasBackup = backups !== undefined;
    const lone = (this.lone = new LoneGroups({ ...options, clusterId }));
    this.peerParts = new PeerParts({
      ...options,
      lone,
      member,
      snapshots: () => this.named,
      replica: (group) => driver.get(group),
      onOutvoted: (snapshotId, { group }) => this.outvoted(snapshotId, group),
    });
    this.pruner = this.newPruner();
    this.room = new SnapshotRoom({
      ...options,
      hasBackup,
      rowBytes: () => this.stateBytes('rows'),
      mostCopyBytes: () => this.stateBytes('detached'),
      wouldFreeDisk: () => this.wouldFreeDisk(),
      makeRoom: async (bytes) => (await this.pruner.makeRoom(bytes, 'snapshot')).length > 0,
    });
    this.checkpoints = new CheckpointTaker({ ...options, clusterId, room: this.room, lone });
    this.verifier = new CheckpointVerifier({
      ...options,
      hasBackup,
      onVerified: (record, part) => this.advanced(record, [part]),
    });
    this.named = new NamedSnapshots({
      ...options,
      nowMs: () => newestLogTimeMs(driver),
      replica: (group) => driver.get(group),
      isDamaged: (group) => damaged.has(group),
      room: this.room,
      lone,
      checkpoints: this.checkpoints,
      onPublished: (record) => this.advanced(record, record.parts),
    });
    this.notices = new SnapshotNotices({ ...options, room: this.room, snapshots: this.named });
    this.hold = new LogHold({
      log,
      pointsOf: (group) => this.named.pointsOf(group),
      isStuck: (group) => damaged.has(group) || driver.get(group)?.isStalled === true,
      logBytes: policy.logBytes,
    });
    this.release = new LogRelease({
      ...options,
      hold: this.hold,
      applied: (group) => driver.get(group)?.releasable,
    });
    this.deletion = new SnapshotDeletion({
      ...options,
      clusterId,
      member,
      snapshots: this.named,
      peerParts: this.peerParts,
    });
    this.operations = this.newService();
    this.rewriter = new SnapshotRewriter({
      ...options,
      clusterId,
      isUploading: (snapshotId, group) => this.isUploading(snapshotId, group),
      makeRoom: (bytes) => this.pruner.makeRoom(bytes, 'erasure'),
      settled: () => this.named.settled(),
    });
    this.addSchedule();
    options.jobs.add(this.peerParts.job);
    options.jobs.add(this.pruner.job);
  }

  get mismatches(): readonly string[] {
    return this.peerParts.mismatches;
  }

  /** Whether a snapshot is on its way that will release the log, so that another one wouldn't help. */
  get isWriting(): boolean {
    const newest = this.named.records().at(-1);
    return this.named.isWriting || (newest !== undefined && isUnproven(newest));
  }

  /** Deletes old snapshots, and leftovers of groups that this node no longer holds, once all replicas are open. */
  async begin(): Promise<void> {
    const { archive, driver, identity, isPlannedHere } = this.options;
    const { clusterId, member } = identity;
    await archive.retain(
      (record, { group }) =>
        record.clusterId !== clusterId ||
        record.node.member !== member ||
        driver.get(group) !== undefined ||
        isPlannedHere(group),
    );
    await this.pruner.deleteExpired();
    // The last process may have ended before its comparisons.
    const newest = this.named.records().at(-1);
    if (newest?.clusterId === clusterId) this.peerParts.compare(newest);
  }

  take(replica: Replica, command: SnapshotCommand): void {
    this.named.take(replica, command);
  }

  trimmableTo(group: GroupId): LogIndex | undefined {
    return (this.room.isLacking ? this.release : this.hold).trimmableTo(group);
  }

  answerPart(body: Uint8Array): Uint8Array {
    return this.peerParts.answer(body);
  }

  /** The group leaves this node: deletes its parts from all snapshots, unless it will return. */
  forget(group: GroupId): Promise<void> {
    this.rewriter.noteDeletedState();
    return this.named.forget(group, this.options.willReturn(group));
  }

  /** See {@link NamedSnapshots.lostByCut}. */
  lostByCut(group: GroupId, through: LogIndex): readonly GivenUp[] | undefined {
    return this.named.lostByCut(group, this.options.log.state(group)?.floorIndex ?? 0, through);
  }

  /** Periodic work between requests. */
  tick(): void {
    this.named.tick();
    this.room.tick();
    const nowMs = this.options.clock.monotonicMs();
    this.filledSinceMs = this.isFilledByLog() ? Math.min(this.filledSinceMs, nowMs) : Infinity;
    if (nowMs >= this.filledSinceMs + FILLED_MS) this.room.isLacking = true;
    const { isOverdue } = this.hold;
    if (isOverdue !== this.isLogHeld) this.options.observer.logHeld(isOverdue);
    this.isLogHeld = isOverdue;
  }

  async stop(): Promise<void> {
    await Promise.all([this.rewriter.stop(), this.named.stop()]);
  }

  private newPruner(): SnapshotPruner {
    const { options } = this;
    const { damaged } = options;
    return new SnapshotPruner({
      ...options,
      peerParts: this.peerParts,
      records: () => this.named.records(),
      blockedCopies: () =>
        options.disk
          .status()
          .waits.flatMap(({ work, group, missingBytes }) =>
            work === 'catch_up' && group !== undefined && damaged.get(group) instanceof StateDeleted
              ? [{ group, missingBytes }]
              : [],
          ),
      isVerifying: ({ snapshotId }) => snapshotId === this.verifier.snapshotId,
      isUploading: ({ snapshotId, parts }) => parts.some(({ group }) => this.isUploading(snapshotId, group)),
    });
  }

  private newService(): SnapshotService {
    const { options, named: snapshots, peerParts, verifier, room, notices, deletion } = this;
    const { clusterId } = options.identity;
    const trimming = new RequestedTrim({ ...options, clusterId, snapshots });
    return new SnapshotService({
      ...options,
      clusterId,
      snapshots,
      peerParts,
      verifier,
      room,
      notices,
      deletion,
      trimming,
    });
  }

  private addSchedule(): void {
    const { options } = this;
    const { policy, clock, jobs } = options;
    new SnapshotSchedule({
      clock,
      jobs,
      nowMs: () => newestLogTimeMs(options.driver),
      intervalMs: policy.intervalMs,
      records: () => this.named.records(),
      logOutgrown: () => (this.hold.wouldRelease && !this.isWriting ? this.hold.outgrown : 0),
      wouldFreeDisk: () => this.wouldFreeDisk(),
      purges: options.purges,
      isAwaited: options.isAwaited,
      isResponsible: options.isResponsible,
      lacksRoom: () => this.room.isLacking,
      isExposed: () => this.isExposed(),
      haveRecovered: options.haveRecovered,
      hasChanged: () => this.hasChanged(),
      take: (kind) => this.operations.take(kind),
    });
  }

  private isUploading(snapshotId: string, group: GroupId): boolean {
    return this.options.backups?.holdsPart(snapshotId, group) === true;
  }

  private isExposed(): boolean {
    const newest = this.named.records().at(-1);
    return newest !== undefined && this.lone.needsSuccessor(newest) && !this.named.isWriting;
  }

  /** Returns the size of the states whose parts would have this form. */
  private stateBytes(form: PartForm): number {
    const replicas = [...this.options.driver.all()].filter(
      (replica) => this.checkpoints.formOf(replica) === form,
    );
    return replicas.reduce((sum, { store }) => sum + store.bytes(), 0);
  }

  /** Whether the held log fills the disk, and neither a new snapshot nor the deletion of old ones frees it. */
  private isFilledByLog(): boolean {
    if (!this.hold.fillsDisk || this.isWriting || this.wouldFreeDisk()) return false;
    return expiredSnapshots(this.named.records(), this.options.policy, true).length === 0;
  }

  /** A waiting copy only counts where checkpoints keep the deleted values of their states. */
  private lacksRoom(): boolean {
    const { log, disk } = this.options;
    if (log.space() === 'low' || this.pruner.needsSnapshot) return true;
    return disk.status().waits.some(({ work }) => work !== 'snapshot') && this.stateBytes('linked') > 0;
  }

  /** Whether the disk lacks room, and a new snapshot fits and releases clearly more space than it takes. */
  private wouldFreeDisk(): boolean {
    const { archive, log, driver, policy, backups } = this.options;
    if (!this.lacksRoom() || driver.isDiskFull || driver.isDiskHung || this.isWriting) return false;
    const records = this.named.records();
    // Older snapshots may share the files of the newest one.
    const yielding = records.filter((record) => yieldsToFullDisk(record, policy));
    const older = yielding.filter((record) => record !== records.at(-1));
    const releasedBytes = archive.bytes(yielding) - archive.bytes(older) + this.hold.heldBytes;
    // With backups, a copy that has no room is left out.
    const copyBytes = backups === undefined ? this.stateBytes('detached') : 0;
    const neededBytes = SIZE_MARGIN * this.stateBytes('rows') + copyBytes;
    const { freeBytes } = log.stats();
    return neededBytes < freeBytes && releasedBytes - neededBytes > freeBytes * LEAST_GAIN;
  }

  /** Groups without a replica here count as changed: their positions are on other nodes. */
  private hasChanged(): boolean {
    const { driver, groups } = this.options;
    const parts = new Map(
      this.named
        .records()
        .findLast((record) => kindOf(record) !== 'base')
        ?.parts.map((part) => [part.group, part.commitSeq]),
    );
    const held = [...driver.all()];
    return (
      held.some(({ group, commitSeq }) => commitSeq > (parts.get(group) ?? 0)) ||
      [...groups()].some((group) => driver.get(group) === undefined)
    );
  }

  private outvoted(snapshotId: string, group: GroupId): void {
    const { driver, archive, observer } = this.options;
    const reason = `the state of group ${group} differs from that of a majority, as of the snapshot ${snapshotId}`;
    // Checkpoints are verified newest first, so the comparison of a newer one may have caused a repair already.
    const records = this.named.records();
    const newer = records.slice(records.findIndex((record) => record.snapshotId === snapshotId) + 1);
    const isKnown = newer.some(({ parts }) => parts.some((part) => part.group === group && part.isOutvoted));
    if (!isKnown) driver.get(group)?.stallAt(new StateOutvoted(reason));
    archive
      .markOutvoted(snapshotId, group)
      .catch((error: unknown) =>
        observer.warning('an outvoted snapshot could not be marked', error as Error),
      );
  }

  /** These parts were published or verified. */
  private advanced(record: SnapshotRecord, parts: readonly SnapshotPart[]): void {
    if (record.clusterId === this.options.identity.clusterId) this.peerParts.compare(record, parts);
    this.verifier.job.tick();
    void this.pruner.deleteExpired();
  }
}
