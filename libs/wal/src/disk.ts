import { dirname } from 'node:path';
import * as fs from 'node:fs';
import { spaceOf } from '#volume';

/** Called once, on the event loop, never inside the call that started the operation. */
export type DiskDone = (error: Error | null) => void;

/** Access to an open file. With `synced`, a completed write is durable, in one trip to the disk instead of two. */
export type DiskAccess = 'read' | 'write' | 'synced';

/** One open file. Reads are synchronous; operations that change the disk are asynchronous. */
export interface DiskFile {
  /** Length in bytes, unsynced growth included. */
  sizeBytes(): number;
  /** Fills `into` from `position`; returns the bytes read, fewer only at the end. Sees unsynced writes. */
  read(into: Uint8Array, position: number): number;
  /**
   * Writes `parts` consecutively from `position`. After an error, any part of them may be on the disk. The parts must
   * not change until `done` runs. If the file was opened `synced`, the data and the file length are durable then;
   * otherwise only after {@link sync}.
   */
  write(parts: readonly Uint8Array[], position: number, done: DiskDone): void;
  /**
   * Makes every write that completed before the call durable, including the file's length. After an error, the state
   * of those writes is undefined, and a second call may wrongly succeed.
   */
  sync(done: DiskDone): void;
  close(): void;
}

/**
 * The file system operations that the log needs. The log makes all its decisions above this port, so that the same
 * code runs over a simulated disk that tears, loses and misreports writes. Paths are absolute or relative to the
 * process, with `/`.
 */
export interface Disk {
  /** Creates the folder and its parents durably; succeeds when the folder exists. */
  createFolder(path: string, done: DiskDone): void;
  /** Returns the names in the folder, unordered. Throws when the folder does not exist. */
  list(folder: string): readonly string[];
  /** Throws when the file does not exist. With `access: 'read'` the caller must not write. */
  open(path: string, access: DiskAccess): DiskFile;
  /** Creates an empty file; throws when the name exists. The name is not durable before {@link syncFolder}. */
  create(path: string, access?: Exclude<DiskAccess, 'read'>): DiskFile;
  /** Moves a file or folder. Not durable before {@link syncFolder}. An open file stays open under its new name. */
  rename(from: string, to: string, done: DiskDone): void;
  /** Not durable before {@link syncFolder}. */
  remove(path: string, done: DiskDone): void;
  /** Makes all file creations, renames and removals in the folder durable. */
  syncFolder(path: string, done: DiskDone): void;
  /** Reports the bytes available to this process on the folder's file system. */
  freeBytes(folder: string, done: (error: Error | null, bytes: number) => void): void;
}

/** Awaits one operation of a {@link Disk}, for code that runs before the log opens or after it closes. */
export function completed(start: (done: DiskDone) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    start((error) => (error === null ? resolve() : reject(error)));
  });
}

const { O_CREAT, O_DSYNC, O_EXCL, O_RDONLY, O_RDWR } = fs.constants;
/** Mode for new files; the process's umask applies. */
const MODE = 0o666;

/** Implements {@link Disk} with the local file system. Operations run on libuv's pool (`UV_THREADPOOL_SIZE`). */
export const nodeDisk: Disk = {
  createFolder(path, done) {
    fs.mkdir(path, { recursive: true }, (error) => {
      if (error !== null) return done(error);
      syncFolder(dirname(path), done);
    });
  },
  list: (folder) => fs.readdirSync(folder),
  open: (path, access) => new NodeFile(path, access, 0),
  create: (path, access = 'write') => new NodeFile(path, access, O_CREAT | O_EXCL),
  rename: (from, to, done) => fs.rename(from, to, done),
  // A segment that was deleted by mistake must not end the process when the log replaces it.
  remove: (path, done) => fs.unlink(path, (error) => done(error?.code === 'ENOENT' ? null : error)),
  syncFolder,
  freeBytes(folder, done) {
    spaceOf(folder).then(
      ({ freeBytes }) => done(null, freeBytes),
      (error: Error) => done(error, 0),
    );
  },
};

function flags(access: DiskAccess): number {
  if (access === 'read') return O_RDONLY;
  return access === 'synced' ? O_RDWR | O_DSYNC : O_RDWR;
}

function syncFolder(path: string, done: DiskDone): void {
  fs.open(path, 'r', (openError, descriptor) => {
    if (openError !== null) return done(openError);
    fs.fsync(descriptor, (syncError) => {
      fs.close(descriptor, (closeError) => done(syncError ?? closeError ?? null));
    });
  });
}

class NodeFile implements DiskFile {
  private readonly descriptor: number;

  constructor(path: string, access: DiskAccess, creationFlags: number) {
    this.descriptor = fs.openSync(path, flags(access) | creationFlags, MODE);
  }

  sizeBytes(): number {
    return fs.fstatSync(this.descriptor).size;
  }

  read(into: Uint8Array, position: number): number {
    let total = 0;
    while (total < into.byteLength) {
      const count = fs.readSync(this.descriptor, into, total, into.byteLength - total, position + total);
      if (count === 0) break;
      total += count;
    }
    return total;
  }

  write(parts: readonly Uint8Array[], position: number, done: DiskDone): void {
    let bytes = 0;
    for (const part of parts) bytes += part.byteLength;
    const only = parts[0];
    const after = (error: Error | null, written: number): void => {
      if (error !== null) return done(error);
      if (written === bytes) return done(null);
      // Continues after a short write: the next call returns the error that caused it.
      if (written === 0) return done(new Error('the file system wrote 0 bytes'));
      this.write(partsFrom(parts, written), position + written, done);
    };
    if (parts.length === 1 && only !== undefined) {
      fs.write(this.descriptor, only, 0, only.byteLength, position, after);
    } else {
      fs.writev(this.descriptor, parts, position, after);
    }
  }

  sync(done: DiskDone): void {
    fs.fdatasync(this.descriptor, (error) => done(error));
  }

  close(): void {
    fs.closeSync(this.descriptor);
  }
}

function partsFrom(parts: readonly Uint8Array[], skipBytes: number): Uint8Array[] {
  const rest: Uint8Array[] = [];
  let skip = skipBytes;
  for (const part of parts) {
    if (skip >= part.byteLength) skip -= part.byteLength;
    else {
      rest.push(skip === 0 ? part : part.subarray(skip));
      skip = 0;
    }
  }
  return rest;
}
