// Goal: whichever file of a state is damaged, it has the rows of a flush, or reports corruption and keeps its files.
// Method: a copy of the open folder has the same files as the folder of a killed process.
import { createHash } from 'node:crypto';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { RocksDatabase } from '@harperfast/rocksdb-js';
import type { GroupId } from '#contracts';
import { StateCorruption } from '#replication';
import type { StateReader, WriteSet } from '#state-machine';
import { lockFolder } from './folder-lock';
import { DEFAULT_STATE_MEMORY, openOptions } from './rocks-options';
import { RocksStateStores } from './rocks-state-stores';

const GROUP = 1 as GroupId;
const ROWS = 20;

let root: string;
beforeEach(() => (root = mkdtempSync(join(tmpdir(), 'corruption-'))));
afterEach(() => rmSync(root, { recursive: true }));

/** Large values are stored in blob files. */
const valueOf = (key: Uint8Array): Uint8Array =>
  Uint8Array.from(
    createHash('shake128', { outputLength: key[1]! % 2 ? 3_000 : 300 })
      .update(key)
      .digest(),
  );

function batch(number: number): WriteSet {
  const keys = Array.from({ length: ROWS }, (_, at) => Uint8Array.of(0x80 + number, at));
  return { puts: keys.map((key) => [key, valueOf(key)]), deletes: [] };
}

/** Returns the number of batches, which must be the first ones, and complete. */
function batchesIn(state: StateReader): number {
  const rows = Array.from(state.scan({ gte: Uint8Array.of(0), lt: Uint8Array.of(0xff) }));
  const count = Math.ceil(rows.length / ROWS);
  const hex = (all: WriteSet['puts']) => all.map((row) => Buffer.concat(row).toString('hex'));
  expect(hex(rows)).toEqual(hex(Array.from({ length: count }, (_, number) => batch(number).puts).flat()));
  return count;
}

async function killedFolder(): Promise<string> {
  const store = await new RocksStateStores({ folder: join(root, 'open') }).open(GROUP);
  for (const number of [0, 1, 2]) {
    store.write(batch(number));
    if (number < 2) await store.flush();
  }
  await new Promise((resolve) => setImmediate(resolve));
  cpSync(join(root, 'open'), join(root, 'killed'), { recursive: true });
  await store.close();
  return join(root, 'killed');
}

const DAMAGES: Readonly<Record<string, (bytes: Buffer, at: number) => Buffer | undefined>> = {
  flipped: (bytes, at) => bytes.fill((bytes[at] ?? 0) ^ 0x40, at, Math.min(at + 1, bytes.length)),
  truncated: (bytes, at) => bytes.subarray(0, at),
  zeroed: (bytes, at) => bytes.fill(0, at),
  deleted: () => undefined,
};

it.each(Object.keys(DAMAGES))('a %s file leaves the rows of a flush, or is reported', async (damage) => {
  const killed = await killedFolder();
  const files = ['CURRENT', ...readdirSync(join(killed, '1', '1')).map((name) => join('1', name))];
  const outcomes = new Set<number | string>();
  for (const file of files) {
    for (const share of damage === 'deleted' ? [0] : [0, 0.5, 0.99]) {
      const folder = mkdtempSync(join(root, 'damaged-'));
      cpSync(killed, folder, { recursive: true });
      const path = join(folder, '1', file);
      const bytes = readFileSync(path);
      const damaged = DAMAGES[damage]!(bytes, Math.floor(bytes.length * share));
      if (damaged === undefined) rmSync(path);
      else writeFileSync(path, damaged);
      const listed = () => readdirSync(folder, { recursive: true });
      const before = listed();
      const stores = new RocksStateStores({ folder });
      const outcome = await stores
        .inspect(GROUP, batchesIn)
        .catch((error: Error) =>
          error instanceof StateCorruption ? 'corrupt' : `${file}: ${error.message}`,
        );
      outcomes.add(outcome);
      expect(listed()).toEqual(before);
      if (typeof outcome !== 'number' || outcome === 0) continue;
      const store = await stores.open(GROUP);
      expect(batchesIn(store)).toBe(outcome);
      await store.close();
    }
  }
  expect(['corrupt', 0, 1, 2]).toEqual(expect.arrayContaining([...outcomes]));
  expect([...outcomes]).toEqual(expect.arrayContaining(['corrupt', 2]));
});

it('verifies rows that are not read, and reports their group', async () => {
  const folder = await killedFolder();
  const blob = readdirSync(join(folder, '1', '1')).findLast((name) => name.endsWith('.blob'))!;
  const path = join(folder, '1', '1', blob);
  writeFileSync(path, DAMAGES['flipped']!(readFileSync(path), 20_000)!);
  const stores = new RocksStateStores({ folder });
  const found: GroupId[] = [];
  stores.onCorruption = (group) => found.push(group);
  const store = await stores.open(GROUP);
  expect([...stores.verify(10_000)].length).toBeGreaterThan(2);
  await store.close();
  expect(found).toEqual([GROUP]);
});

describe("a state with rows in RocksDB's own log, as earlier releases left it", () => {
  async function earlierFolder(): Promise<string> {
    const folder = await killedFolder();
    const options = { ...openOptions(DEFAULT_STATE_MEMORY), disableWAL: false };
    const database = RocksDatabase.open(join(folder, '1', '1'), options);
    for (const number of [2, 3]) {
      for (const [key, value] of batch(number).puts) database.putSync(key, value);
      if (number === 2) await database.flush();
    }
    cpSync(folder, join(root, 'earlier'), { recursive: true });
    database.close();
    return join(root, 'earlier');
  }

  it('opens whole', async () => {
    const stores = new RocksStateStores({ folder: await earlierFolder() });
    expect(await stores.inspect(GROUP, batchesIn)).toBe(4);
    await (await stores.open(GROUP)).close();
    expect(await stores.inspect(GROUP, batchesIn)).toBe(4);
  });

  it('is refused if the last record of its manifest is incomplete', async () => {
    const folder = await earlierFolder();
    const state = join(folder, '1', '1');
    const manifest = join(state, readFileSync(join(state, 'CURRENT'), 'utf8').trim());
    writeFileSync(manifest, readFileSync(manifest).subarray(0, -20));
    await expect(new RocksStateStores({ folder }).open(GROUP)).rejects.toThrow(StateCorruption);
  });
});

it('locks a folder whose lock has a corrupt file', async () => {
  await (await lockFolder(root)).release();
  for (const name of readdirSync(join(root, 'lock'))) writeFileSync(join(root, 'lock', name), 'corrupt');
  await expect(lockFolder(root).then((lock) => lock.release())).resolves.toBeUndefined();
});

it('reports the cause of a failure that is not a lock of another process', async () => {
  await (await lockFolder(root)).release();
  rmSync(join(root, 'lock', 'LOCK'));
  mkdirSync(join(root, 'lock', 'LOCK'));
  await expect(lockFolder(root)).rejects.toThrow('Is a directory');
});
