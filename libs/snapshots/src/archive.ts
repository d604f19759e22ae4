import type { GroupId } from '#contracts';
import type { SnapshotArchive, SnapshotPart, SnapshotRecord } from '#replication';
import type { Digest } from '#state-machine';
import { POOL_COMPRESSION, type Compression } from './compression';
import { SnapshotCorruption } from './errors';
import { MANIFEST_NAME, readManifest, writeManifest } from './manifest';
import { PartFile } from './part-file';
import { partName, UNFINISHED } from './part-names';
import { readPart } from './read-part';
import { completed, type SnapshotDisk } from './snapshot-disk';

export interface OpenArchiveOptions {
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
  private readonly writers = new Map<string, PartFile>();
  /** The last change of file names. Changes run one after another. */
  private last: Promise<unknown> = Promise.resolve();
  /** Set while the manifest on the disk may differ from `named`, because writing it failed. */
  private isManifestUncertain = false;

  constructor(
    private readonly options: OpenArchiveOptions,
    private named: readonly SnapshotRecord[],
  ) {}

  records(): readonly SnapshotRecord[] {
    return this.named;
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
  ): Promise<boolean> {
    const { disk, dir } = this.options;
    const name = partName(snapshotId, part.group, part.revision);
    if (part.isOutvoted || !disk.list(dir).includes(name)) return false;
    try {
      return (await readPart({ disk, path: this.path(name), digest, onPiece })).part.digest === part.digest;
    } catch (error) {
      if (error instanceof SnapshotCorruption) return false;
      throw error;
    }
  }

  replace(snapshotId: string, part: SnapshotPart): Promise<void> {
    return this.exclusively(async () => {
      await this.giveNames(snapshotId, [part]);
      await this.changePart(snapshotId, part.group, () => part);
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

  bytes(): number {
    return this.named.flatMap(({ parts }) => parts).reduce((sum, { bytes }) => sum + bytes, 0);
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
    for (const { group, revision } of parts) {
      const name = partName(snapshotId, group, revision);
      await completed((done) => disk.rename(this.path(name + UNFINISHED), this.path(name), done));
      this.writers.delete(name + UNFINISHED);
    }
    await completed((done) => disk.syncFolder(dir, done));
  }

  /** Removes all files except those that the manifest names or that are being written. */
  private removeUnnamed(): Promise<void> {
    return this.remove((name) => name !== MANIFEST_NAME && !this.writers.has(name) && !this.isNamed(name));
  }

  private async remove(unwanted: (name: string) => boolean): Promise<void> {
    const { disk, dir } = this.options;
    const names = disk.list(dir).filter(unwanted);
    for (const name of names) {
      await this.writers.get(name)?.close();
      this.writers.delete(name);
      await completed((done) => disk.remove(this.path(name), done));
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
    if (deleted.length > 0) this.options.onDeleted?.(deleted);
  }

  private isNamed(name: string): boolean {
    return this.named.some(({ snapshotId, parts }) =>
      parts.some(({ group, revision }) => partName(snapshotId, group, revision) === name),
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
