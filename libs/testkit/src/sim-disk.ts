import { dirname } from 'node:path/posix';
import type { Disk, DiskAccess, DiskDone, DiskFile } from '#wal';

/** The unit in which the disk persists data. A crash may tear a sector nevertheless. */
const SECTOR_BYTES = 512;

export type SimOperationKind =
  'createFolder' | 'create' | 'write' | 'sync' | 'rename' | 'remove' | 'syncFolder' | 'freeBytes';

export interface SimOperation {
  readonly kind: SimOperationKind;
  readonly path: string;
  /** Only for a write. */
  readonly position?: number;
  readonly bytes?: number;
}

export interface SimDiskOptions {
  /** Total size of all files; unlimited by default. */
  readonly capacityBytes?: number;
  /** Returns the size of other data on the same disk, such as the states of replicas. */
  readonly otherBytes?: () => number;
  /**
   * Called for each operation when it takes effect. If it returns an error, the operation fails with this error and
   * has no effect. After a failed sync, later syncs skip the same sectors.
   */
  readonly inject?: (operation: SimOperation) => Error | undefined;
}

/** Returns an integer from 0 to `bound - 1`. */
export type SimRandom = (bound: number) => number;

/** A file's bytes, as processes read them and as they are stored durably. */
interface Inode {
  /** The current path, for the history. */
  path: string;
  cached: Uint8Array;
  durable: Uint8Array;
  /** Sectors written since the last sync. */
  readonly dirty: Set<number>;
  /**
   * Sectors that a failed sync has marked clean, as Linux does. Processes read them, but later syncs skip them. Only
   * a new write makes them durable.
   */
  readonly unwritten: Set<number>;
}

type NameChange =
  | { readonly kind: 'create'; readonly name: string; readonly inode: Inode }
  | { readonly kind: 'rename'; readonly name: string; readonly to: string }
  | { readonly kind: 'remove'; readonly name: string };

interface Folder {
  readonly cached: Map<string, Inode>;
  durable: Map<string, Inode>;
  /** Created, renamed and removed names since the last sync of the folder, in order. */
  changes: NameChange[];
}

interface Pending {
  readonly operation: SimOperation;
  /** Applies the operation. If it throws, the operation has no effect. */
  readonly perform: () => void;
  readonly done: (error: Error | null) => void;
}

/** Returns an error with a code of the operating system. */
export function diskError(code: 'EIO' | 'ENOSPC' | 'ENOENT' | 'EEXIST'): Error {
  return Object.assign(new Error(`${code}: simulated`), { code });
}

/**
 * An in-memory disk with a page cache. A {@link crash} loses, keeps or tears unsynced data, sector by sector and name
 * by name, as its random numbers decide. Asynchronous operations wait until {@link runNext} runs them, in the order
 * they were started. In `automatic` mode each operation runs in a microtask. {@link history} lists every operation
 * that changes something.
 */
export class SimDisk implements Disk {
  automatic = false;
  inject: ((operation: SimOperation) => Error | undefined) | undefined;
  capacityBytes: number;
  /** Total size of the writes that {@link admit} has accepted. */
  admittedBytes = 0;
  /** Number of writes that did not fit. */
  overflows = 0;
  readonly history: SimOperation[] = [];
  private readonly otherBytes: () => number;
  private readonly folders = new Map<string, Folder>();
  private pending: Pending[] = [];
  /** Incremented by each crash. File handles and operations of an earlier era have no effect. */
  private era = 0;

  constructor(options: SimDiskOptions = {}) {
    this.capacityBytes = options.capacityBytes ?? Number.MAX_SAFE_INTEGER;
    this.otherBytes = options.otherBytes ?? (() => 0);
    this.inject = options.inject;
  }

  get pendingOperations(): number {
    return this.pending.length;
  }

  /** The operation that {@link runNext} runs next. */
  get nextOperation(): SimOperation | undefined {
    return this.pending[0]?.operation;
  }

  get usedBytes(): number {
    return this.fileBytes + this.otherBytes();
  }

  /** Total size of all files, as processes read them. */
  get fileBytes(): number {
    let bytes = 0;
    for (const { cached } of this.folders.values()) {
      for (const inode of cached.values()) bytes += inode.cached.byteLength;
    }
    return bytes;
  }

