import { copyFile, mkdir, readdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { type CheckpointDraft, type CopyProgress, rowPieces, type StateStore } from '#replication';
import type { WriteSet } from '#state-machine';
import { syncFolder } from './generation-pointer';
import { PackedStateStore } from './packed-state-store';
import { isDataFile, isStateFile, type StateMemory } from './rocks-options';
import { RocksStateStore, toStateError } from './rocks-state-store';
import { releaseUnclosed } from './unclosed-databases';
import { linkFiles } from './values/file-copies';
import { ALL_ROWS, SharedCopy } from './values/shared-copy';
import { UsedSpans } from './values/used-spans';
import { ValueFiles } from './values/value-files';
import { ValueReader } from './values/value-reader';

/** A writable clone of a checkpoint. Its value files never change. */
export class RocksCheckpointDraft extends ValueReader implements CheckpointDraft, StateStore {
  readonly store: StateStore = this;

  private constructor(
    override readonly tables: StateStore,
    folder: string,
    private readonly memory: StateMemory,
  ) {
    super(tables, new ValueFiles(folder));
  }

  /** Rejects with `StateCorruption`, also if a wipe could not tell which values the checkpoint uses. */
  static async create(
    checkpoint: string,
    folder: string,
    memory: StateMemory,
  ): Promise<RocksCheckpointDraft> {
    UsedSpans.read(checkpoint);
    await mkdir(folder, { recursive: true });
    try {
      const names = (await readdir(checkpoint)).filter(isStateFile);
      await linkFiles(checkpoint, folder, names.filter(isDataFile));
      for (const name of names)
        if (!isDataFile(name)) await copyFile(join(checkpoint, name), join(folder, name));
    } catch (error) {
      throw toStateError(checkpoint, error);
    }
    const rocks = await RocksStateStore.open(folder, { memory, create: false, reportedLocation: checkpoint });
    return new RocksCheckpointDraft(new PackedStateStore(rocks), folder, memory);
  }

  async saveAs(folder: string, keeps: (key: Uint8Array) => boolean, onProgress: CopyProgress): Promise<void> {
    await mkdir(folder);
    const target = new PackedStateStore(
      await RocksStateStore.open(folder, { memory: this.memory, create: true }),
    );
    try {
      const copy = SharedCopy.begin(this, target, new ValueFiles(folder));
      for (const piece of rowPieces((copy ? this.tables : this).scan(ALL_ROWS))) {
        const puts = piece.filter(([key]) => keeps(key));
        for (const [key, stored] of puts) copy?.add(key, stored);
        target.write({ puts, deletes: [] });
        onProgress(target.bytes());
        await nextTurn();
      }
      await target.flush();
      await copy?.finish();
    } finally {
      await target.close();
    }
    await syncFolder(dirname(folder));
  }

  write(writes: WriteSet): void {
    this.tables.write(writes);
  }

  flush(): Promise<void> {
    return this.tables.flush();
  }

  bytes(): number {
    return this.tables.bytes() + this.files.bytes;
  }

  get openReads(): number {
    return this.tables.openReads;
  }

  async close(): Promise<void> {
    await this.tables.close();
    await rm(this.files.folder, { recursive: true, force: true });
    releaseUnclosed(this.files.folder);
  }
}
