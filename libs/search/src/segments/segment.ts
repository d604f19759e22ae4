import { closeSync, openSync, readSync, rmSync, writeFileSync } from 'node:fs';
import { crc32 } from 'node:zlib';
import type { ColumnCache } from './column-cache';

/** The content of a segment: arrays of numbers by their names. */
export type Columns = Map<string, ArrayBufferView>;

/** The place and the checksum of each column in a segment's file. */
export type Layout = ReadonlyMap<string, readonly [start: number, bytes: number, checksum: number]>;

interface ArrayType<Values> {
  readonly BYTES_PER_ELEMENT: number;
  new (buffer: ArrayBuffer, start: number, length: number): Values;
}

export interface SegmentFile {
  readonly path: string;
  readonly layout: Layout;
  readonly descriptor: number;
  readonly cache: ColumnCache;
}

/** A file of an index can't be read, or differs from its checksum. */
export class CorruptSegment extends Error {
  constructor(
    readonly path: string,
    cause?: unknown,
  ) {
    super(`${path} is corrupt or unreadable`, { cause });
  }
}

/**
 * A part of an index, with one row for each of its objects. Its columns never change; a row whose object was replaced or
 * deleted is only marked in `live`. Once it has a file, it reads its columns through the cache.
 */
export class Segment {
  liveRows: number;
  file: SegmentFile | undefined;
  private columns: Columns | undefined;
  /** The index, and the searches in progress. */
  private holders = 1;

  /** `weight` is the estimated memory of a draft with this content. */
  constructor(
    readonly live: Uint8Array,
    readonly weight: number,
    content: Columns | SegmentFile,
  ) {
    this.liveRows = live.reduce((sum, isLive) => sum + isLive, 0);
    if (content instanceof Map) this.columns = content;
    else this.file = content;
  }

  get rows(): number {
    return this.live.length;
  }

  /** Memory of the columns that have no file yet. */
  get unwrittenBytes(): number {
    let bytes = 0;
    for (const column of this.columns?.values() ?? []) bytes += column.byteLength;
    return bytes;
  }

  remove(row: number): void {
    this.liveRows -= this.live[row]!;
    this.live[row] = 0;
  }

  has(name: string): boolean {
    return (this.columns ?? this.file!.layout).has(name);
  }

  isInMemory(name: string): boolean {
    return this.inMemory(name) !== undefined;
  }

  /** Without `isKept`, a column that is read from the file doesn't displace others from the cache. */
  column<Values>(name: string, Type: ArrayType<Values>, isKept = true): Values {
    const { buffer, byteOffset, byteLength } = this.inMemory(name) ?? this.load(name, isKept);
    return new Type(buffer as ArrayBuffer, byteOffset, byteLength / Type.BYTES_PER_ELEMENT);
  }

  /** Fills `target` with a part of a column, without loading the rest. */
  readPart(name: string, start: number, target: Uint8Array, checksum: number): void {
    const column = this.inMemory(name);
    if (column) target.set(new Uint8Array(column.buffer, column.byteOffset + start, target.length));
    else this.read(this.file!.layout.get(name)![0] + start, target, checksum);
  }

  /** Moves the columns into a new file. The file isn't synced: after a power failure, its checksums reveal a loss. */
  write(path: string, cache: ColumnCache): void {
    const descriptor = openSync(path, 'wx+');
    const layout = new Map<string, readonly [number, number, number]>();
    try {
      let start = 0;
      for (const [name, { buffer, byteOffset, byteLength }] of this.columns!) {
        const bytes = new Uint8Array(buffer, byteOffset, byteLength);
        writeFileSync(descriptor, bytes);
        layout.set(name, [start, byteLength, crc32(bytes)]);
        start += byteLength;
      }
    } catch (error) {
      closeSync(descriptor);
      rmSync(path);
      throw error;
    }
    this.file = { path, layout, descriptor, cache };
    this.columns = undefined;
  }

  /** Keeps the segment readable until {@link release}, even if its file is deleted. */
  hold(): void {
    this.holders++;
  }

  release(): void {
    if (--this.holders > 0 || this.file === undefined) return;
    const { path, layout, descriptor, cache } = this.file;
    for (const name of layout.keys()) cache.delete(path + name);
    closeSync(descriptor);
  }

  private inMemory(name: string): ArrayBufferView | undefined {
    return this.file ? this.file.cache.get(this.file.path + name) : this.columns!.get(name);
  }

  private load(name: string, isKept: boolean): Uint8Array {
    const { path, layout, cache } = this.file!;
    const [start, length, checksum] = layout.get(name)!;
    const bytes = new Uint8Array(length);
    this.read(start, bytes, checksum);
    if (isKept) cache.add(path + name, bytes);
    return bytes;
  }

  private read(start: number, target: Uint8Array, checksum: number): void {
    const { path, descriptor } = this.file!;
    if (target.length === 0) return;
    let length: number;
    try {
      length = readSync(descriptor, target, 0, target.length, start);
    } catch (error) {
      throw new CorruptSegment(path, error);
    }
    if (length < target.length || crc32(target) !== checksum) throw new CorruptSegment(path);
  }
}
