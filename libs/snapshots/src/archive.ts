import type { GroupId } from '#contracts';
import type { PartVerdict, SnapshotArchive, SnapshotPart, SnapshotRecord } from '#replication';
import type { Digest } from '#state-machine';
import { CheckpointFolders, type CheckpointSettings } from './checkpoint-folders';
import type { PartContent } from './checkpoint-pieces';
import { POOL_COMPRESSION, type Compression } from './compression';
import { SnapshotCorruption } from './errors';
import { MANIFEST_NAME, readManifest, writeManifest } from './manifest';
import { PartFile } from './part-file';
import { isArchiveName, isFolderName, partName, storedName, UNFINISHED } from './part-names';
import { readPart } from './read-part';
import { completed, type SnapshotDisk } from './snapshot-disk';

export interface OpenArchiveOptions extends CheckpointSettings {
  /**
   * Folder of the snapshots; created if it does not exist. The caller holds a lock: one process at a time may open it.
   */
  readonly dir: string;
  readonly disk: SnapshotDisk;
  readonly compression?: Compression;
  /** Receives the ids of snapshots that were deleted as a whole. */
  readonly onDeleted?: (snapshotIds: readonly string[]) => void;
}

/**
 * Opens the named snapshots of a node and removes unfinished ones that a crash left. If the manifest cannot be read,
 * rejects with `SnapshotCorruption` or `SnapshotFormatUnsupported` and changes nothing.
 */
export async function openArchive(options: OpenArchiveOptions): Promise<Archive> {
  const { dir, disk } = options;
  await completed((done) => disk.createFolder(dir, done));
  const records = readManifest(disk, dir);
  // File names that existed before a crash are durable only after this sync.
  await completed((done) => disk.syncFolder(dir, done));
  const archive = new Archive(options, records);
  await archive.retain(() => true);
  return archive;
}

/**
 * The files of named snapshots. A part is written and synced under a temporary name. Then it is renamed, the folder is
 * synced, and only then does the manifest name the snapshot. Removal uses the reverse order.
 */
export class Archive implements SnapshotArchive {
  readonly checkpoints: CheckpointFolders;
  /** The unfinished files and folders that are in use, by their names. */
  private readonly writers = new Map<string, { close(): Promise<unknown> }>();
  /** The last change of file names. Changes run one after another. */
  private last: Promise<unknown> = Promise.resolve();
  /** Set while the manifest on the disk may differ from `named`, because writing it failed. */
  private isManifestUncertain = false;

  constructor(
    private readonly options: OpenArchiveOptions,
    private named: readonly SnapshotRecord[],
  ) {
    this.checkpoints = new CheckpointFolders({
      ...options,
      records: () => this.named,
      exclusively: (act) => this.exclusively(act),
      onBegun: (name, work) => this.writers.set(name, { close: () => work.catch(() => undefined) }),
    });
  }

  records(): readonly SnapshotRecord[] {
    return this.named;
  }

  current(snapshotId: string, part: SnapshotPart): SnapshotPart | undefined {
    const { parts = [] } = this.named.find((record) => record.snapshotId === snapshotId) ?? {};
    return parts.find((other) => storedName(snapshotId, other) === storedName(snapshotId, part));
  }

  begin(snapshotId: string, group: GroupId, revision?: number): PartFile {
    const name = partName(snapshotId, group, revision) + UNFINISHED;
    const { disk, compression = POOL_COMPRESSION } = this.options;
    const writer = new PartFile({ disk, path: this.path(name), snapshotId, compression });
    this.writers.set(name, writer);
    return writer;
  }

  publish(record: SnapshotRecord): Promise<void> {
    return this.exclusively(async () => {
      await this.giveNames(record.snapshotId, record.parts);
      const known = this.named.find(({ snapshotId }) => snapshotId === record.snapshotId);
      const others = this.named.filter((one) => one !== known);
      await this.replaceManifest([...others, known ? withParts(known, [record]) : record].sort(byAge));
    });
  }