  /** Returns whether a write that needs this much new space fits, and counts it. */
  admit(bytes: number): boolean {
    const fits = this.usedBytes + bytes <= this.capacityBytes;
    if (fits) this.admittedBytes += bytes;
    else this.overflows++;
    return fits;
  }

  /** Paths of all files, as processes see them. */
  files(): readonly string[] {
    return [...this.folders].flatMap(([folder, { cached }]) =>
      [...cached.keys()].map((name) => `${folder}/${name}`),
    );
  }

  /** Runs the oldest operation and its callback. Returns `false` if there is none. */
  runNext(): boolean {
    const next = this.pending.shift();
    if (next === undefined) return false;
    let outcome: Error | null = null;
    try {
      this.take(next.operation);
      next.perform();
    } catch (error) {
      outcome = error as Error;
    }
    next.done(outcome);
    return true;
  }

  /** Runs all operations, including those that their callbacks start. */
  runAll(): void {
    while (this.runNext());
  }

  /**
   * Simulates a crash and restart of the machine. Each pending operation may or may not have started. Each unsynced
   * sector and each unsynced change of a name is kept or lost. All file handles are closed.
   */
  crash(random: SimRandom): void {
    for (const { operation, perform } of this.pending) {
      if (operation.kind === 'sync' || operation.kind === 'syncFolder' || random(2) === 0) continue;
      try {
        perform();
      } catch {
        // A failed operation has no effect.
      }
    }
    this.end();
    // Sometimes keeps all or nothing: independent choices alone would hardly ever produce these cases.
    const fate = random(4);
    const kept = (): boolean => (fate === 0 ? true : fate === 1 ? false : random(2) === 0);
    for (const [path, folder] of this.folders) crashNames(path, folder, kept);
    for (const inode of this.inodes()) crashBytes(inode, kept, random);
  }

  /**
   * Simulates the end of the process on a running machine: the page cache keeps its data, file handles are closed.
   */
  end(): void {
    this.era++;
    this.pending = [];
  }

  /** Changes a byte without a write operation, in durable storage and in the cache. */
  corrupt(path: string, position: number, xor: number): void {
    const inode = this.inode(path);
    for (const bytes of new Set([inode.cached, inode.durable])) {
      if (position < bytes.byteLength) bytes[position] = (bytes[position] as number) ^ xor;
    }
  }

  /** Returns a copy of the bytes that a process would read. */
  contents(path: string): Uint8Array {
    return this.inode(path).cached.slice();
  }

  /** Creates a file with these bytes, durably. */
  place(path: string, bytes: Uint8Array): void {
    const { folder, name } = split(path);
    const target = this.makeFolder(folder);
    const inode = newInode(path, bytes);
    target.cached.set(name, inode);
    target.durable.set(name, inode);
  }

  /** Returns a disk with the same files, all of them durable, and no pending operations. */
  copy(): SimDisk {
    const copy = new SimDisk({ capacityBytes: this.capacityBytes });
    for (const [path, folder] of this.folders) {
      copy.makeFolder(path);
      for (const [name, inode] of folder.cached) copy.place(`${path}/${name}`, inode.cached);
    }
    return copy;
  }

  createFolder(path: string, done: DiskDone): void {
    this.start({ kind: 'createFolder', path }, () => void this.makeFolder(path), done);
  }

  list(folder: string): readonly string[] {
    const subfolders = [...this.folders.keys()].filter((path) => dirname(path) === folder);
    return [...this.folder(folder).cached.keys(), ...subfolders.map((path) => split(path).name)];
  }

  open(path: string, access: DiskAccess): DiskFile {
    return this.handle(this.inode(path), access);
  }

  create(path: string, access: DiskAccess = 'write'): DiskFile {
    const { folder, name } = split(path);
    const target = this.folder(folder);
    if (target.cached.has(name)) throw diskError('EEXIST');
    this.take({ kind: 'create', path });
    const inode = newInode(path, new Uint8Array(0));
    target.cached.set(name, inode);
    target.changes.push({ kind: 'create', name, inode });
    return this.handle(inode, access);
  }

