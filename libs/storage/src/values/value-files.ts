import { randomInt } from 'node:crypto';
import {
  closeSync,
  constants,
  existsSync,
  linkSync,
  openSync,
  readdirSync,
  readSync,
  statSync,
} from 'node:fs';
import { open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { StateCorruption, StateDiskFull } from '#replication';
import { syncFolder } from '../generation-pointer';
import type { Piece } from './reference';
import { USED_SPANS_FILE } from './used-spans';

const MIB = 1_048_576;
/** RocksDB ignores these names: those of its own blob files are numbers. */
const VALUE_FILE = /^values-([0-9a-f]{12})\.blob$/;

export const isValueFile = (name: string): boolean => VALUE_FILE.test(name);

export const valueFileName = (file: number): string => `values-${file.toString(16).padStart(12, '0')}.blob`;

/** The size at which a file is complete. Emptying a file needs that much free space, so a small state has small files. */
export function fullFileBytes(totalBytes: number): number {
  return Math.min(64 * MIB, Math.max(2 * MIB, totalBytes / 32));
}

/** The free space that emptying one of these files may need. */
export function collectionBytesOf(totalBytes: number): number {
  return Math.min(totalBytes, fullFileBytes(totalBytes));
}

/** The content of a piece, as a file has it. */
export interface StoredValue {
  readonly stored: Uint8Array;
  readonly valueBytes: number;
}

/** The value files in the folder of a state or a checkpoint. No file stays open, so they need no share of that limit. */
export class ValueFiles {
  /** The bytes of each file, by its number. */
  readonly sizes = new Map<number, number>();
  /** The files in which a read has failed. */
  readonly corrupt = new Set<number>();
  /** The only file that grows. */
  private growing: number | undefined;

  constructor(
    readonly folder: string,
    private readonly onCorruption?: (error: StateCorruption) => void,
  ) {
    for (const name of readdirSync(folder)) {
      const hex = VALUE_FILE.exec(name)?.[1];
      if (hex !== undefined) this.sizes.set(parseInt(hex, 16), statSync(join(folder, name)).size);
    }
  }

  get bytes(): number {
    let total = 0;
    for (const bytes of this.sizes.values()) total += bytes;
    return total;
  }

  /** The files that a copy of this folder needs. The used spans come first: a wipe spares a file that has none. */
  names(): readonly string[] {
    const names = [...this.sizes.keys()].map(valueFileName);
    return existsSync(join(this.folder, USED_SPANS_FILE)) ? [USED_SPANS_FILE, ...names] : names;
  }

  /** Reports corruption if the file of a piece is missing or too short. */
  check({ file, offset, storedBytes }: Piece): void {
    const isLost = offset + storedBytes > (this.sizes.get(file) ?? 0);
    if (isLost && !this.corrupt.has(file)) this.corruption(file, 'is missing or too short');
  }

  /** Returns the stored bytes of a piece. Throws `StateCorruption`. */
  read({ file, offset, storedBytes, checksum }: Piece): Uint8Array {
    const stored = new Uint8Array(storedBytes);
    let descriptor: number | undefined;
    try {
      descriptor = openSync(this.pathOf(file), 'r');
      readSync(descriptor, stored, 0, storedBytes, offset);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      throw code === 'ENOENT' || code === 'EIO' ? this.corruption(file, `can't be read (${code})`) : error;
    } finally {
      if (descriptor !== undefined) closeSync(descriptor);
    }
    if (crc32(stored) !== checksum) throw this.corruption(file, `has a checksum mismatch at byte ${offset}`);
    return stored;
  }

  /** Resolves once the values survive a crash. One call at a time. */
  async append(values: readonly StoredValue[]): Promise<readonly Piece[]> {
    const file = (this.growing ??= this.create());
    const start = this.sizes.get(file) ?? 0;
    let end = start;
    const pieces = values.map(({ stored, valueBytes }) => {
      const offset = end;
      end += stored.length;
      return { file, offset, storedBytes: stored.length, valueBytes, checksum: crc32(stored) };
    });
    this.sizes.set(file, end);
    try {
      await appendSynced(this.pathOf(file), values);
      if (start === 0) await syncFolder(this.folder);
      if (statSync(this.pathOf(file)).size !== end) throw this.corruption(file, 'has changed its size');
    } catch (error) {
      // The end of the file is unknown, and a later sync could succeed without writing it.
      this.seal();
      throw error;
    }
    if (end >= fullFileBytes(this.bytes)) this.seal();
    return pieces;
  }

  /** Later appends go to a new file. */
  seal(): void {
    this.growing = undefined;
  }

  /** Adds hard links to all files of another folder. Throws if the file system has no hard links. */
  share(source: ValueFiles): void {
    source.seal();
    for (const name of source.names()) linkSync(join(source.folder, name), join(this.folder, name));
    for (const [file, bytes] of source.sizes) this.sizes.set(file, bytes);
  }

  /** Whether another folder has the file too, so that removing it here frees nothing. */
  isShared(file: number): boolean {
    return (statSync(this.pathOf(file), { throwIfNoEntry: false })?.nlink ?? 0) > 1;
  }

  async remove(file: number): Promise<void> {
    this.sizes.delete(file);
    await rm(this.pathOf(file), { force: true });
  }

  /** With random numbers, equal names in two folders mean the same file or a copy of it. */
  private create(): number {
    const file = randomInt(2 ** 48 - 1);
    closeSync(openSync(this.pathOf(file), 'wx'));
    return file;
  }

  private pathOf(file: number): string {
    return `${this.folder}/${valueFileName(file)}`;
  }

  private corruption(file: number, problem: string): StateCorruption {
    const error = new StateCorruption(this.folder, `the file ${valueFileName(file)} ${problem}`);
    this.corrupt.add(file);
    this.onCorruption?.(error);
    return error;
  }
}

async function appendSynced(path: string, values: readonly StoredValue[]): Promise<void> {
  const file = await open(path, constants.O_WRONLY | constants.O_APPEND);
  try {
    const { bytesWritten } = await file.writev(values.map(({ stored }) => stored));
    if (bytesWritten < values.reduce((sum, { stored }) => sum + stored.length, 0))
      throw new StateDiskFull(path);
    await file.datasync();
  } finally {
    await file.close();
  }
}
