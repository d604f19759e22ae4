// The binding keeps a database open if it can't flush it, and refuses to open that path again until it is destroyed.
import { link, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import type { RocksDatabase } from '@harperfast/rocksdb-js';
import { StateDiskFull } from '#replication';
import { syncFolder } from './generation-pointer';
import { readManifest } from './manifest-check';
import { isDataFile, isStateFile } from './rocks-options';

const unclosed = new Map<string, { readonly database: RocksDatabase; readonly error: Error }>();

export function noteUnclosed(folder: string, database: RocksDatabase, error: Error): void {
  unclosed.set(folder, { database, error });
}

export function isUnclosedByFullDisk(folder: string): boolean {
  return unclosed.get(resolve(folder))?.error instanceof StateDiskFull;
}

/** Releases the path, the memory and the disk space of a database that was moved or deleted from `folder`. */
export function releaseUnclosed(folder: string): void {
  const path = resolve(folder);
  unclosed.get(path)?.database.destroy();
  unclosed.delete(path);
}

/**
 * Creates a durable database in `to` with the flushed rows of an unclosed one. It takes almost no space, because table
 * and blob files never change, and so can be hard links.
 */
export async function linkUnclosed(from: string, to: string): Promise<void> {
  await mkdir(to);
  try {
    const manifest = readManifest(from);
    for (const name of await readdir(from)) {
      const [source, target] = [join(from, name), join(to, name)];
      const copy = async (): Promise<void> => writeFile(target, await readFile(source), { flush: true });
      if (isDataFile(name)) await link(source, target).catch(copy);
      else if (isStateFile(name)) await copy();
    }
    // RocksDB may have resumed its work in the background.
    if (!manifest.equals(readManifest(from))) throw new StateDiskFull(from);
    await syncFolder(to);
    await syncFolder(dirname(to));
  } catch (error) {
    await rm(to, { recursive: true, force: true });
    throw error;
  }
}
