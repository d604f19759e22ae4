import { access, mkdir, open, readFile, readdir, rename, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isBackupFolder, unfinishedKey } from './keys';
import type { BackupTarget, ObjectInfo } from './target';

/** A mounted folder. The folder itself is never created: if it is missing, the volume is not mounted. */
export class FolderTarget implements BackupTarget {
  constructor(private readonly folder: string) {}

  async put(key: string, bytes: Uint8Array): Promise<void> {
    const path = join(this.folder, key);
    const parent = dirname(path);
    await this.makeParents(dirname(key));
    // Two nodes may write the same object at the same time.
    const unfinished = unfinishedKey(path);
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
    const keys = await this.keysIn(prefix.slice(0, prefix.lastIndexOf('/') + 1), prefix);
    // Without this check, a volume that is not mounted would look empty.
    if (keys.length === 0) await access(this.folder);
    return keys;
  }

  async describe(prefix: string, after = ''): Promise<readonly ObjectInfo[]> {
    const objects: ObjectInfo[] = [];
    for (const key of await this.list(prefix)) {
      const file = key > after ? await stat(join(this.folder, key)).catch(unlessMissing) : undefined;
      if (file !== undefined) objects.push({ key, bytes: file.size, version: String(file.mtimeMs) });
    }
    return objects;
  }

  remove(key: string): Promise<void> {
    return rm(join(this.folder, key), { force: true });
  }

  /** `inner` is empty, or ends with a slash. */
  private async keysIn(inner: string, prefix: string): Promise<readonly string[]> {
    const entries = await readdir(join(this.folder, inner), { withFileTypes: true }).catch(unlessMissing);
    const found: (readonly string[] | string)[] = [];
    for (const entry of entries ?? []) {
      const key = inner + entry.name;
      if (!key.startsWith(prefix)) continue;
      if (entry.isFile()) found.push(key);
      else if (entry.isDirectory() && isBackupFolder(key)) found.push(await this.keysIn(`${key}/`, prefix));
    }
    return found.flat();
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

function unlessMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code !== 'ENOENT') throw error;
  return undefined;
}

async function syncFolder(path: string): Promise<void> {
  const folder = await open(path, 'r');
  try {
    await folder.sync();
  } finally {
    await folder.close();
  }
}
