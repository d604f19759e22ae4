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
  removedBefore,
  segmentKey,
  type StoredGroup,
} from '#backup';
import { META_GROUP, type LogEntry, type LogIndex } from '#contracts';
import type { NodeManifest } from '#replication';
import { BaseSchedule, type BaseScheduleOptions } from './base-schedule';
import { BaseUpload, usableParts, type BaseUploadOptions, type LocalPart } from './base-upload';
import { continuityOf } from './continuity';
import { addedObjects, hasLostObjects, lowestIndex, prunedThrough } from './listing-changes';
import { NamespacePurge, isRemoved, type NamespacePurgeOptions } from './namespace-purge';
import { NeededObjects } from './needed-objects';
import { Queue } from './queue';

/** Size of log entries that are read from the disk without a break. */
const READ_BYTES = 512 * 1024;
const HOUR_MS = 3_600_000;

export interface GroupBackupOptions extends BaseUploadOptions, BaseScheduleOptions {
  /** Returns the start of the retention, or the last moment at which all groups can be restored if that is earlier. */
  readonly keptFromMs: () => Promise<number>;
  readonly nowMs: () => number;
  /** Whether another copy of the data folder has uploaded, so that a log which can't be compared counts as diverged. */
  readonly isSuspect: boolean;
  /** Reports objects that were deleted by others, or that were corrupt and had to be deleted. */
  readonly onLost: (corruptKeys: readonly string[]) => void;
  readonly purge: Pick<NamespacePurgeOptions, 'folder' | 'memory' | 'skippedEntries' | 'onCorrupt'>;
}

/**
 * One group's data in a target: its bases, which are parts of named snapshots, and its log. All replicas have the same entries, so
 * another node can continue at any time, and two nodes that upload the same group do no harm.
 *
 * Invariant: `stored` only has objects that this node has uploaded, or that were listed when its log was found to continue them.
 */
export class GroupBackup {
  /** Set for good once the log doesn't continue the stored objects. Nothing is written afterwards. */
  hasDiverged = false;
  /** The last listing, with the uploads since. */
  private stored: StoredGroup;
  private lastRestores:
    { readonly stored: StoredGroup; readonly index: LogIndex; readonly result: boolean } | undefined;
  private isListed = false;
  private isConfirmed = false;
  /** Set while objects that disappear may have been deleted by this node. */
  private isDeleting = false;
  /** The end of the log after the last upload. */
  private last: LogIndex | undefined;
  private readonly log = new Queue();
  /** Work on snapshots and old objects. It may take longer than an interval, so the log doesn't wait for it. */
  private readonly slow = new Queue();
  private readonly schedule: BaseSchedule;
  private readonly needed: NeededObjects;
  private readonly base: BaseUpload;
  private readonly startedMs = performance.now();
  private pruneAtMs = 0;
  private leftovers: ReadonlySet<string> = new Set();

  constructor(private readonly options: GroupBackupOptions) {
    this.stored = { group: options.group, snapshots: [], segments: [], purges: [], leftovers: [] };
    this.schedule = new BaseSchedule(options);
    this.needed = new NeededObjects(options);
    this.base = new BaseUpload({ ...options, target: this.needed.forUploads });
  }

  /** See {@link BaseUpload}. */
  holds(snapshotId: string): boolean {
    return this.base.held === snapshotId;
  }

  /** See {@link NeededObjects.state}. */
  get objectState(): NeededObjects['state'] {
    return this.needed.state;
  }

  /** Checks that the target still has the objects of the newest moment, and compares those of other writers with the log. */
  confirm(): Promise<void> {
    return this.log.run(() => this.confirmNow());
  }

  /** Lists all objects again, for a node that doesn't upload the group and so may have missed a purge. */
  async refresh(): Promise<void> {
    await this.log.run(() => this.list());
  }

