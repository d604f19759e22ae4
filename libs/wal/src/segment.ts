import type { Disk, DiskFile } from './disk';

/** Name of the prepared next segment, a file of zeros. */
export const PREPARED_NAME = 'next.prepared';
/** Folder beside the segments for the bytes that recovery cut off torn tails. */
export const TORN_FOLDER = 'torn';

/** A new log waits until its first segment is filled with zeros, so that one is short. */
export const firstSegmentBytes = (segmentBytes: number): number => Math.min(segmentBytes, 4 * 1024 * 1024);

const SEGMENT_NAME = /^(\d{16})\.wal$/;

export const segmentName = (firstSequence: number): string =>
  `${String(firstSequence).padStart(16, '0')}.wal`;

/** Returns the first sequence in a segment's file name; `undefined` when the file is no segment. */
export function segmentSequence(name: string): number | undefined {
  const match = SEGMENT_NAME.exec(name);
  return match === null ? undefined : Number(match[1]);
}

/** Returns the names of the segments in a folder, oldest first. */
export function segmentNames(disk: Disk, folder: string): readonly string[] {
  return disk
    .list(folder)
    .filter((name) => SEGMENT_NAME.test(name))
    .sort();
}

/** A segment of the log. Records are assigned to a segment in memory before its file exists. */
export interface Segment {
  /** Small number for the entry index, at least 1, not reused while the log is open. */
  readonly id: number;
  readonly firstSequence: number;
  readonly name: string;
  file: DiskFile | undefined;
  /** Bytes assigned to records so far, including records that are not written yet. */
  usedBytes: number;
  /** Bytes of the records that a group still needs. */
  liveBytes: number;
}

/** The segments in order, oldest first, with their needed bytes. */
export class SegmentTable {
  private readonly ordered: Segment[] = [];
  private readonly byId = new Map<number, Segment>();
  private nextId = 1;
  private liveBytesTotal = 0;

  add(firstSequence: number, file: DiskFile | undefined): Segment {
    const segment: Segment = {
      id: this.nextId++,
      firstSequence,
      name: segmentName(firstSequence),
      file,
      usedBytes: 0,
      liveBytes: 0,
    };
    this.ordered.push(segment);
    this.byId.set(segment.id, segment);
    return segment;
  }

  all(): readonly Segment[] {
    return this.ordered;
  }

  oldest(): Segment | undefined {
    return this.ordered[0];
  }

  newest(): Segment | undefined {
    return this.ordered.at(-1);
  }

  get(id: number): Segment {
    const segment = this.byId.get(id);
    if (segment === undefined) throw new Error(`segment ${id} was removed but is still referenced`);
    return segment;
  }

  removeOldest(): void {
    const segment = this.ordered.shift();
    if (segment === undefined || segment.liveBytes !== 0)
      throw new Error('cannot remove a segment that is still needed');
    this.byId.delete(segment.id);
  }

  liveBytes(): number {
    return this.liveBytesTotal;
  }

  addLive(id: number, bytes: number): void {
    this.get(id).liveBytes += bytes;
    this.liveBytesTotal += bytes;
  }

  dropLive(id: number, bytes: number): void {
    const segment = this.get(id);
    segment.liveBytes -= bytes;
    this.liveBytesTotal -= bytes;
    if (segment.liveBytes < 0)
      throw new Error(`segment ${segment.name} has a negative number of needed bytes`);
  }
}
