import {
  META_GROUP,
  StateError,
  type GivenUp,
  type GroupId,
  type LogIndex,
  type MemberId,
  type SnapshotCommand,
} from '#contracts';
import { readApplied, StatePieces, type Digest } from '#state-machine';
import { isDiskFull } from '#volume';
import type { NodeIdentity } from '../../cluster/identity';
import { isNoRoom } from '../../disk/no-room';
import { type Clock, type LogStore, StateDiskFull } from '../../ports';
import type { Replica } from '../../group/replica';
import { StateCorruption } from '../../group/state-corruption';
import type { SnapshotArchive, SnapshotPart, SnapshotRecord } from './archive';
import type { CheckpointTaker } from './checkpoint-taker';
import { Gathering } from './gathering';
import type { HoldPoints } from './log-hold';
import type { LoneGroups } from './lone-groups';
import { PartQueue } from './part-queue';
import type { RowsRoom } from './rows-room';
import { describeGaps, gapsOf, isComplete, isReliable, isUnproven } from './snapshot-gaps';
import type { SnapshotRoom } from './snapshot-room';

/** Receives the results of named snapshots. */
export interface SnapshotObserver {
  /** A snapshot was taken on this node, or failed; an incomplete one counts as failed. `seconds` counts from its first part. */
  taken(result: 'ok' | 'failed', seconds: number): void;
  /** A replica on another node has a different state in the same snapshot: one of the two is wrong. */
  mismatch(what: string): void;
  /** Whether snapshots hold more of the log than its limit or the disk allows; called when that changes. */
  logHeld(isHeld: boolean): void;
  /** A snapshot is incomplete, or was deleted or rewritten. */
  changed(what: string, fields: object): void;
  /** A part has failed its verification. */
  corrupt(error: Error): void;
  warning(what: string, error: Error): void;
}

export interface NamedSnapshotsOptions {
  readonly identity: NodeIdentity;
  readonly region: string;
  readonly archive: SnapshotArchive;
  readonly clock: Clock;
  /** Returns the time that a new snapshot would have. */
  readonly nowMs: () => number;
  readonly digest: Digest;
  readonly replica: (group: GroupId) => Replica | undefined;
  /** Whether this node's state of the group is corrupt. Its replica may be closed. */
  readonly isDamaged: (group: GroupId) => boolean;
  /** Returns the other shard of this node that should hold the group, if there is one. */
  readonly shardWith: (group: GroupId) => MemberId | undefined;
  readonly room: Pick<SnapshotRoom, 'claim' | 'noteFailure' | 'hasSkippedCopy'>;
  readonly log: Pick<LogStore, 'state'>;
  readonly lone: Pick<LoneGroups, 'isExposed'>;
  readonly checkpoints: CheckpointTaker;
  readonly observer: SnapshotObserver;
  readonly onPublished: (record: SnapshotRecord) => void;
}

interface Waiting {
  readonly resolve: (record: SnapshotRecord) => void;
  readonly reject: (error: Error) => void;
  readonly cancelDeadline: () => void;
}

/** A snapshot without progress for this time never completes. */
const GATHERING_MS = 600_000;
/** Maximum number of snapshots whose states are open at a time: each one keeps old data on the disk. */
const MOST_GATHERED = 4;
/** Maximum wait for a replica that is not current, and for the outcome of the naming. No naming takes that long. */
const NAMING_MS = 20_000;
/** Number of snapshots whose outcome is remembered: entries and notices of one snapshot arrive in any order. */
const REMEMBERED = 32;

/**
 * The named snapshots of one node. A replica that has applied the entry that names a snapshot passes its state here.
 * A large state becomes a checkpoint. A small one is read from a scan that is opened at that moment, while the replica
 * continues. Once there is a part of every group that the node holds, the snapshot is published as a whole.
 *
 * Invariant: a group that can't apply that entry delays the others by at most `NAMING_MS`. The snapshot then has the
 * replica's earlier state, or lacks the group, and its record says so.
 */
export class NamedSnapshots {
  private readonly queue: PartQueue;
  private readonly gathered = new Map<string, Gathering>();
  private readonly waiting = new Map<string, Waiting[]>();
  private readonly outcomes = new Map<string, 'named' | 'failed'>();

  constructor(private readonly options: NamedSnapshotsOptions) {
    this.queue = new PartQueue(options.archive, options.clock);
  }