  /** Whether the stored objects restore the state after an entry. */
  restores(index: LogIndex): boolean {
    const { stored } = this;
    // The snapshots of a lone group need this in every tick, and it reads all keys.
    if (this.lastRestores?.stored !== stored || this.lastRestores.index !== index) {
      const result = basesOf(stored).some((base) => base.index <= index && this.continues(base.index, index));
      this.lastRestores = { stored, index, result };
    }
    return this.lastRestores.result;
  }

  /** Whether the stored log has no gap between two entries. */
  continues(after: LogIndex, through: LogIndex): boolean {
    return endOfLog(this.stored, after) >= through;
  }

  /** Whether the moments before an entry are past the retention. */
  hasPruned(index: LogIndex): boolean {
    return index < (lowestIndex(this.stored) ?? 0);
  }

  /** Uploads the entries up to `end` that the target lacks, as far as this node has them. */
  uploadLog(end: LogIndex): Promise<void> {
    const { root, group, snapshots } = this.options;
    return this.log.run(async () => {
      if (!this.isConfirmed) await this.confirmNow();
      this.options.signal.throwIfAborted();
      const manifest = await snapshots.manifest();
      const floor = (manifest.groups.find((one) => one.group === group)?.firstIndex ?? Infinity) - 1;
      if (floor === Infinity) throw new Error(`this node does not hold group ${group}`);
      // The moments between the creation of a group and its first snapshot need its log from the beginning.
      const isWhole = group !== META_GROUP && floor <= FIRST_INDEX;
      const start = isWhole
        ? (prunedThrough(this.stored) ?? floor)
        : (lowestIndex(this.stored) ?? this.newestPart(manifest)?.part.index ?? floor);
      let last = Math.max(start, floor, removedBefore(this.stored), FIRST_INDEX) as LogIndex;
      while ((last = endOfLog(this.stored, last)) < end) {
        const next = this.stored.segments.find((segment) => segment.first > last)?.first ?? Infinity;
        const entries = await this.read(last, Math.min(end, next - 1) as LogIndex);
        const [previous] = last > floor ? await this.read((last - 1) as LogIndex, last) : [];
        const first = (last + 1) as LogIndex;
        last = (last + entries.length) as LogIndex;
        const key = segmentKey(root, group, first, last);
        const segment = await encodeSegment(entries, previous);
        await putVerified(this.needed.forUploads, key, segment);
        this.schedule.count(last, segment.length);
        const segments = [...this.stored.segments, { key, first, last }];
        this.stored = { ...this.stored, segments: segments.sort((left, right) => left.last - right.last) };
      }
      this.last = Math.max(last, this.last ?? 0) as LogIndex;
    });
  }

  /** Uploads the newest snapshot if a base is due, and deletes the objects that are past the retention or corrupt. */
  async maintain(manifest: NodeManifest): Promise<void> {
    if (this.slow.length > 0) return;
    await this.slow.run(async () => {
      const newest = this.newestPart(manifest);
      const isNew = newest !== undefined && (await this.uploadIfWanted(newest));
      if (isNew || performance.now() >= this.pruneAtMs) await this.prune();
      await this.deleteCorrupt();
    });
  }

  /** Whether only a new snapshot helps: no base leads to the newest entry, or the newest base is overdue. */
  needsSnapshot(manifest: NodeManifest): boolean {
    const { last } = this;
    const { group, nowMs } = this.options;
    const coming = this.newestPart(manifest);
    if (last === undefined || this.slow.length > 0) return false;
    if (coming !== undefined && (coming.part.index > last || this.isWanted(coming))) return false;
    if (!this.restores(last)) return true;
    const { index = last, snapshot } = basesOf(this.stored).at(-1) ?? {};
    // Each snapshot adds an entry to every group. If those counted, idle groups would cause each other's bases.
    const namings = usableParts(manifest, group).filter(({ part }) => part.index > index).length;
    const ageMs = snapshot ? nowMs() - snapshot.createdMs : performance.now() - this.startedMs;
    return index + namings < last && this.schedule.isOverdue(ageMs);
  }

