import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import {
  FIRST_INDEX,
  OBJECT_BYTES,
  basesOf,
  encodeSegment,
  endOfLog,
  listGroup,
  prune,
  putVerified,
  segmentKey,
  uploadPart,
  type BackupTarget,
  type StoredGroup,
} from '#backup';
import { META_GROUP, type GroupId, type LogEntry, type LogIndex } from '#contracts';
import type { NodeManifest, SnapshotOperations, SnapshotPart, SnapshotRecord } from '#replication';
import { partName } from '#snapshots';
import { NamespaceRemoval, isRemoved, type NamespaceRemovalOptions } from './namespace-removal';

/** Size of log entries that are read from the disk without a break. */
const READ_BYTES = 512 * 1024;
const HOUR_MS = 3_600_000;
/** Longer than the default interval of scheduled snapshots, so that those normally suffice. */
const MAX_BASE_AGE_MS = 25 * HOUR_MS;

export interface GroupBackupOptions {
  readonly target: BackupTarget;
  readonly clusterId: string;
  readonly group: GroupId;
  readonly snapshots: SnapshotOperations;
  /** Folder of this node's named snapshots. */
  readonly folder: string;
  /** Time for which every moment can be restored; 0 keeps all. */
  readonly retentionMs: number;
  /** Returns the start of that time, or the last moment at which all groups can be restored if that is earlier. */
  readonly keptFromMs: () => Promise<number>;
  readonly nowMs: () => number;
  /** Aborted when the engine stops. */
  readonly signal: AbortSignal;
  readonly removal: Pick<NamespaceRemovalOptions, 'folder' | 'memory' | 'skippedEntries' | 'onCorrupt'>;
}

/** Runs its tasks one after the other. */
class Queue {
  length = 0;
  private last: Promise<unknown> = Promise.resolve();

  run<Result>(task: () => Promise<Result>): Promise<Result> {
    this.length++;
    const result = this.last.then(task).finally(() => this.length--);
    this.last = result.catch(() => undefined);
    return result;
  }
}

/**
 * One group's data in a target: its parts of named snapshots, and its log. All replicas have the same entries, so
 * another node can continue at any time, and two nodes that upload the same group do no harm.
 */
export class GroupBackup {
  /** The last listing, with the uploads since. */
  private stored: StoredGroup;
  private isListed = false;
  /** The end of the log after the last upload. */
  private last: LogIndex | undefined;
  private readonly log = new Queue();
  /** Work on snapshots and old objects. It may take longer than an interval, so the log doesn't wait for it. */
  private readonly slow = new Queue();
  private readonly startedMs = performance.now();
  private pruneAtMs = 0;
  private leftovers: ReadonlySet<string> = new Set();

  constructor(private readonly options: GroupBackupOptions) {
    this.stored = { group: options.group, snapshots: [], segments: [], removals: [], leftovers: [] };
  }

  /** Whether the stored objects restore the state after an entry. */
  restores(index: LogIndex): boolean {
    return basesOf(this.stored).some((base) => base.index <= index && this.continues(base.index, index));
  }

  /** Whether the stored log has no gap between two entries. */
  continues(after: LogIndex, through: LogIndex): boolean {
    return endOfLog(this.stored, after) >= through;
  }

  /** Whether the moments before an entry are past the retention. */
  hasPruned(index: LogIndex): boolean {
    return index < (this.lowest ?? 0);
  }

  /** Uploads the entries up to `end` that the target lacks, as far as this node has them. */
  uploadLog(end: LogIndex): Promise<void> {
    const { target, clusterId, group, snapshots } = this.options;
    return this.log.run(async () => {
      // The node that held the group before may have filled a gap.
      if (!this.isListed || (this.last !== undefined && !this.restores(this.last))) await this.list();
      this.options.signal.throwIfAborted();
      const manifest = await snapshots.manifest();
      const floor = (manifest.groups.find((one) => one.group === group)?.firstIndex ?? Infinity) - 1;
      if (floor === Infinity) throw new Error(`this node does not hold group ${group}`);
      // The moments between the creation of a group and its first snapshot need its log from the beginning.
      const isWhole = group !== META_GROUP && floor <= FIRST_INDEX;
      const start = this.lowest ?? (isWhole ? undefined : this.newestPart(manifest)?.part.index) ?? floor;
      let last = Math.max(start, floor, this.removedBefore, FIRST_INDEX) as LogIndex;
      while ((last = endOfLog(this.stored, last)) < end) {
        const next = this.stored.segments.find((segment) => segment.first > last)?.first ?? Infinity;
        const entries = await this.read(last, Math.min(end, next - 1) as LogIndex);
        const first = (last + 1) as LogIndex;
        last = (last + entries.length) as LogIndex;
        const key = segmentKey(clusterId, group, first, last);
        await putVerified(target, key, await encodeSegment(entries));
        const segments = [...this.stored.segments, { key, first, last }];
        this.stored = { ...this.stored, segments: segments.sort((left, right) => left.last - right.last) };
      }
      this.last = last;
    });
  }