  /** Oldest first. A snapshot of the cluster before a restore may have a future time, but precedes those of this one. */
  records(): readonly SnapshotRecord[] {
    const { archive, identity, nowMs } = this.options;
    const records = archive.records();
    if (records.every(({ clusterId }) => clusterId === identity.clusterId)) return records;
    const timeMs = nowMs();
    const isMisdated = (one: SnapshotRecord): boolean =>
      one.clusterId !== identity.clusterId && one.createdMs > timeMs;
    return records.toSorted((left, right) => Number(isMisdated(right)) - Number(isMisdated(left)));
  }

  record(snapshotId: string): SnapshotRecord | undefined {
    return this.records().find((record) => record.snapshotId === snapshotId);
  }

  /** Returns the log indexes from which the group's log can be rolled forward. */
  pointsOf(group: GroupId): HoldPoints {
    const records = this.recordsWith(group);
    const proven = records.findLastIndex((record) => !isUnproven(record)) + 1;
    const indexes = records.map((record) => indexIn(record, group));
    const taken = [...this.gathered.values()].flatMap(({ taken }) => taken.get(group) ?? []);
    return { published: indexes.slice(0, proven), coming: [...indexes.slice(proven), ...taken] };
  }

  /** Returns the exposed snapshots that release no log, because an earlier one is not exposed and can be rolled forward. */
  passedOver(): readonly SnapshotRecord[] {
    const { identity, log, lone, room } = this.options;
    const records = this.records().filter(({ clusterId }) => clusterId === identity.clusterId);
    const exposed = records.filter((record) => lone.isExposed(record));
    if (exposed.length === 0 || room.hasSkippedCopy) return [];
    const rollsForward = ({ group, index, revision }: SnapshotPart): boolean =>
      revision === undefined && index >= (log.state(group)?.floorIndex ?? 0);
    const last = records.findLast(
      (record) => !exposed.includes(record) && isReliable(record) && record.parts.every(rollsForward),
    );
    return last === undefined ? [] : exposed.filter(({ createdMs }) => createdMs > last.createdMs);
  }

  /** Whether a snapshot is being written here. One that only waits for another group may never complete. */
  get isWriting(): boolean {
    return this.queue.isWriting || this.options.checkpoints.isWriting;
  }

  isGathering(snapshotId: string): boolean {
    return this.gathered.has(snapshotId);
  }

  hasFailed(snapshotId: string): boolean {
    return this.outcomes.get(snapshotId) === 'failed';
  }

  /** A replica that is behind takes no part of this snapshot when it applies the entry. */
  refuse(snapshotId: string): void {
    this.remember(snapshotId, 'failed');
  }

  /** Called while the replica's state is exactly as of the entry that names the snapshot. */
  take(replica: Replica, command: SnapshotCommand): void {
    const gathering = this.gatheringOf(command);
    if (gathering?.awaits(replica.group) !== true || gathering.isPublishing) return;
    gathering.held.add(replica.group);
    if (this.options.isDamaged(replica.group)) return this.giveUp(gathering, replica.group);
    const { applied: index, appliedTerm: term, commitSeq } = replica;
    this.write(gathering, replica, { index, term, commitSeq });
  }

  /** All groups have named the snapshot, except `unnamed`. */
  conclude(command: SnapshotCommand, unnamed: readonly GroupId[]): void {
    const { snapshotId } = command;
    if (!this.outcomes.has(snapshotId)) this.remember(snapshotId, 'named');
    const gathering = unnamed.length > 0 ? this.gatheringOf(command) : this.gathered.get(snapshotId);
    if (gathering === undefined) return;
    for (const group of unnamed) if (gathering.awaits(group)) this.takeEarlier(gathering, group);
    gathering.awaitsOutcome = false;
    void this.publishIfFinished(gathering);
  }

  /** Stops waiting for replicas that are in trouble on this node only, and for notices that were lost. */
  tick(): void {
    const { clock, replica, isDamaged } = this.options;
    for (const gathering of [...this.gathered.values()]) {
      const isOverdue = clock.monotonicMs() >= gathering.sinceMs + NAMING_MS;
      for (const group of gathering.held) {
        const health = replica(group)?.health;
        const isStopped = isDamaged(group) || health === 'stalled';
        const isCurrent = health === 'ok' || health === 'disk_nearly_full';
        if (!gathering.awaits(group)) continue;
        if (isStopped || (isOverdue && !isCurrent)) this.takeEarlier(gathering, group);
        // For example, it applied the entry before a restart. Waiting would keep the snapshot's room on the disk.
        else if (isOverdue) this.fail(gathering, groupFailed(group, 'has passed the entry of the snapshot'));
      }
      if (isOverdue) gathering.awaitsOutcome = false;
      void this.publishIfFinished(gathering);
    }
  }