  /** Resolves once no object contains the namespace as it was before an entry. */
  removeNamespace(ns: string, before: LogIndex): Promise<void> {
    const { target, purge } = this.options;
    return this.slow.run(async () => {
      const stored = await this.log.run(() => this.list());
      await this.deleting(async () => {
        if (!isRemoved(stored, ns, before))
          await new NamespacePurge({ ...this.options, ...purge, stored, ns, before }).run();
        for (const key of (await this.log.run(() => this.list())).leftovers) await target.remove(key);
      });
    });
  }

  private async confirmNow(): Promise<void> {
    this.isConfirmed = false;
    // The node that held the group before may have filled a gap.
    const mayBeCurrent =
      this.isListed && !this.hasDiverged && (this.last === undefined || this.restores(this.last));
    if (!mayBeCurrent || !(await this.needed.match(this.stored))) await this.needed.match(await this.list());
    this.isConfirmed = true;
  }

  private newestPart(manifest: NodeManifest): LocalPart | undefined {
    return usableParts(manifest, this.options.group).at(-1);
  }

  private isWanted({ record: { createdMs }, part: { index, bytes } }: LocalPart): boolean {
    const { last = 0 as LogIndex } = this;
    const isContinued = index >= removedBefore(this.stored) && index <= last && this.continues(index, last);
    return isContinued && this.schedule.wants(this.stored, { createdMs, index, bytes });
  }

  private async uploadIfWanted(local: LocalPart): Promise<boolean> {
    // The log up to a snapshot comes first. Otherwise, entries could follow that had to be erased before it.
    if (this.last !== undefined && local.part.index > this.last) await this.uploadLog(local.part.index);
    if (!this.isWanted(local)) return false;
    await this.refresh();
    return this.isWanted(local) && this.base.run(local, this.stored);
  }

  /** The listing also reveals older objects that were deleted by others. */
  private async prune(): Promise<void> {
    const { target, root, retentionMs, keptFromMs } = this.options;
    const stored = await this.log.run(() => this.list());
    // A leftover that is new may be another node's upload in progress.
    for (const key of stored.leftovers) if (this.leftovers.has(key)) await target.remove(key);
    this.leftovers = new Set(stored.leftovers);
    await this.deleting(async () => {
      if (retentionMs > 0 && (await prune(this.needed.forUploads, root, stored, await keptFromMs())))
        await this.refresh();
    });
    this.pruneAtMs = performance.now() + pruneIntervalMs(retentionMs);
  }

  /** The next round uploads the entries again, or a new base. */
  private async deleteCorrupt(): Promise<void> {
    const { target, onLost } = this.options;
    const corrupt = await this.needed.verify(this.stored);
    if (corrupt.length === 0) return;
    onLost(corrupt);
    await this.deleting(async () => {
      for (const key of corrupt) await target.remove(key);
      await this.confirm();
    });
  }

  private async deleting(work: () => Promise<void>): Promise<void> {
    this.isDeleting = true;
    await work().finally(() => (this.isDeleting = false));
  }

  private async list(): Promise<StoredGroup> {
    const { target, root, group, isSuspect, onLost } = this.options;
    const listed = await listGroup(target, root, group);
    const continuity = await continuityOf(addedObjects(this.stored, listed), this.options);
    this.hasDiverged ||=
      continuity === 'diverges' || (continuity === 'unknown' && isSuspect && !this.isListed);
    if (this.hasDiverged) {
      this.isConfirmed = false;
      throw new Error(`the log of group ${group} does not continue its backup`);
    }
    if (!this.isDeleting && hasLostObjects(this.stored, listed)) onLost([]);
    this.stored = listed;
    this.isListed = true;
    return listed;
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

export const pruneIntervalMs = (retentionMs: number): number =>
  Math.min(retentionMs / 10 || HOUR_MS, HOUR_MS);
