/**
 * Goal: reading the states of a stopped node changes no byte, name or modification time in its folder. Method: states
 * with table files and with rows that are only in RocksDB's own log, as after a kill.
 */
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import os, { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { GroupId } from '#contracts';
import { StateCorruption } from '#replication';
import { isKnownInUse, lockFolder, lockUntouched } from './folder-lock';
import { RocksStateStores } from './rocks-state-stores';
import { RocksStateViews } from './rocks-state-views';

const GROUP = 7 as GroupId;
const ROWS = 6_000;
const bytes = (text: string): Uint8Array => Uint8Array.from(Buffer.from(text));
const ALL = { gte: bytes('a'), lt: bytes('z') };

let root: string;
let dataDir: string;
let groups: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'state-views-'));
  dataDir = join(root, 'data');
  groups = join(dataDir, 'groups');
  mkdirSync(dataDir);
  // Other test files create views at the same time.
  jest.spyOn(os, 'tmpdir').mockReturnValue(root);
});
afterEach(() => {
  jest.restoreAllMocks();
  rmSync(root, { recursive: true });
});

/** Returns the names, modification times and contents of everything under a folder. */
function snapshotOf(folder: string): readonly string[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .sort()
    .map((name) => {
      const path = join(folder, name);
      const { mtimeMs, size } = statSync(path);
      const isFile = statSync(path).isFile();
      return `${name} ${mtimeMs} ${size} ${isFile ? readFileSync(path).toString('base64') : ''}`;
    });
}

const temporary = (): readonly string[] =>
  readdirSync(tmpdir()).filter((name) => name.startsWith('agentstate-view-'));

/** Creates the folder of a killed process: most rows are in table files, the last ones only in RocksDB's log. */
async function createKilledFolder(): Promise<void> {
  const alive = join(root, 'alive');
  const stores = new RocksStateStores({ folder: alive });
  const write = (store: Awaited<ReturnType<typeof stores.open>>, from: number, to: number): void => {
    for (let row = from; row < to; row++) {
      store.write({ puts: [[bytes(`k${row}`), Buffer.alloc(1_000, String(row))]], deletes: [] });
    }
  };
  const first = await stores.open(GROUP);
  write(first, 0, ROWS - 10);
  await first.close();
  // The next open moves the content of the log into table files.
  const second = await stores.open(GROUP);
  write(second, ROWS - 10, ROWS);
  await second.flush();
  cpSync(alive, groups, { recursive: true });
  await second.close();
  const files = readdirSync(join(groups, String(GROUP), '1'));
  expect(files.filter((name) => name.endsWith('.sst')).length).toBeGreaterThan(0);
}

it('reads all rows and changes nothing', async () => {
  await createKilledFolder();
  const [before, others] = [snapshotOf(dataDir), temporary()];
  const views = new RocksStateViews(groups);
  expect(await views.groups()).toEqual([GROUP]);
  const view = await views.open(GROUP);
  expect([...view.state.scan(ALL)]).toHaveLength(ROWS);
  expect(view.state.get(bytes(`k${ROWS - 1}`))).toEqual(Buffer.alloc(1_000, String(ROWS - 1)));
  expect(snapshotOf(dataDir)).toEqual(before);
  await view.close();
  expect(snapshotOf(dataDir)).toEqual(before);
  expect(temporary()).toEqual(others);
  // Opening the folder normally gives the same rows.
  const store = await new RocksStateStores({ folder: groups }).open(GROUP);
  expect([...store.scan(ALL)]).toHaveLength(ROWS);
  await store.close();
});

it('a group without a generation has an empty state and stays unchanged', async () => {
  mkdirSync(join(groups, String(GROUP)), { recursive: true });
  const before = snapshotOf(dataDir);
  const view = await new RocksStateViews(groups).open(GROUP);
  expect([...view.state.scan(ALL)]).toEqual([]);
  await view.close();
  expect(snapshotOf(dataDir)).toEqual(before);
});

it('reports corruption with the original folder', async () => {
  await createKilledFolder();
  const folder = join(groups, String(GROUP), '1');
  for (const name of readdirSync(folder)) if (name.endsWith('.sst')) rmSync(join(folder, name));
  const [before, others] = [snapshotOf(dataDir), temporary()];
  const opened = new RocksStateViews(groups).open(GROUP);
  await expect(opened).rejects.toThrow(StateCorruption);
  await expect(opened).rejects.toThrow(folder);
  expect([snapshotOf(dataDir), temporary()]).toEqual([before, others]);
});

it('reports the flipped bit in a manifest that makes RocksDB loop', async () => {
  await createKilledFolder();
  const folder = join(groups, String(GROUP), '1');
  const file = join(folder, readFileSync(join(folder, 'CURRENT'), 'utf8').trim());
  const manifest = readFileSync(file);
  const secondType = 7 + manifest.readUInt16LE(4) + 6;
  manifest[secondType] = manifest.readUInt8(secondType) ^ 4;
  writeFileSync(file, manifest);
  await expect(new RocksStateViews(groups).open(GROUP)).rejects.toThrow('invalid record type');
});

describe('a lock that changes nothing', () => {
  /** e2e/restore/dump.e2e.ts tests this between processes: kernel locks do not conflict within one process. */
  it('is visible to the kernel', async () => {
    await (await lockFolder(dataDir)).release();
    const before = snapshotOf(dataDir);
    const lock = await lockUntouched(dataDir);
    expect(await isKnownInUse(dataDir)).toBe(true);
    await lock.release();
    expect(await isKnownInUse(dataDir)).toBe(false);
    expect(snapshotOf(dataDir)).toEqual(before);
  });

  it('of a folder that was never locked creates no lock file', async () => {
    writeFileSync(join(dataDir, 'file'), 'x');
    const before = snapshotOf(dataDir);
    await (await lockUntouched(dataDir)).release();
    expect(snapshotOf(dataDir)).toEqual(before);
  });
});