  /** Resolves once the snapshot is published here; rejects when it failed, or after `timeoutMs` without progress. */
  published(snapshotId: string, timeoutMs: number): Promise<SnapshotRecord> {
    const record = this.record(snapshotId);
    if (record !== undefined) return Promise.resolve(record);
    return new Promise((resolve, reject) => {
      const cancelDeadline = this.afterStall(snapshotId, timeoutMs, () => reject(notReadyYet(snapshotId)));
      const others = this.waiting.get(snapshotId) ?? [];
      this.waiting.set(snapshotId, [...others, { resolve, reject, cancelDeadline }]);
    });
  }

  /** The group leaves this node: deletes its parts, unless it will return. Resolves once their bytes are gone. */
  async forget(group: GroupId, willReturn = false): Promise<void> {
    this.queue.cancel((part) => part.group === group);
    for (const gathering of [...this.gathered.values()]) {
      if (!gathering.held.has(group)) continue;
      if (!this.options.isDamaged(group)) this.fail(gathering, groupFailed(group, 'left this node'));
      else if (!gathering.hasPart(group)) this.giveUp(gathering, group);
    }
    if (willReturn) return;
    const held = this.records().filter(({ parts }) => parts.some((part) => part.group === group));
    await this.options.archive.retain((_, part) => part.group !== group);
    const snapshotIds = held.map(({ snapshotId }) => snapshotId);
    if (held.length > 0)
      this.options.observer.changed('deleted the snapshot parts of a group that left this node', {
        group,
        snapshotIds,
      });
  }

  /** Resolves once the snapshots that are being taken now have been published or have failed. */
  async settled(): Promise<void> {
    await Promise.allSettled([...this.gathered.keys()].map((id) => this.published(id, GATHERING_MS)));
  }

  /**
   * Returns the moments that can't be restored once the group's log, which begins after `floor`, is cut behind the entry
   * `through`. Returns `undefined` until a snapshot exists from which the remaining log can be rolled forward.
   */
  lostByCut(group: GroupId, floor: number, through: LogIndex): readonly GivenUp[] | undefined {
    const own = this.recordsWith(group).filter((record) => !isUnproven(record));
    const firstFrom = (index: number): SnapshotRecord | undefined =>
      own.find((record) => indexIn(record, group) >= index);
    const [oldest, base] = [firstFrom(floor), firstFrom(through)];
    if (base === undefined) {
      const { published, coming } = this.pointsOf(group);
      return published.length + coming.length === 0 ? [] : undefined;
    }
    if (oldest === undefined || oldest === base || floor >= through) return [];
    return [{ kind: 'roll_forward', group, fromMs: oldest.createdMs, toMs: base.createdMs }];
  }

  async stop(): Promise<void> {
    for (const gathering of [...this.gathered.values()])
      this.fail(gathering, new Error('the node is stopping'));
    await Promise.all([this.queue.stop(), this.options.checkpoints.settled()]);
  }

  /** Returns the snapshots of this cluster, except those that lack the group or are passed over. */
  private recordsWith(group: GroupId): readonly SnapshotRecord[] {
    const { clusterId } = this.options.identity;
    const lacksGroup = ({ missing = [], parts }: SnapshotRecord): boolean =>
      missing.includes(group) || parts.some((part) => part.group === group && part.isCorrupt);
    const passedOver = this.passedOver();
    const records = this.records().filter(
      (record) => record.clusterId === clusterId && !lacksGroup(record) && !passedOver.includes(record),
    );
    // The last complete snapshot only rolls forward with the log of the meta group, which is small.
    const lastComplete = records.findLastIndex((record) => isComplete(record));
    return group === META_GROUP && lastComplete >= 0 ? records.slice(0, lastComplete + 1) : records;
  }

  /** Returns `undefined` if the snapshot is published or has failed. */
  private gatheringOf(command: SnapshotCommand): Gathering | undefined {
    const { snapshotId } = command;
    if (this.record(snapshotId) !== undefined || this.hasFailed(snapshotId)) return undefined;
    return this.gathered.get(snapshotId) ?? this.begin(command);
  }

