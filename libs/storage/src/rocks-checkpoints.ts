import { statSync } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type {
  CheckpointDraft,
  CheckpointFile,
  Checkpoints,
  CopyProgress,
  OpenCheckpoint,
  ReserveRoom,
} from '#replication';
import { RocksCheckpointDraft } from './checkpoint-draft';
import { syncFolder } from './generation-pointer';
import { PackedStateStore } from './packed-state-store';
import { DEFAULT_STATE_MEMORY, type StateMemory } from './rocks-options';
import { RocksStateStore, toStateError } from './rocks-state-store';
import { releaseUnclosed } from './unclosed-databases';
import { copyUsed, replaceByLink, REPLACEMENT } from './values/file-copies';
import { covers, UsedSpans } from './values/used-spans';
import { isValueFile, ValueFiles } from './values/value-files';
import { ValueReader } from './values/value-reader';
import { fileId, namesIn, ValueWiper } from './values/value-wiper';

export interface RocksCheckpointsOptions {
  /** The `folder` of the node's `RocksStateStores`. A wipe needs it. */
  readonly statesFolder?: string;
  readonly memory?: StateMemory;
}

/** A file of a checkpoint that its state has too. */
interface AttachedFile {
  readonly name: string;
  readonly bytes: number;
  /** The path of an existing copy. */
  readonly copy: string | undefined;
}

/** A checkpoint is a folder like that of a state: a RocksDB database with value files. */
export class RocksCheckpoints implements Checkpoints {
  private readonly memory: StateMemory;
  private readonly wiper = new ValueWiper();

  constructor(private readonly options: RocksCheckpointsOptions = {}) {
    this.memory = options.memory ?? DEFAULT_STATE_MEMORY;
  }

  async open(folder: string): Promise<OpenCheckpoint> {
    const rocks = await RocksStateStore.open(folder, { memory: this.memory, create: false, readOnly: true });
    try {
      const state = new ValueReader(new PackedStateStore(rocks), new ValueFiles(folder));
      return { state, close: () => rocks.close() };
    } catch (error) {
      await rocks.close();
      throw toStateError(folder, error);
    }
  }

  edit(folder: string, scratch: string): Promise<CheckpointDraft> {
    return RocksCheckpointDraft.create(folder, scratch, this.memory);
  }

  async detach(folder: string, earlier: string | undefined, onProgress: CopyProgress): Promise<void> {
    const used = UsedSpans.readOrAll(folder);
    const temporary = join(folder, REPLACEMENT);
    let writtenBytes = 0;
    const files = attachedFiles(folder, earlier);
    // The earlier checkpoint may be deleted while the others are copied.
    for (const { name, copy } of files) if (copy !== undefined) replaceByLink(copy, folder, name);
    for (const { name } of files.filter(({ copy }) => copy === undefined)) {
      await copyUsed(join(folder, name), temporary, used.of(name), (bytes) =>
        onProgress((writtenBytes += bytes)),
      );
      await rename(temporary, join(folder, name));
    }
    await syncFolder(folder);
  }

  bytesToDetach(folder: string, earlier: string | undefined): number {
    return attachedFiles(folder, earlier).reduce((sum, { bytes, copy }) => sum + (copy ? 0 : bytes), 0);
  }

  wipe(folders: () => readonly string[], reserve?: ReserveRoom): Promise<void> {
    const { statesFolder } = this.options;
    if (statesFolder === undefined) throw new Error('a wipe needs the folder of the states');
    return this.wiper.wipe(() => [...folders(), ...numberedIn(statesFolder).flatMap(numberedIn)], reserve);
  }

  files(folder: string): readonly CheckpointFile[] {
    return namesIn(folder).flatMap((name) => {
      const stats = statSync(join(folder, name), { bigint: true, throwIfNoEntry: false });
      if (stats?.isFile() !== true) return [];
      const { size, nlink } = stats;
      return [
        { id: fileId(stats), bytes: Number(size), links: Number(nlink), isValueFile: isValueFile(name) },
      ];
    });
  }

  async remove(folder: string): Promise<void> {
    await rm(folder, { recursive: true, force: true });
    releaseUnclosed(folder);
  }
}

/** Returns the folders of the groups in that of the states, or of the generations in that of a group. */
function numberedIn(folder: string): readonly string[] {
  return namesIn(folder)
    .filter((name) => /^\d+$/.test(name))
    .map((name) => join(folder, name));
}

function attachedFiles(folder: string, earlier: string | undefined): readonly AttachedFile[] {
  const used = UsedSpans.readOrAll(folder);
  const usedEarlier = earlier === undefined ? undefined : UsedSpans.readOrAll(earlier);
  return namesIn(folder).flatMap((name): AttachedFile[] => {
    const own = statSync(join(folder, name));
    if (!own.isFile() || own.nlink === 1) return [];
    const path = join(earlier ?? folder, name);
    const other = statSync(path, { throwIfNoEntry: false });
    // A wipe may have overwritten the values that the earlier checkpoint doesn't use. Each generation reuses the names of tables.
    const hasSameContent = isValueFile(name)
      ? covers(usedEarlier?.of(name) ?? [], used.of(name))
      : other?.mtime.getTime() === own.mtime.getTime();
    const isCopy = other?.size === own.size && other.ino !== own.ino && hasSameContent;
    return [{ name, bytes: own.size, copy: isCopy ? path : undefined }];
  });
}
