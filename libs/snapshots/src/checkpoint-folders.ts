import type { GroupId } from '#contracts';
import type {
  CheckpointFile,
  CheckpointParts,
  Checkpoints,
  NewCheckpoint,
  OpenCheckpoint,
  PartDraft,
  ReserveRoom,
  SnapshotPart,
  SnapshotRecord,
  StateStore,
} from '#replication';
import type { Digest } from '#state-machine';
import { checkpointPieces, type PartContent } from './checkpoint-pieces';
import { nodeFolders } from './folder-disk';
import { checkpointName, DRAFT, isFolderName, storedName, UNFINISHED } from './part-names';
import type { SnapshotDisk } from './snapshot-disk';

export interface CheckpointSettings {
  /** Without it, an archive can only list and delete its checkpoints. */
  readonly checkpoints?: Checkpoints | undefined;
  /** The size from which a state becomes a checkpoint. */
  readonly leastStateBytes?: number | undefined;
}

export interface CheckpointFoldersOptions extends CheckpointSettings {
  readonly dir: string;
  readonly disk: SnapshotDisk;
  readonly records: () => readonly SnapshotRecord[];
  /** Runs `act` while the archive renames and removes nothing. */
  readonly exclusively: (act: () => Promise<void>) => Promise<void>;
  /** Reports an unfinished folder. The archive keeps it until it is published or discarded, and then awaits `work`. */
  readonly onBegun: (name: string, work: Promise<unknown>) => void;
}

/** Writing the rows of a smaller state takes no longer than a checkpoint, and needs less space. */
const LEAST_STATE_BYTES = 4 * 1024 * 1024;

const sizeOf = (files: readonly CheckpointFile[]): number => files.reduce((sum, { bytes }) => sum + bytes, 0);

/** The folders of the checkpoints in an archive. */
export class CheckpointFolders implements CheckpointParts {
  readonly leastStateBytes: number;
  /** The name of the folder that each reader has open. */
  private readonly readers = new Map<AsyncGenerator<unknown, void>, string>();
  private readonly listings = new Map<string, readonly CheckpointFile[]>();

  constructor(private readonly options: CheckpointFoldersOptions) {
    this.leastStateBytes = options.checkpoints ? (options.leastStateBytes ?? LEAST_STATE_BYTES) : Infinity;
  }

  async create(snapshotId: string, group: GroupId, store: StateStore): Promise<NewCheckpoint> {
    if (store.checkpoint === undefined) throw new Error('the state store has no checkpoints');
    const name = checkpointName(snapshotId, group, 0) + UNFINISHED;
    const folder = this.path(name);
    await this.begin(name, store.checkpoint(folder));
    return {
      bytes: sizeOf(this.port.files(folder)),
      bytesToDetach: (clusterId) => this.port.bytesToDetach(folder, this.newestDetached(clusterId, group)),
      detach: (clusterId, onProgress) =>
        this.options.exclusively(() =>
          this.port.detach(folder, this.newestDetached(clusterId, group), onProgress),
        ),
    };
  }

  open(snapshotId: string, part: SnapshotPart): Promise<OpenCheckpoint> {
    return this.port.open(this.path(storedName(snapshotId, part)));
  }

  async edit(snapshotId: string, part: SnapshotPart): Promise<PartDraft> {
    const name = storedName(snapshotId, part);
    const draft = await this.begin(name + DRAFT, this.port.edit(this.path(name), this.path(name + DRAFT)));
    const checkpoint = { ...part.checkpoint, generation: (part.checkpoint?.generation ?? 0) + 1 };
    const next = checkpointName(snapshotId, part.group, checkpoint.generation) + UNFINISHED;
    return {
      store: draft.store,
      save: async (keeps, onProgress) => {
        await this.begin(next, draft.saveAs(this.path(next), keeps, onProgress));
        return { checkpoint, bytes: sizeOf(this.port.files(this.path(next))) };
      },
      close: () => draft.close(),
    };
  }

  tableBytes(snapshotId: string, part: SnapshotPart): number {
    return sizeOf(this.filesOf(storedName(snapshotId, part)).filter(({ isValueFile }) => !isValueFile));
  }

  async wipe(reserve: ReserveRoom): Promise<void> {
    const { checkpoints, disk, dir, exclusively } = this.options;
    const folders = (): readonly string[] =>
      disk
        .list(dir)
        .filter(isFolderName)
        .map((name) => this.path(name));
    if (checkpoints !== undefined) await exclusively(() => checkpoints.wipe(folders, reserve));
  }

  /** Resolves with `undefined` if {@link remove} has ended the read. Rejects with `SnapshotCorruption`. */
  async read(
    snapshotId: string,
    part: SnapshotPart,
    digest: Digest,
    onPiece: (bytes: Uint8Array) => Promise<void>,
  ): Promise<PartContent | undefined> {
    const { disk, dir } = this.options;
    const pieces = checkpointPieces({ disk, dir, checkpoints: this.port, digest, snapshotId, part });
    this.readers.set(pieces, storedName(snapshotId, part));
    try {
      for await (const { bytes, isLast, content } of pieces) {
        await onPiece(bytes);
        if (isLast) return content;
      }
      return undefined;
    } finally {
      this.readers.delete(pieces);
    }
  }

  /** Ends the folder's reads first, because open files keep their bytes on the disk. */
  async remove(name: string): Promise<void> {
    const { checkpoints, dir } = this.options;
    for (const [reader, folder] of this.readers) if (folder === name) await reader.return();
    await (checkpoints?.remove(this.path(name)) ?? nodeFolders.remove(dir, name));
    this.forgetSizes();
  }

  /** Returns the size of the files that have no link outside of these folders. */
  ownBytes(names: readonly string[]): number {
    const counts = new Map<string, number>();
    let ownBytes = 0;
    for (const { id, links, bytes } of names.flatMap((name) => this.filesOf(name))) {
      counts.set(id, (counts.get(id) ?? 0) + 1);
      if (counts.get(id) === links) ownBytes += bytes;
    }
    return ownBytes;
  }

  forgetSizes(): void {
    this.listings.clear();
  }

  private filesOf(name: string): readonly CheckpointFile[] {
    try {
      const files = this.listings.get(name) ?? this.port.files(this.path(name));
      this.listings.set(name, files);
      return files;
    } catch {
      // The verification reports an unreadable folder. Until then, it must not stop the retention or the metrics.
      return [];
    }
  }

  /** Returns none if the newest one is corrupt, because the older ones may share the corrupt file. */
  private newestDetached(clusterId: string, group: GroupId): string | undefined {
    for (const record of this.options.records().toReversed()) {
      const part = record.parts.find((part) => part.group === group);
      if (record.clusterId === clusterId && part?.checkpoint?.isDetached)
        return part.isCorrupt ? undefined : this.path(storedName(record.snapshotId, part));
    }
    return undefined;
  }

  private begin<Result>(name: string, work: Promise<Result>): Promise<Result> {
    this.options.onBegun(name, work);
    return work;
  }

  private get port(): Checkpoints {
    if (this.options.checkpoints === undefined) throw new Error('the archive was opened without checkpoints');
    return this.options.checkpoints;
  }

  private path(name: string): string {
    return `${this.options.dir}/${name}`;
  }
}
