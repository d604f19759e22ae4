import { join } from 'node:path';
import { SnapshotCorruption } from './errors';
import { nodeFolders, type FolderDisk } from './folder-disk';
import { SHARDS_FOLDER } from './shard-folders';

/** Subfolder of the data folder in which a restore builds the new node. */
export const BUILDING_FOLDER = 'restore.building';
const MARKER = 'restore.json';
/** Everything that makes up a node. The identity is moved first: without it, the remaining files identify no node. */
const SWITCHED = ['node.json', 'incarnation', 'rejoin.json', 'wal', 'groups', SHARDS_FOLDER] as const;

interface Marker {
  readonly format: 1;
  /**
   * `keeping`: the old node is being moved aside. `placing`: it is aside, and the restored node is moved into place.
   */
  readonly phase: 'keeping' | 'placing';
  readonly keptIn: string;
}

/**
 * Replaces the node in the data folder with a restored one, completely or not at all. The marker file decides. After a
 * crash before the marker is durable, the old node stays and the incomplete new one is removed. After a later crash,
 * the next restore or server start completes the switch. The old node is kept in `before-restore-<time>/`.
 */
export class RestoreSwitch {
  constructor(
    private readonly dataDir: string,
    private readonly disk: FolderDisk = nodeFolders,
  ) {}

  /**
   * Completes a switch that a crash interrupted and returns the folder of the old node. Without one, removes an
   * incomplete restored node. Must be called under the folder's lock, before anything in the folder is read.
   */
  async resume(): Promise<string | undefined> {
    const marker = await this.read();
    if (marker !== undefined) return this.run(marker);
    if (await this.disk.exists(join(this.dataDir, BUILDING_FOLDER))) {
      await this.disk.remove(this.dataDir, BUILDING_FOLDER);
    }
    return undefined;
  }

  /** Switches to the synced node in the building folder; returns the folder of the old node. */
  async begin(nowMs: number): Promise<string> {
    const time = new Date(nowMs).toISOString().replaceAll(/[:.]/g, '-');
    const marker: Marker = { format: 1, phase: 'keeping', keptIn: `before-restore-${time}` };
    await this.write(marker);
    return this.run(marker);
  }

  private async run(marker: Marker): Promise<string> {
    const { dataDir, disk } = this;
    const building = join(dataDir, BUILDING_FOLDER);
    const kept = join(dataDir, marker.keptIn);
    if (marker.phase === 'keeping') {
      await disk.makeFolder(dataDir, marker.keptIn);
      await this.moveAll(dataDir, kept);
      await this.write({ ...marker, phase: 'placing' });
    }
    if (await disk.exists(building)) {
      // Moves the identity last, when all files that belong to it are in place.
      await this.moveAll(building, dataDir, [...SWITCHED].reverse());
      await disk.remove(dataDir, BUILDING_FOLDER);
    }
    await disk.remove(dataDir, MARKER);
    return kept;
  }

  private async moveAll(from: string, to: string, names: readonly string[] = SWITCHED): Promise<void> {
    for (const name of names) {
      if (!(await this.disk.exists(join(from, name)))) continue;
      await this.disk.move({ folder: from, name }, { folder: to, name });
    }
  }

  private async read(): Promise<Marker | undefined> {
    const path = join(this.dataDir, MARKER);
    if (!(await this.disk.exists(path))) return undefined;
    const marker = parse(await this.disk.read(path));
    if (marker === undefined) throw new SnapshotCorruption(path, 'invalid restore marker');
    return marker;
  }

  private write(marker: Marker): Promise<void> {
    return this.disk.replace(this.dataDir, MARKER, `${JSON.stringify(marker)}\n`);
  }
}

/** Validates the marker strictly, because it names a folder that is moved. */
function parse(text: string): Marker | undefined {
  try {
    const { format, phase, keptIn } = JSON.parse(text) as Partial<Marker>;
    const isValid = format === 1 && (phase === 'keeping' || phase === 'placing') && isKeptName(keptIn);
    return isValid ? { format, phase, keptIn } : undefined;
  } catch {
    return undefined;
  }
}

const isKeptName = (name: string | undefined): name is string =>
  name !== undefined && /^before-restore-[0-9TZ-]+$/.test(name);