  private begin(command: SnapshotCommand): Gathering | undefined {
    const { clock, replica, isDamaged, room, observer } = this.options;
    const { snapshotId, groups } = command;
    if (this.gathered.size >= MOST_GATHERED) {
      this.remember(snapshotId, 'failed');
      this.settle(snapshotId, (one) => one.reject(tooMany()));
      observer.taken('failed', 0);
      return undefined;
    }
    const held = new Set(groups.filter((group) => replica(group) !== undefined || isDamaged(group)));
    const gathering = new Gathering(command, held, room.claim(snapshotId), clock.monotonicMs());
    gathering.room.catch((error: unknown) => this.fail(gathering, error as Error));
    if (this.outcomes.has(snapshotId)) gathering.awaitsOutcome = false;
    gathering.cancelDeadline = this.afterStall(snapshotId, GATHERING_MS, () =>
      this.fail(gathering, new Error('some of its parts were not completed in time')),
    );
    this.gathered.set(snapshotId, gathering);
    return gathering;
  }

  private remember(snapshotId: string, outcome: 'named' | 'failed'): void {
    this.outcomes.set(snapshotId, outcome);
    const [oldest = ''] = this.outcomes.keys();
    if (this.outcomes.size > REMEMBERED) this.outcomes.delete(oldest);
  }

  /** Takes the present state of a replica that has not applied the snapshot's entry, if it has a usable one. */
  private takeEarlier(gathering: Gathering, group: GroupId): void {
    const replica = this.options.isDamaged(group) ? undefined : this.options.replica(group);
    if (replica?.hasBegun !== true) return gathering.giveUp(group);
    try {
      const { appliedIndex: index, appliedTerm: term, commitSeq, lastTsMs } = readApplied(replica.store);
      // A restore of the snapshot must not contain later writes.
      if (lastTsMs > gathering.command.createdMs) gathering.giveUp(group);
      else this.write(gathering, replica, { index, term, commitSeq }, { asOfMs: lastTsMs });
    } catch (error) {
      if (!(error instanceof StateCorruption)) throw error;
      gathering.giveUp(group);
    }
  }

  private write(
    gathering: Gathering,
    replica: Replica,
    position: Pick<SnapshotPart, 'index' | 'term' | 'commitSeq'>,
    moment: Pick<SnapshotPart, 'asOfMs'> = {},
  ): void {
    const { checkpoints, clock, digest } = this.options;
    const { group, store } = replica;
    const {
      room,
      command: { snapshotId },
    } = gathering;
    const hasEnded = (): boolean => this.gathered.get(snapshotId) !== gathering;
    if (hasEnded()) return;
    const progressed = (): void => void (gathering.progressMs = clock.monotonicMs());
    const done = (part: SnapshotPart): void => {
      if (!gathering.missing.has(group)) gathering.parts.push({ ...part, ...moment });
      void this.publishIfFinished(gathering);
    };
    const failed = (error: Error): void => {
      // The part may have begun its file after the others were deleted.
      if (hasEnded()) this.discard(snapshotId);
      else if (error instanceof StateCorruption || gathering.missing.has(group))
        this.giveUp(gathering, group);
      else this.fail(gathering, error);
    };
    gathering.taken.set(group, position.index);
    const isWithinWrite = moment.asOfMs !== undefined && replica.applier.isPaused;
    if (isWithinWrite || checkpoints.formOf(replica) === 'rows') {
      const pieces = new StatePieces(store, digest);
      const earlierBytes = (): number => gathering.writtenBytes;
      return this.queue.add({
        snapshotId,
        group,
        pieces,
        room: this.roomForRows(gathering, store.bytes()),
        earlierBytes,
        progressed,
        done,
        failed,
        ...position,
      });
    }
    const continueIfWanted = (): void => {
      if (hasEnded() || gathering.missing.has(group)) throw new Error('the part was abandoned');
      progressed();
    };
    checkpoints
      .take(replica, { snapshotId, room, progressed: continueIfWanted })
      .then((taken) => done({ group, ...position, rows: 0, digest: '', ...taken }), failed);
  }

  private roomForRows(gathering: Gathering, bytes: number): Promise<RowsRoom> {
    const room = gathering.room.then((rows) => rows.expect(bytes).then(() => rows));
    room.catch((error: unknown) => this.fail(gathering, error as Error));
    return room;
  }

  private giveUp(gathering: Gathering, group: GroupId): void {
    gathering.giveUp(group);
    void this.publishIfFinished(gathering);
  }

  /** Like `Clock.after`, but progress of the snapshot restarts the delay: no fixed time suits every size of state. */
  private afterStall(snapshotId: string, delayMs: number, task: () => void): () => void {
    const { clock } = this.options;
    const check = (): void => {
      const leftMs = (this.gathered.get(snapshotId)?.progressMs ?? -Infinity) + delayMs - clock.monotonicMs();
      if (leftMs > 0) cancel = clock.after(Math.ceil(leftMs), check);
      else task();
    };
    let cancel = clock.after(delayMs, check);
    return () => cancel();
  }

