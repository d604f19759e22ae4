import type { GroupId } from '#contracts';
import type { Activity } from './activity';
import type { Disk } from './disk';
import { readEntry } from './entry-reader';
import type { GroupCommit } from './group-commit';
import type { GroupLog, Place } from './group-log';
import { hardStateFields } from './hard-state';
import type { LogTail } from './log-tail';
import { RecordKind } from './record';
import { firstSegmentBytes, type Segment, type SegmentTable } from './segment';

/** Bytes rewritten in one step, so that no append waits behind a whole segment. */
const REWRITE_BYTES = 1024 * 1024;
/** A segment with at most this share of needed bytes is emptied by rewriting them. */
const SPARSE_SHARE = 1 / 8;

export interface CleanerOptions {
  readonly disk: Disk;
  readonly folder: string;
  readonly segments: SegmentTable;
  readonly groups: ReadonlyMap<GroupId, GroupLog>;
  readonly tail: LogTail;
  readonly commit: GroupCommit;
  readonly activity: Activity;
  readonly segmentBytes: number;
  /** While the disk is nearly full, a segment is only emptied by copying many bytes if that frees more. */
  readonly isSpaceLow: () => boolean;
  /** Whether the copies of one segment fit on the disk, even if it is nearly full. */
  readonly hasRoomForSegment: () => boolean;
  readonly onRemoved: () => void;
  readonly onFatal: (error: Error) => void;
}

/** A rewritten entry whose new record is not durable yet. */
interface Copy {
  readonly group: GroupLog;
  readonly index: number;
  readonly term: number;
  /** Position of the old record in the old segment. */
  readonly offset: number;
  readonly place: Place;
}

/**
 * Removes segments that no group needs, oldest first, and empties the oldest one when few of its bytes are needed.
 * Removing a segment takes three steps, each durable before the next: the records that make its records obsolete,
 * a trim record that allows the segment to be missing, and the removal of the file.
 */
export class Cleaner {
  private busy = false;
  private stopped = false;
  private emptiedBelow = 0;
  private readonly idle: (() => void)[] = [];

  constructor(private readonly options: CleanerOptions) {}

  stop(): void {
    this.stopped = true;
  }

  /** Removes all segments that begin before this sequence; records that are still needed are rewritten first. */
  emptyBelow(sequence: number): void {
    this.emptiedBelow = Math.max(this.emptiedBelow, sequence);
  }

  /** Runs `callback` once there is nothing to remove or to empty; never after {@link stop}. */
  whenIdle(callback: () => void): void {
    this.idle.push(callback);
    this.step();
  }

  /** Starts the next step unless one is in progress. Cheap when there is nothing to do. */
  step(): void {
    if (this.busy || this.stopped) return;
    this.next();
    if (!this.busy && !this.stopped) for (const callback of this.idle.splice(0)) callback();
  }

  private next(): void {
    const { segments, tail, commit } = this.options;
    const oldest = segments.oldest();
    if (oldest === undefined || oldest === segments.newest()) return;
    if (oldest.firstSequence < tail.trimmedBelow) return this.removeTrimmed();
    let copies: readonly Copy[] = [];
    if (oldest.liveBytes === 0) {
      tail.trimmedBelow = this.firstNeededSequence();
      tail.put({ kind: RecordKind.trim, group: 0, term: 0, index: tail.trimmedBelow });
    } else if (this.isWorthRewriting(oldest)) {
      const rewritten = this.tryRewriting(oldest);
      if (rewritten === undefined) return;
      copies = rewritten;
    } else {
      return;
    }
    this.busy = true;
    tail.whenDurable(() => {
      for (const copy of copies) this.adopt(copy, oldest);
      this.busy = false;
      this.step();
    });
    commit.pump();
  }

  private firstNeededSequence(): number {
    const { segments } = this.options;
    const all = segments.all();
    const needed = all.find((segment) => segment.liveBytes > 0 || segment === segments.newest());
    if (needed === undefined) throw new Error('cannot trim a log without segments');
    return needed.firstSequence;
  }

  /** Rewriting pays off when few bytes are copied, or when over half of the log (and two segments) is garbage. */
  private isWorthRewriting(oldest: Segment): boolean {
    const { segments, segmentBytes } = this.options;
    const sizeBytes = oldest.firstSequence === 1 ? firstSegmentBytes(segmentBytes) : segmentBytes;
    if (oldest.liveBytes <= sizeBytes * SPARSE_SHARE) return true;
    if (oldest.firstSequence < this.emptiedBelow && !this.options.isSpaceLow()) return true;
    let usedBytes = 0;
    for (const segment of segments.all()) usedBytes += segment.usedBytes;
    // The entries of a stuck group may fill the oldest segment. They must not keep the garbage of all others on a full disk.
    const hasRoom = !this.options.isSpaceLow() || this.options.hasRoomForSegment();
    return hasRoom && usedBytes > 2 * segments.liveBytes() + 2 * segmentBytes;
  }

  /** Returns `undefined` when the segment is corrupt. No caller waits for this work, so the error goes to `onFatal`. */
  private tryRewriting(oldest: Segment): readonly Copy[] | undefined {
    try {
      return this.rewriteFrom(oldest);
    } catch (error) {
      this.stop();
      this.options.onFatal(error instanceof Error ? error : new Error(String(error)));
      return undefined;
    }
  }

  private rewriteFrom(oldest: Segment): Copy[] {
    const { groups, segments, tail } = this.options;
    const copies: Copy[] = [];
    let bytes = 0;
    for (const group of groups.values()) {
      const id = group.id;
      if (group.hasFloorIn(oldest.id)) {
        const { floorIndex: index, floorTerm: term } = group;
        group.setFloor(index, term, tail.put({ kind: RecordKind.floor, group: id, term, index }));
      }
      if (group.hasHardStateIn(oldest.id)) {
        group.setHardState(group.hardState, tail.put(hardStateFields(id, group.hardState)));
      }
      for (let index = group.floorIndex + 1; index <= group.lastIndex && bytes < REWRITE_BYTES; index++) {
        if (group.index.segmentId(index) !== oldest.id) continue;
        const entry = readEntry(segments, group, index);
        const { term, kind: entryKind, data: payload } = entry;
        const place = tail.put({ kind: RecordKind.copy, group: id, term, index, entryKind, payload });
        copies.push({ group, index, term, offset: group.index.offset(index), place });
        bytes += place.bytes;
      }
    }
    return copies;
  }

  /** Points the index to the durable copy, unless the entry was replaced or removed since it was copied. */
  private adopt({ group, index, term, offset, place }: Copy, from: Segment): void {
    const isUnchanged =
      group.index.has(index) &&
      group.index.segmentId(index) === from.id &&
      group.index.offset(index) === offset;
    if (isUnchanged) group.putCopy(index, term, place);
  }

  private removeTrimmed(): void {
    const { activity, disk, folder, segments, onFatal } = this.options;
    const oldest = segments.oldest();
    if (oldest === undefined) return;
    this.busy = true;
    activity.begin();
    // The later of the two calls frees the file's blocks, which can take 50 ms. Only the removal runs in the background.
    oldest.file?.close();
    oldest.file = undefined;
    disk.remove(`${folder}/${oldest.name}`, (removeError) => {
      if (removeError !== null) return onFatal(removeError);
      // Removes one file at a time: if a crash reordered removals, the log would have a gap.
      disk.syncFolder(folder, (syncError) => {
        if (syncError !== null) return onFatal(syncError);
        segments.removeOldest();
        this.busy = false;
        this.options.onRemoved();
        this.step();
        activity.end();
      });
    });
  }
}
