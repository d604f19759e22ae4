import { mkdir, open, readFile, readdir, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { IDENTITY_FILES, syncFolder } from '#storage';

export interface PeerAddress {
  readonly host: string;
  readonly port: number;
}

interface Marker {
  readonly format: 1;
  /** `moving`: the corrupt data is being moved aside; `joining`: it was moved, and the node has not rejoined yet. */
  readonly phase: 'moving' | 'joining';
  readonly folder: string;
  readonly peers: readonly PeerAddress[];
}

export const quarantineName = (): string => `quarantine-${new Date().toISOString().replaceAll(/[:.]/g, '-')}`;

const MARKER = 'rejoin.json';
/** The identity is moved first, so that the remaining data can no longer vote. */
const MOVED = [...IDENTITY_FILES, 'wal', 'groups'];

/**
 * Completes a quarantine that a release up to data format 4 has begun. Those moved all data of a cluster member with
 * corrupt files to `DATA_DIR/quarantine-<time>/`, and let it rejoin as a new member.
 *
 * `DATA_DIR/rejoin.json` is synced before any data is moved. While it exists, the node only tries to rejoin its old
 * cluster and never helps to form one: a majority of nodes with corrupt data must not start an empty cluster.
 */
export class Quarantine {
  private marker: Marker | undefined;

  constructor(
    private readonly dataDir: string,
    private readonly moveFolder: (from: string, to: string) => Promise<void> = rename,
  ) {}

  /** Addresses of the cluster that this node must rejoin; `undefined` without quarantined data. */
  get peers(): readonly PeerAddress[] | undefined {
    return this.marker?.peers;
  }

  /**
   * Loads the marker and completes a planned or interrupted move. Returns the quarantine folder if data was moved.
   */
  async resume(): Promise<string | undefined> {
    this.marker = await this.read();
    if (this.marker?.phase === 'moving') {
      await this.move(this.marker);
      return join(this.dataDir, this.marker.folder);
    }
    if (this.marker !== undefined && (await exists(join(this.dataDir, IDENTITY_FILES[0])))) {
      await this.finish();
    }
    return undefined;
  }

  /** Removes the marker, once the new identity is on disk. */
  async finish(): Promise<void> {
    this.marker = undefined;
    await rm(join(this.dataDir, MARKER), { force: true });
    await syncFolder(this.dataDir);
  }

  private async move(marker: Marker): Promise<void> {
    const to = join(this.dataDir, marker.folder);
    await mkdir(to, { recursive: true });
    for (const name of MOVED) {
      const from = join(this.dataDir, name);
      if (!(await exists(from))) continue;
      await this.moveFolder(from, join(to, name)).catch(async (error: NodeJS.ErrnoException) => {
        // The mount point of a volume cannot be renamed, so its content is moved within the volume.
        if (error.code !== 'EBUSY') throw error;
        await moveContent(from, join(from, marker.folder));
      });
      await syncFolder(to);
      await syncFolder(this.dataDir);
    }
    await this.write({ ...marker, phase: 'joining' });
  }

  private async read(): Promise<Marker | undefined> {
    const path = join(this.dataDir, MARKER);
    if (!(await exists(path))) return undefined;
    const marker = JSON.parse(await readFile(path, 'utf8')) as Marker;
    if (!/^quarantine-[0-9TZ-]+$/.test(marker.folder))
      throw new Error(`${path} is corrupt. Remove it and start again`);
    return marker;
  }

  private async write(marker: Marker): Promise<void> {
    const path = join(this.dataDir, MARKER);
    const file = await open(`${path}.next`, 'w', 0o600);
    try {
      await file.writeFile(textOf(marker));
      await file.sync();
    } finally {
      await file.close();
    }
    await rename(`${path}.next`, path);
    await syncFolder(this.dataDir);
    this.marker = marker;
  }
}

async function moveContent(from: string, to: string): Promise<void> {
  await mkdir(to, { recursive: true });
  for (const name of await readdir(from)) {
    if (!name.startsWith('quarantine-') && name !== 'lost+found')
      await rename(join(from, name), join(to, name));
  }
  await syncFolder(to);
  await syncFolder(from);
}

function textOf(marker: Marker): string {
  return `${JSON.stringify(marker)}\n`;
}

async function exists(path: string): Promise<boolean> {
  return stat(path).then(
    () => true,
    (error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return false;
      throw error;
    },
  );
}
