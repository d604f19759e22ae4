import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { RocksDatabase } from '@harperfast/rocksdb-js';
import { emptyClone, type ReadOnlyClone, readOnlyClone } from './read-only-clone';
import { openOptions, type StateMemory } from './rocks-options';

export interface OpenDatabase {
  readonly database: RocksDatabase;
  /** Set if the database was opened in a clone of its folder. The caller removes it after closing the database. */
  readonly clone?: ReadOnlyClone;
}

const isOptionsFile = (name: string): boolean => /^OPTIONS-\d+$/.test(name);

/**
 * The binding refuses a database whose file of options is corrupt or missing, although it gets all options from the
 * caller. Such a database gets a new file; for a reader, only in a clone of its folder.
 */
export async function openDatabase(
  folder: string,
  memory: StateMemory,
  readOnly: boolean,
): Promise<OpenDatabase> {
  const open = (location: string): RocksDatabase =>
    RocksDatabase.open(location, { readOnly, ...openOptions(memory) });
  try {
    return { database: open(folder) };
  } catch (error) {
    if (!String(error).includes('Failed to load persisted column family options')) throw error;
  }
  const clone = readOnly ? await readOnlyClone(folder) : undefined;
  const location = clone?.location ?? folder;
  try {
    await replaceOptions(location, await newOptions(memory));
    return { database: open(location), ...(clone && { clone }) };
  } catch (error) {
    await clone?.remove();
    throw error;
  }
}

/** Returns the file of options that RocksDB writes for an empty database. */
async function newOptions(memory: StateMemory): Promise<Buffer> {
  const empty = await emptyClone();
  try {
    RocksDatabase.open(empty.location, openOptions(memory)).close();
    const newest = (await readdir(empty.location)).filter(isOptionsFile).sort().at(-1) ?? '';
    return await readFile(join(empty.location, newest));
  } finally {
    await empty.remove();
  }
}

/** Never writes into an old file, to which checkpoints may have links. */
async function replaceOptions(folder: string, content: Buffer): Promise<void> {
  for (const name of (await readdir(folder)).filter(isOptionsFile)) await rm(join(folder, name));
  await writeFile(join(folder, 'OPTIONS-000001'), content);
}