  async read(
    snapshotId: string,
    part: SnapshotPart,
    digest: Digest,
    onPiece: (bytes: Uint8Array) => Promise<void>,
  ): Promise<PartVerdict> {
    const content = await this.contentOf(snapshotId, part, digest, onPiece);
    const isNews = content === undefined ? !part.isOutvoted && !part.isCorrupt : part.digest === '';
    if (part.checkpoint && isNews) await this.amend(snapshotId, part, content ?? { isCorrupt: true });
    if (this.current(snapshotId, part) === undefined) return 'gone';
    return content === undefined ? 'corrupt' : 'intact';
  }

  replace(snapshotId: string, part: SnapshotPart, changes: Partial<SnapshotPart>): Promise<void> {
    return this.exclusively(async () => {
      await this.giveNames(snapshotId, [{ ...part, ...changes }]);
      await this.changePart(snapshotId, part.group, (current) => ({ ...current, ...changes }));
      await this.removeUnnamed();
    });
  }

  markOutvoted(snapshotId: string, group: GroupId): Promise<void> {
    return this.exclusively(() =>
      this.changePart(snapshotId, group, (part) => ({ ...part, isOutvoted: true })),
    );
  }

  giveUp(snapshotId: string, group: GroupId): Promise<void> {
    const without = (record: SnapshotRecord): SnapshotRecord => ({
      ...record,
      parts: record.parts.filter((part) => part.group !== group),
      missing: [...new Set([...(record.missing ?? []), group])],
    });
    return this.exclusively(async () => {
      const changed = this.named.map((one) => (one.snapshotId === snapshotId ? without(one) : one));
      await this.replaceManifest(changed.filter(({ parts }) => parts.length > 0));
      await this.removeUnnamed();
    });
  }

  discard(snapshotId: string): Promise<void> {
    return this.exclusively(async () => {
      const isNamed = this.named.some((record) => record.snapshotId === snapshotId);
      await this.remove(
        (name) => name.startsWith(`${snapshotId}.`) && (name.endsWith(UNFINISHED) || !isNamed),
      );
    });
  }

  retain(keep: (record: SnapshotRecord, part: SnapshotPart) => boolean): Promise<void> {
    return this.exclusively(async () => {
      const kept = this.named.flatMap((record) => {
        const parts = record.parts.filter((part) => keep(record, part));
        return parts.length === 0 ? [] : [{ ...record, parts }];
      });
      if (partCount(kept) !== partCount(this.named) || this.isManifestUncertain)
        await this.replaceManifest(kept);
      // Also removes files that an earlier attempt failed to remove.
      await this.removeUnnamed();
    });
  }

  bytes(records = this.named): number {
    const folders: string[] = [];
    let fileBytes = 0;
    for (const { snapshotId, parts } of records) {
      for (const part of parts) {
        if (part.checkpoint) folders.push(storedName(snapshotId, part));
        else fileBytes += part.bytes;
      }
    }
    return fileBytes + this.checkpoints.ownBytes(folders);
  }

  forgetSizes(): void {
    this.checkpoints.forgetSizes();
  }

  /** Resolves with `undefined` unless the whole part was read and is valid. */
  private async contentOf(
    snapshotId: string,
    part: SnapshotPart,
    digest: Digest,
    onPiece: (bytes: Uint8Array) => Promise<void>,
  ): Promise<PartContent | undefined> {
    const { disk, dir } = this.options;
    const name = storedName(snapshotId, part);
    if (part.isOutvoted || part.isCorrupt || !disk.list(dir).includes(name)) return undefined;
    try {
      if (part.checkpoint) return await this.checkpoints.read(snapshotId, part, digest, onPiece);
      const read = await readPart({ disk, path: this.path(name), digest, onPiece });
      return read.part.digest === part.digest ? part : undefined;
    } catch (error) {
      if (error instanceof SnapshotCorruption) return undefined;
      throw error;
    }
  }

  private amend(snapshotId: string, part: SnapshotPart, changes: Partial<SnapshotPart>): Promise<void> {
    return this.exclusively(async () => {
      if (this.current(snapshotId, part) !== undefined)
        await this.changePart(snapshotId, part.group, (current) => ({ ...current, ...changes }));
    });
  }

