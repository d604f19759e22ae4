import { access } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { GroupId } from '#contracts';
import type { StateReader } from '#state-machine';
import { readPointer } from './generation-pointer';
import { PackedStateStore } from './packed-state-store';
import { DEFAULT_STATE_MEMORY } from './rocks-options';
import { RocksStateStore } from './rocks-state-store';
import { groupsIn } from './rocks-state-stores';
import { emptyClone, readOnlyClone } from './read-only-clone';
import { ValueFiles } from './values/value-files';
import { ValueReader } from './values/value-reader';

/** Read-only access to a state. */
export interface StateView {
  readonly state: StateReader;
  /** Must be called in the end. Open scans then throw on their next call. */
  close(): Promise<void>;
}

/**
 * Opens the states of a stopped node for reading and changes no byte of its folder. Rows that an earlier release left in
 * RocksDB's own log are written to a temporary folder.
 */
export class RocksStateViews {
  private readonly folder: string;

  /** Takes the same `folder` as `RocksStateStores`; it must exist. */
  constructor(folder: string) {
    this.folder = resolve(folder);
  }

  groups(): Promise<readonly GroupId[]> {
    return groupsIn(this.folder);
  }

  /** Rejects with `StateCorruption`. A group without a generation has an empty state. */
  async open(group: GroupId): Promise<StateView> {
    const groupFolder = join(this.folder, String(group));
    await access(groupFolder);
    const generation = await readPointer(groupFolder);
    const location = generation === undefined ? groupFolder : join(groupFolder, String(generation));
    const clone = generation === undefined ? await emptyClone() : await readOnlyClone(location);
    try {
      const state = await RocksStateStore.open(clone.location, {
        memory: DEFAULT_STATE_MEMORY,
        create: generation === undefined,
        reportedLocation: location,
      });
      const close = async (): Promise<void> => {
        await state.close();
        await clone.remove();
      };
      return { state: new ValueReader(new PackedStateStore(state), new ValueFiles(location)), close };
    } catch (error) {
      await clone.remove();
      throw error;
    }
  }
}