  rename(from: string, to: string, done: DiskDone): void {
    const { folder, name } = split(from);
    const target = split(to);
    if (target.folder !== folder || this.folders.has(from))
      return this.start({ kind: 'rename', path: from }, () => this.move(from, to), done);
    const perform = (): void => {
      const { cached, changes } = this.folder(folder);
      const inode = this.inode(from);
      cached.delete(name);
      cached.set(target.name, inode);
      inode.path = to;
      changes.push({ kind: 'rename', name, to: target.name });
    };
    this.start({ kind: 'rename', path: from }, perform, done);
  }

  remove(path: string, done: DiskDone): void {
    const { folder, name } = split(path);
    const perform = (): void => {
      const { cached, changes } = this.folder(folder);
      if (!cached.delete(name)) throw diskError('ENOENT');
      changes.push({ kind: 'remove', name });
    };
    this.start({ kind: 'remove', path }, perform, done);
  }

  syncFolder(path: string, done: DiskDone): void {
    this.start({ kind: 'syncFolder', path }, () => syncNames(this.folder(path)), done);
  }

  freeBytes(path: string, done: (error: Error | null, bytes: number) => void): void {
    let bytes = 0;
    const perform = (): void => {
      bytes = Math.max(0, this.capacityBytes - this.usedBytes);
    };
    this.start({ kind: 'freeBytes', path }, perform, (error) => done(error, bytes));
  }

  /** Renames a folder of files, or moves a file to another folder. Both are durable at once. */
  private move(from: string, to: string): void {
    if (this.folders.has(from)) {
      this.folders.set(to, this.folder(from)).delete(from);
      return;
    }
    const [source, target] = [split(from), split(to)];
    this.folder(target.folder).cached.set(target.name, Object.assign(this.inode(from), { path: to }));
    this.folder(source.folder).cached.delete(source.name);
    for (const { folder } of [source, target]) syncNames(this.folder(folder));
  }

  private handle(inode: Inode, access: DiskAccess): DiskFile {
    const { era } = this;
    let open = true;
    const assertUsable = (): void => {
      if (!open || era !== this.era) throw new Error(`${inode.path} is closed`);
    };
    const sync = (done: DiskDone): void => {
      const perform = (): void => {
        inode.durable = resized(inode.durable, inode.cached.byteLength);
        for (const sector of inode.dirty) copySector(inode.cached, inode.durable, sector);
        inode.dirty.clear();
      };
      this.start({ kind: 'sync', path: inode.path }, perform, (error) => {
        if (error !== null) markClean(inode);
        done(error);
      });
    };
    const write: DiskFile['write'] = (parts, position, done) => {
      assertUsable();
      if (access === 'read') throw new Error(`${inode.path} was opened for reading`);
      const bytes = parts.reduce((sum, part) => sum + part.byteLength, 0);
      const perform = (): void => this.writeInto(inode, parts, position, bytes);
      // A synced write consists of two operations, so a crash can happen between them.
      const synced: DiskDone = (error) => (error === null ? sync(done) : done(error));
      const then = access === 'synced' ? synced : done;
      this.start({ kind: 'write', path: inode.path, position, bytes }, perform, then);
    };
    return {
      sizeBytes: () => inode.cached.byteLength,
      read: (into, position) => {
        assertUsable();
        const bytes = inode.cached.subarray(position, position + into.byteLength);
        into.set(bytes);
        return bytes.byteLength;
      },
      write,
      sync: (done) => {
        assertUsable();
        sync(done);
      },
      close: () => {
        if (era === this.era) assertUsable();
        open = false;
      },
    };
  }

  private writeInto(inode: Inode, parts: readonly Uint8Array[], position: number, bytes: number): void {
    const end = position + bytes;
    const growth = Math.max(0, end - inode.cached.byteLength);
    if (growth > 0) {
      if (!this.admit(growth)) throw diskError('ENOSPC');
      inode.cached = resized(inode.cached, end);
    }
    let at = position;
    for (const part of parts) {
      inode.cached.set(part, at);
      at += part.byteLength;
    }
    const lastSector = Math.floor((end - 1) / SECTOR_BYTES);
    for (let sector = Math.floor(position / SECTOR_BYTES); sector <= lastSector; sector++) {
      inode.dirty.add(sector);
      inode.unwritten.delete(sector);
    }
  }