  private changePart(
    snapshotId: string,
    group: GroupId,
    change: (part: SnapshotPart) => SnapshotPart,
  ): Promise<void> {
    const changed = (record: SnapshotRecord): SnapshotRecord => ({
      ...record,
      parts: record.parts.map((part) => (part.group === group ? change(part) : part)),
    });
    return this.replaceManifest(
      this.named.map((one) => (one.snapshotId === snapshotId ? changed(one) : one)),
    );
  }

  private async giveNames(snapshotId: string, parts: readonly SnapshotPart[]): Promise<void> {
    const { disk, dir } = this.options;
    for (const part of parts) {
      const name = storedName(snapshotId, part);
      await completed((done) => disk.rename(this.path(name + UNFINISHED), this.path(name), done));
      this.writers.delete(name + UNFINISHED);
    }
    await completed((done) => disk.syncFolder(dir, done));
  }

  /** Removes the archive's files, except those that the manifest names or that are being written. */
  private removeUnnamed(): Promise<void> {
    return this.remove((name) => name !== MANIFEST_NAME && !this.writers.has(name) && !this.isNamed(name));
  }

  private async remove(unwanted: (name: string) => boolean): Promise<void> {
    const { disk, dir } = this.options;
    // A checkpoint that is being created may have no folder yet.
    for (const name of [...this.writers.keys()].filter(unwanted)) {
      await this.writers.get(name)?.close();
      this.writers.delete(name);
    }
    const names = disk
      .list(dir)
      .filter(isArchiveName)
      .filter((name) => unwanted(name) && !this.isBeingWritten(name));
    for (const name of names) {
      if (isFolderName(name)) await this.checkpoints.remove(name);
      else await completed((done) => disk.remove(this.path(name), done));
    }
    if (names.length > 0) await completed((done) => disk.syncFolder(dir, done));
  }

  private async replaceManifest(records: readonly SnapshotRecord[]): Promise<void> {
    this.isManifestUncertain = true;
    await writeManifest(this.options.disk, this.options.dir, records);
    this.isManifestUncertain = false;
    const kept = new Set(records.map(({ snapshotId }) => snapshotId));
    const deleted = this.named.map(({ snapshotId }) => snapshotId).filter((id) => !kept.has(id));
    this.named = records;
    this.forgetSizes();
    if (deleted.length > 0) this.options.onDeleted?.(deleted);
  }

  /** RocksDB builds a checkpoint in a folder with a further suffix, and renames it. */
  private isBeingWritten(name: string): boolean {
    return [...this.writers.keys()].some((unfinished) => name.startsWith(unfinished));
  }

  private isNamed(name: string): boolean {
    return this.named.some(({ snapshotId, parts }) =>
      parts.some((part) => storedName(snapshotId, part) === name),
    );
  }

  private exclusively<Value>(act: () => Promise<Value>): Promise<Value> {
    const next = this.last.then(act, act);
    this.last = next.catch(() => undefined);
    return next;
  }

  private path(name: string): string {
    return `${this.options.dir}/${name}`;
  }
}

/** Adds the parts that a record lacks from other records of the same snapshot. A group is missing if none has its part. */
export function withParts(record: SnapshotRecord, others: readonly SnapshotRecord[]): SnapshotRecord {
  const all = [record, ...others].flatMap(({ parts }) => parts);
  const parts = all.filter((part) => all.find(({ group }) => group === part.group) === part);
  const lacking = new Set([record, ...others].flatMap(({ missing = [] }) => missing));
  for (const { group } of parts) lacking.delete(group);
  return {
    ...record,
    parts: parts.sort((left, right) => left.group - right.group),
    missing: lacking.size > 0 ? [...lacking].sort((left, right) => left - right) : undefined,
  };
}

function byAge(left: SnapshotRecord, right: SnapshotRecord): number {
  return left.createdMs - right.createdMs || (left.snapshotId < right.snapshotId ? -1 : 1);
}

function partCount(records: readonly SnapshotRecord[]): number {
  return records.reduce((sum, { parts }) => sum + parts.length, 0);
}
