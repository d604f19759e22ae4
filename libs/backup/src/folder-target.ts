import { randomUUID } from 'node:crypto';
import { access, mkdir, open, readFile, readdir, rename, rm } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { UNFINISHED } from './keys';
import type { BackupTarget } from './target';

/** A mounted folder. The folder itself is never created: if it is missing, the volume is not mounted. */
export class FolderTarget implements BackupTarget {
  constructor(private readonly folder: string) {}

  async put(key: string, bytes: Uint8Array): Promise<void> {
    const path = join(this.folder, key);
    const parent = dirname(path);
    await this.makeParents(dirname(key));
    // Two nodes may write the same object at the same time.
    const unfinished = `${path}.${randomUUID()}${UNFINISHED}`;
    const file = await open(unfinished, 'w', 0o600);
    try {
      await file.writeFile(bytes);
      await file.sync();
      await rename(unfinished, path);
    } catch (error) {
      await rm(unfinished, { force: true });
      throw error;
    } finally {
      await file.close();
    }
    await syncFolder(parent);
  }

  get(key: string): Promise<Uint8Array> {
    return readFile(join(this.folder, key));
  }

  async list(prefix: string): Promise<readonly string[]> {
    const inner = join(this.folder, prefix.slice(0, prefix.lastIndexOf('/') + 1));
    const entries = await readdir(inner, { recursive: true, withFileTypes: true }).catch(
      async (error: NodeJS.ErrnoException) => {
        if (error.code !== 'ENOENT') throw error;
        await access(this.folder);
        return [];
      },
    );
    return entries
      .filter((entry) => entry.isFile())
      .map((entry) => relative(this.folder, join(entry.parentPath, entry.name)))
      .filter((key) => key.startsWith(prefix));
  }

  remove(key: string): Promise<void> {
    return rm(join(this.folder, key), { force: true });
  }

  private async makeParents(key: string): Promise<void> {
    let parent = this.folder;
    for (const name of key.split('/')) {
      const made = await mkdir(join(parent, name)).then(
        () => true,
        (error: NodeJS.ErrnoException) => {
          if (error.code === 'EEXIST') return false;
          throw error;
        },
      );
      if (made) await syncFolder(parent);
      parent = join(parent, name);
    }
  }
}

async function syncFolder(path: string): Promise<void> {
  const folder = await open(path, 'r');
  try {
    await folder.sync();
  } finally {
    await folder.close();
  }
}