  private async publishIfFinished(gathering: Gathering): Promise<void> {
    const { command, parts, missing } = gathering;
    const { snapshotId, createdMs } = command;
    if (this.gathered.get(snapshotId) !== gathering || gathering.isPublishing || !gathering.isFinished)
      return;
    if (parts.length === 0) return this.fail(gathering, new Error('this node has no usable state'));
    gathering.isPublishing = true;
    const { identity, region, archive, observer, shardWith, onPublished } = this.options;
    const shardGroups = command.groups.filter(
      (group) => !gathering.held.has(group) && shardWith(group) !== undefined,
    );
    const { clusterId, member, name } = identity;
    const record: SnapshotRecord = {
      snapshotId,
      createdMs,
      clusterId,
      node: { member, name, region },
      parts: [...parts].sort((left, right) => left.group - right.group),
      ...(missing.size > 0 && { missing: [...missing].sort((left, right) => left - right) }),
      ...(shardGroups.length > 0 && { shardGroups }),
    };
    try {
      await archive.publish(record);
    } catch (error) {
      this.fail(gathering, error as Error);
      return;
    }
    this.end(gathering);
    if (missing.size > 0) this.discard(snapshotId);
    observer.taken(isComplete(record) ? 'ok' : 'failed', this.secondsOf(gathering));
    if (!isComplete(record)) {
      const what = `the snapshot ${snapshotId} is incomplete: ${describeGaps(gapsOf(record))}`;
      observer.changed(what, { alarm: 'snapshot_incomplete', snapshotId });
    }
    this.settle(snapshotId, (one) => one.resolve(record));
    onPublished(record);
  }

  private fail(gathering: Gathering, cause: Error): void {
    const { snapshotId } = gathering.command;
    if (this.gathered.get(snapshotId) !== gathering) return;
    const { room, observer } = this.options;
    this.end(gathering);
    this.remember(snapshotId, 'failed');
    room.noteFailure(snapshotId, cause);
    this.queue.cancel((part) => part.snapshotId === snapshotId);
    this.discard(snapshotId);
    observer.taken('failed', this.secondsOf(gathering));
    observer.warning(`the snapshot ${snapshotId} was not taken`, cause);
    this.settle(snapshotId, (one) => one.reject(snapshotError(cause)));
  }

  private discard(snapshotId: string): void {
    const { archive, observer } = this.options;
    archive
      .discard(snapshotId)
      .catch((error: unknown) =>
        observer.warning('the unfinished files of a snapshot could not be deleted', error as Error),
      );
  }

  private end(gathering: Gathering): void {
    gathering.cancelDeadline();
    this.gathered.delete(gathering.command.snapshotId);
    gathering.room.then((room) => room.release()).catch(() => undefined);
  }

  private secondsOf({ sinceMs }: Gathering): number {
    return (this.options.clock.monotonicMs() - sinceMs) / 1_000;
  }

  private settle(snapshotId: string, how: (one: Waiting) => void): void {
    for (const one of this.waiting.get(snapshotId) ?? []) {
      one.cancelDeadline();
      how(one);
    }
    this.waiting.delete(snapshotId);
  }
}

/** A restore rebuilds a group that is younger than the snapshot from its whole log, which begins after entry 1. */
function indexIn({ parts }: SnapshotRecord, group: GroupId): LogIndex {
  return parts.find((part) => part.group === group)?.index ?? (1 as LogIndex);
}

function snapshotError(cause: Error): StateError {
  if (isNoRoom(cause)) return cause;
  if (cause instanceof StateDiskFull || isDiskFull(cause)) {
    return new StateError('storage_full', 'There is no room on the disk for the snapshot.', {}, { cause });
  }
  return new StateError('not_ready', `The snapshot was not taken: ${cause.message}.`, {}, { cause });
}

function tooMany(): StateError {
  return new StateError('overloaded', 'Too many snapshots are being taken; retry shortly.', {
    retry_after: 5,
  });
}

function notReadyYet(snapshotId: string): StateError {
  return new StateError('timeout', `The snapshot ${snapshotId} is not ready yet; it may still complete.`);
}

function groupFailed(group: GroupId, what: string): StateError {
  return new StateError('not_ready', `group ${group} ${what}`);
}