  private start(operation: SimOperation, perform: () => void, done: (error: Error | null) => void): void {
    const { era } = this;
    this.pending.push({ operation, perform, done });
    if (this.automatic) queueMicrotask(() => era === this.era && this.runNext());
  }

  /** Records the operation, or throws the injected error. */
  private take(operation: SimOperation): void {
    this.history.push(operation);
    const error = this.inject?.(operation);
    if (error !== undefined) throw error;
  }

  private inodes(): Set<Inode> {
    return new Set([...this.folders.values()].flatMap((folder) => [...folder.cached.values()]));
  }

  private makeFolder(path: string): Folder {
    const known = this.folders.get(path);
    if (known !== undefined) return known;
    const folder: Folder = { cached: new Map(), durable: new Map(), changes: [] };
    this.folders.set(path, folder);
    return folder;
  }

  private folder(path: string): Folder {
    const folder = this.folders.get(path);
    if (folder === undefined) throw diskError('ENOENT');
    return folder;
  }

  private inode(path: string): Inode {
    const { folder, name } = split(path);
    const inode = this.folder(folder).cached.get(name);
    if (inode === undefined) throw diskError('ENOENT');
    return inode;
  }
}

function syncNames(folder: Folder): void {
  folder.durable = new Map(folder.cached);
  folder.changes = [];
}

/** Keeps or loses each unsynced change of a name. A change that depends on a lost one is lost too. */
function crashNames(path: string, folder: Folder, kept: () => boolean): void {
  const names = folder.durable;
  for (const change of folder.changes) {
    if (!kept()) continue;
    if (change.kind === 'create') names.set(change.name, change.inode);
    else {
      const inode = names.get(change.name);
      if (inode === undefined) continue;
      names.delete(change.name);
      if (change.kind === 'rename') names.set(change.to, inode);
    }
  }
  folder.cached.clear();
  for (const [name, inode] of names) {
    inode.path = `${path}/${name}`;
    folder.cached.set(name, inode);
  }
  folder.durable = new Map(names);
  folder.changes = [];
}

/** Keeps or loses each unsynced sector. One of those kept may be torn. */
function crashBytes(inode: Inode, kept: () => boolean, random: SimRandom): void {
  const { cached, durable, dirty, unwritten } = inode;
  const uncertain = [...dirty, ...unwritten];
  if (uncertain.length === 0) return;
  const bytes = resized(durable, kept() ? cached.byteLength : durable.byteLength);
  const torn = random(3) === 0 ? uncertain[random(uncertain.length)] : undefined;
  for (const sector of uncertain) {
    if (kept()) copySector(cached, bytes, sector, sector === torn ? random(SECTOR_BYTES) : SECTOR_BYTES);
  }
  inode.cached = bytes;
  inode.durable = bytes.slice();
  dirty.clear();
  unwritten.clear();
}

function newInode(path: string, bytes: Uint8Array): Inode {
  return { path, cached: bytes.slice(), durable: bytes.slice(), dirty: new Set(), unwritten: new Set() };
}

function markClean({ dirty, unwritten }: Inode): void {
  for (const sector of dirty) unwritten.add(sector);
  dirty.clear();
}

/** Copies the first bytes of one sector, up to the end of the shorter file. */
function copySector(from: Uint8Array, to: Uint8Array, sector: number, bytes = SECTOR_BYTES): void {
  const start = sector * SECTOR_BYTES;
  const end = Math.min(start + bytes, from.byteLength, to.byteLength);
  if (start < end) to.set(from.subarray(start, end), start);
}

/** Returns `bytes` itself if it already has this length. */
function resized(bytes: Uint8Array, length: number): Uint8Array {
  if (bytes.byteLength === length) return bytes;
  const copy = new Uint8Array(length);
  copy.set(bytes.subarray(0, length));
  return copy;
}

function split(path: string): { folder: string; name: string } {
  const slash = path.lastIndexOf('/');
  return { folder: path.slice(0, slash), name: path.slice(slash + 1) };
}
