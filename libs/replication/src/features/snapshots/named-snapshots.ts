import { StateError, type GivenUp, type GroupId, type LogIndex, type SnapshotCommand } from '#contracts';
import { StatePieces, type Digest } from '#state-machine';
import type { NodeIdentity } from '../../cluster/identity';
import type { Clock } from '../../ports';
import type { Replica } from '../../group/replica';
import type { SnapshotArchive, SnapshotPart, SnapshotRecord } from './archive';
import type { HoldPoints } from './log-hold';
import { PartQueue } from './part-queue';

/** Receives the results of named snapshots. */
export interface SnapshotObserver {
  /** A snapshot was taken on this node, or failed; `seconds` counts from its first part. */
  taken(result: 'ok' | 'failed', seconds: number): void;
  /** A replica on another node has a different state in the same snapshot: one of the two is wrong. */
  mismatch(what: string): void;
  /** Whether snapshots hold more of the log than its limit or the disk allows; called when that changes. */
  logHeld(isHeld: boolean): void;
  /** A snapshot was deleted or rewritten. */
  changed(what: string, fields: object): void;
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
  /** Whether this node has a replica of the group. */
  readonly holds: (group: GroupId) => boolean;
  readonly observer: SnapshotObserver;
  readonly onPublished: (record: SnapshotRecord) => void;
}

/** A snapshot that still lacks some of its parts. */
interface Gathering {
  readonly command: SnapshotCommand;
  readonly sinceMs: number;
  /** The time at which the writing of its parts has last advanced. */
  progressMs: number;
  readonly expected: ReadonlySet<GroupId>;
  /** For each group whose part is written, or waits to be, the log index of that part. */
  readonly taken: Map<GroupId, LogIndex>;
  readonly parts: SnapshotPart[];
  readonly cancelDeadline: () => void;
}

interface Waiting {
  readonly resolve: (record: SnapshotRecord) => void;
  readonly reject: (error: Error) => void;
  readonly cancelDeadline: () => void;
}

/** A snapshot without progress for this time never completes: a group has moved away, or has no leader. */
const GATHERING_MS = 600_000;
/** Maximum number of snapshots whose states are open at a time: each one keeps old data on the disk. */
const MOST_GATHERED = 4;

/**
 * The named snapshots of one node. A replica that has applied the entry that names a snapshot passes its state here.
 * The state is read from a scan that is opened at that moment, while the replica continues. Once there is a part of
 * every group that the node holds, the snapshot is published as a whole.
 */
export class NamedSnapshots {
  private readonly queue: PartQueue;
  private readonly gathered = new Map<string, Gathering>();
  private readonly waiting = new Map<string, Waiting[]>();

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
    const published = this.records()
      .filter(({ clusterId }) => clusterId === this.options.identity.clusterId)
      .map((record) => indexIn(record, group));
    const coming = [...this.gathered.values()].map(({ taken }) => taken.get(group));
    return { published, coming: coming.filter((index) => index !== undefined) };
  }

  /** Whether a snapshot is being written here. One that only waits for another group may never complete. */
  get isWriting(): boolean {
    return this.queue.isWriting;
  }

  isGathering(snapshotId: string): boolean {
    return this.gathered.has(snapshotId);
  }

  /** Called while the replica's state is exactly as of the entry that names the snapshot. */
  take(replica: Replica, command: SnapshotCommand): void {
    const { snapshotId } = command;
    if (this.record(snapshotId) !== undefined) return;
    const gathering = this.gathered.get(snapshotId) ?? this.begin(command);
    if (gathering === undefined || gathering.taken.has(replica.group)) return;
    gathering.taken.set(replica.group, replica.applied);
    this.queue.add({
      snapshotId,
      group: replica.group,
      index: replica.applied,
      term: replica.appliedTerm,
      commitSeq: replica.commitSeq,
      pieces: new StatePieces(replica.store, this.options.digest),
      progressed: () => (gathering.progressMs = this.options.clock.monotonicMs()),
      done: (part) => void this.add(gathering, part),
      failed: (error) => this.fail(gathering, error),
    });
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
      if (gathering.expected.has(group)) this.fail(gathering, new Error(`group ${group} left this node`));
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
    const own = this.records().filter(({ clusterId }) => clusterId === this.options.identity.clusterId);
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
    await this.queue.stop();
  }

  private begin(command: SnapshotCommand): Gathering | undefined {
    const { clock, holds, observer } = this.options;
    const { snapshotId, groups } = command;
    if (this.gathered.size >= MOST_GATHERED) {
      this.settle(snapshotId, (one) => one.reject(tooMany()));
      observer.taken('failed', 0);
      return undefined;
    }
    const gathering: Gathering = {
      command,
      sinceMs: clock.monotonicMs(),
      progressMs: clock.monotonicMs(),
      expected: new Set(groups.filter(holds)),
      taken: new Map(),
      parts: [],
      cancelDeadline: this.afterStall(snapshotId, GATHERING_MS, () =>
        this.fail(gathering, new Error('some of its parts were not completed in time')),
      ),
    };
    this.gathered.set(snapshotId, gathering);
    return gathering;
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

  private async add(gathering: Gathering, part: SnapshotPart): Promise<void> {
    const { command, parts, expected } = gathering;
    if (this.gathered.get(command.snapshotId) !== gathering) return;
    parts.push(part);
    if (![...expected].every((group) => parts.some((one) => one.group === group))) return;
    const { identity, region, archive, observer, onPublished } = this.options;
    const { clusterId, member, name } = identity;
    const record: SnapshotRecord = {
      snapshotId: command.snapshotId,
      createdMs: command.createdMs,
      clusterId,
      node: { member, name, region },
      parts: [...parts].sort((left, right) => left.group - right.group),
    };
    try {
      await archive.publish(record);
    } catch (error) {
      this.fail(gathering, error as Error);
      return;
    }
    this.end(gathering);
    observer.taken('ok', this.secondsOf(gathering));
    this.settle(command.snapshotId, (one) => one.resolve(record));
    onPublished(record);
  }

  private fail(gathering: Gathering, cause: Error): void {
    const { snapshotId } = gathering.command;
    if (this.gathered.get(snapshotId) !== gathering) return;
    const { archive, observer } = this.options;
    this.end(gathering);
    this.queue.cancel((part) => part.snapshotId === snapshotId);
    archive
      .discard(snapshotId)
      .catch((error: unknown) =>
        observer.warning('the files of a failed snapshot could not be deleted', error as Error),
      );
    observer.taken('failed', this.secondsOf(gathering));
    observer.warning(`the snapshot ${snapshotId} was not taken`, cause);
    this.settle(snapshotId, (one) => one.reject(snapshotError(cause)));
  }

  private end(gathering: Gathering): void {
    gathering.cancelDeadline();
    this.gathered.delete(gathering.command.snapshotId);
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
  if ((cause as NodeJS.ErrnoException).code === 'ENOSPC') {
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