  /** Uploads the newest part of a named snapshot, and deletes the objects that are past the retention. */
  async maintain(manifest: NodeManifest): Promise<void> {
    if (this.slow.length > 0) return;
    await this.slow.run(async () => {
      const newest = this.newestPart(manifest);
      const isNew =
        newest !== undefined &&
        this.isUseful(newest.part) &&
        (await this.options.snapshots.isIntact(newest.record.snapshotId, newest.part));
      if (isNew) await this.uploadBase(newest.record, newest.part);
      if (isNew || performance.now() >= this.pruneAtMs) await this.prune();
    });
  }

  /**
   * Whether only a new snapshot helps: none leads to the newest entry, or the newest one is so old that the entries
   * after it, which may have been erased since, would stay far beyond the retention.
   */
  needsSnapshot(manifest: NodeManifest): boolean {
    const { last } = this;
    const coming = this.newestPart(manifest)?.part;
    if (last === undefined || this.slow.length > 0) return false;
    if (coming !== undefined && (coming.index > last || this.isUseful(coming))) return false;
    if (!this.restores(last)) return true;
    const { index = last, snapshot } = basesOf(this.stored).at(-1) ?? {};
    const { retentionMs, nowMs } = this.options;
    const ageMs = snapshot ? nowMs() - snapshot.createdMs : performance.now() - this.startedMs;
    return retentionMs > 0 && index < last && ageMs > Math.min(retentionMs / 2, MAX_BASE_AGE_MS);
  }

  /** Resolves once no object contains the namespace as it was before an entry. */
  removeNamespace(ns: string, before: LogIndex): Promise<void> {
    const { target, removal } = this.options;
    return this.slow.run(async () => {
      const stored = await this.log.run(() => this.list());
      if (!isRemoved(stored, ns, before))
        await new NamespaceRemoval({ ...this.options, ...removal, stored, ns, before }).run();
      for (const key of (await this.log.run(() => this.list())).leftovers) await target.remove(key);
    });
  }

  /** The entry after which the oldest object begins. */
  private get lowest(): LogIndex | undefined {
    const { snapshots, segments } = this.stored;
    const lowest = Math.min(snapshots[0]?.index ?? Infinity, (segments[0]?.first ?? Infinity) - 1);
    return lowest === Infinity ? undefined : (lowest as LogIndex);
  }

  /** Entries up to this one, and states before it, may contain a namespace that must stay out of the target. */
  private get removedBefore(): number {
    return Math.max(0, ...this.stored.removals.map(({ before }) => before));
  }

  /** The log doesn't continue a part that was rewritten without some data. An earlier part is not of its snapshot's time. */
  private newestPart({ snapshots, clusterId }: NodeManifest): LocalPart | undefined {
    return snapshots
      .filter((record) => record.clusterId === clusterId)
      .flatMap((record) => record.parts.map((part) => ({ record, part })))
      .filter(({ part }) => part.asOfMs === undefined)
      .findLast(
        ({ part }) => part.group === this.options.group && part.revision === undefined && !part.isOutvoted,
      );
  }

  /** The log up to a snapshot comes first. Otherwise, entries could follow that had to be erased before it. */
  private isUseful({ index }: SnapshotPart): boolean {
    const { last = 0 as LogIndex } = this;
    const isOutdated = this.stored.snapshots.some((one) => one.isComplete && one.index >= index);
    return !isOutdated && index >= this.removedBefore && index <= last && this.continues(index, last);
  }

  private async uploadBase(
    { snapshotId, createdMs }: SnapshotRecord,
    { index, bytes }: SnapshotPart,
  ): Promise<void> {
    const { group, folder } = this.options;
    const file = { path: path.join(folder, partName(snapshotId, group)), bytes };
    await uploadPart(this.options, { snapshotId, createdMs, index }, file);
  }

  /** The listings also reveal objects that were deleted by others. */
  private async prune(): Promise<void> {
    const { target, clusterId, retentionMs, keptFromMs } = this.options;
    const stored = await this.log.run(() => this.list());
    // A leftover that is new may be another node's upload in progress.
    for (const key of stored.leftovers) if (this.leftovers.has(key)) await target.remove(key);
    this.leftovers = new Set(stored.leftovers);
    if (retentionMs > 0 && (await prune(target, clusterId, stored, await keptFromMs())))
      await this.log.run(() => this.list());
    this.pruneAtMs = performance.now() + pruneIntervalMs(retentionMs);
  }

  private async list(): Promise<StoredGroup> {
    const { target, clusterId, group } = this.options;
    this.stored = await listGroup(target, clusterId, group);
    this.isListed = true;
    return this.stored;
  }

  private async read(after: LogIndex, end: LogIndex): Promise<readonly LogEntry[]> {
    const { snapshots, group, signal } = this.options;
    const entries: LogEntry[] = [];
    let bytes = 0;
    while (bytes < OBJECT_BYTES && (entries.at(-1)?.index ?? after) < end) {
      signal.throwIfAborted();
      const more = await snapshots.entries(group, entries.at(-1)?.index ?? after, end, READ_BYTES);
      for (const { data } of more) bytes += data.length;
      entries.push(...more);
      // Requests of clients are handled between two reads.
      await setImmediate();
    }
    return entries;
  }
}

interface LocalPart {
  readonly record: SnapshotRecord;
  readonly part: SnapshotPart;
}

export const pruneIntervalMs = (retentionMs: number): number =>
  Math.min(retentionMs / 10 || HOUR_MS, HOUR_MS);
