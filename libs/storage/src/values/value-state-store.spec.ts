/** Goal: large values are written once and freed, and no move changes the result of a read. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { groupId } from '#contracts';
import { StateCorruption } from '#replication';
import {
  bytesIn,
  filesIn,
  keyOf,
  numbers,
  numbersIn,
  putAll,
  rowsOf,
  until,
  VALUE_BYTES,
  valueOf,
} from '../../testing/large-values';
import { DEFAULT_STATE_MEMORY } from '../rocks-options';
import { RocksStateStore } from '../rocks-state-store';
import { RocksStateStores } from '../rocks-state-stores';
import { RocksStateViews } from '../rocks-state-views';
import { ALL_ROWS } from './shared-copy';
import type { ValueStateStore } from './value-state-store';

jest.setTimeout(60_000);
const GROUP = groupId(1);
const ROCKS_BLOBS = /\/\d+\.blob$/;

let folder: string;
let stores: RocksStateStores;
let store: ValueStateStore;
const open = async () => (store = (await stores.open(GROUP)) as ValueStateStore);
beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'value-store-'));
  stores = new RocksStateStores({ folder });
  await open();
});
afterEach(async () => {
  await store.close();
  rmSync(folder, { recursive: true });
});

test('a large value is in one file, and is read after a restart and from a stopped node', async () => {
  await putAll(store, numbers(0, 200));
  await store.close();
  expect(bytesIn(folder, /\.blob$/)).toBe(200 * VALUE_BYTES);
  expect(filesIn(folder, ROCKS_BLOBS)).toEqual([]);
  const view = await new RocksStateViews(folder).open(GROUP);
  expect(numbersIn(view.state)).toEqual(numbers(0, 200));
  await view.close();
  expect(await stores.inspect(GROUP, numbersIn)).toEqual(numbers(0, 200));
  expect(numbersIn(await open())).toEqual(numbers(0, 200));
});

test('text is compressed, and a value as long as a reference stays a value', async () => {
  const text = Buffer.from(numbers(0, 50_000).join(' is followed by '));
  const short = valueOf(1, 40);
  store.write({
    puts: [
      [keyOf(0), text],
      [keyOf(1), short],
    ],
    deletes: [],
  });
  await until(() => store.tables.get(keyOf(0))!.length === short.length);
  expect(store.sharedBytes()).toBeLessThan(text.length / 3);
  expect(text.equals(store.get(keyOf(0))!)).toBe(true);
  expect(Buffer.from(store.get(keyOf(1))!)).toEqual(short);
});

test.each(['at once', 'in steps'])(
  'rows that are changed %s during their move keep the change',
  async (how) => {
    const append = store.files.append.bind(store.files);
    const change = { puts: rowsOf([1]), deletes: [keyOf(0)] };
    jest.spyOn(store.files, 'append').mockImplementationOnce(async (values) => {
      const references = await append(values);
      if (how === 'at once') store.write(change);
      else {
        const steps = store.writeInSteps(change, () => undefined);
        await until(() => steps.next().value === 'waiting');
        setTimeout(() => void until(() => steps.next().done === true), 100);
      }
      return references;
    });
    store.write({ puts: [...rowsOf([0, ...numbers(2, 50)]), [keyOf(1), valueOf(999)]], deletes: [] });
    await until(() => store.tables.get(keyOf(2))!.length < VALUE_BYTES && store.get(keyOf(0)) === undefined);
    expect(numbersIn(store)).toEqual(numbers(1, 50));
  },
);

test('deleted values are freed, once the reads that began before have ended', async () => {
  const all = numbers(0, 400);
  await putAll(store, all);
  await store.flush();
  const scan = store.scan(ALL_ROWS);
  const pin = store.pin(ALL_ROWS);
  const flush = jest.spyOn(store.tables, 'flush');
  store.write({ puts: [], deletes: all.filter((number) => number % 4 > 0).map(keyOf) });
  await until(() => flush.mock.calls.length > 0);
  await flush.mock.results[0]!.value;
  // A checkpoint waits for a removal that has begun.
  await store.checkpoint(join(folder, 'after-the-round'));
  expect(numbersIn(scan)).toEqual(all);
  expect(numbersIn([[keyOf(1), pin.get(keyOf(1))!]])).toEqual([1]);
  pin.close();
  await until(() => bytesIn(join(folder, '1'), /\.blob$/) <= 125 * VALUE_BYTES);
  expect(numbersIn(store)).toEqual(all.filter((number) => number % 4 === 0));
});

test.each<[string, (path: string) => void]>([
  [
    'a flipped bit',
    (path) =>
      writeFileSync(
        path,
        readFileSync(path).map((byte, at) => (at === 7 ? byte ^ 1 : byte)),
      ),
  ],
  ['a lost end', (path) => truncateSync(path, 30_000)],
  ['a lost file', (path) => rmSync(path)],
])('%s is reported as corruption by reads and by the verification', async (_, damage) => {
  await putAll(store, numbers(0, 50));
  stores.onCorruption = jest.fn();
  Array.from(stores.verify(100_000));
  expect(stores.onCorruption).not.toHaveBeenCalled();
  damage(filesIn(folder, /values-\w+\.blob$/)[0]!);
  Array.from(stores.verify(100_000));
  expect(stores.onCorruption).toHaveBeenCalledWith(GROUP, expect.any(StateCorruption));
  expect(() => numbersIn(store)).toThrow(StateCorruption);
});

test("a corrupt value doesn't keep the other files from being freed", async () => {
  await putAll(store, numbers(0, 50));
  truncateSync(filesIn(folder, /values-\w+\.blob$/)[0]!, 100);
  store.files.seal();
  await putAll(store, numbers(50, 300));
  store.write({ puts: [], deletes: numbers(1, 299).map(keyOf) });
  await until(() => store.sharedBytes() <= 51 * VALUE_BYTES);
  expect(numbersIn([[keyOf(299), store.get(keyOf(299))!]])).toEqual([299]);
});

describe('the blob files of an earlier release', () => {
  const all = numbers(0, 500);
  const isMigrated = () =>
    bytesIn(folder, ROCKS_BLOBS) === 0 && store.sharedBytes() <= 1.25 * all.length * VALUE_BYTES;

  beforeEach(async () => {
    await store.close();
    const rocks = await RocksStateStore.open(store.files.folder, {
      memory: DEFAULT_STATE_MEMORY,
      create: false,
    });
    rocks.write({ puts: rowsOf(all), deletes: [] });
    await rocks.close();
  });

  test('stay while the disk account has no room', async () => {
    const keptBytes = jest.fn(() => Infinity);
    const reserve = { bytes: 0, release: () => Promise.resolve() };
    stores = new RocksStateStores({
      folder,
      disk: { isLow: () => false, isAwaited: () => false, keptBytes, marginBytes: () => 0, reserve },
    });
    await open();
    await until(() => keptBytes.mock.calls.length >= 2);
    expect(store.sharedBytes()).toBe(0);
    keptBytes.mockReturnValue(0);
    await until(isMigrated);
    expect(numbersIn(store)).toEqual(all);
  });

  /** Opens the state in a process that is killed after the first call of a method. */
  function killAfter(owner: string, method: string, setup = ''): void {
    const program = `
      const { RocksStateStores } = require('#storage');
      new RocksStateStores({ folder: process.argv[1] }).open(1).then((store) => {
        const original = ${owner}.${method}.bind(${owner});
        ${owner}.${method} = async (...args) => {
          await original(...args);
          ${setup};
          process.kill(process.pid, 'SIGKILL');
        };
        setTimeout(() => {}, 40_000);
      });`;
    const cwd = resolve(__dirname, '../../../..');
    const { signal, stderr } = spawnSync(process.execPath, ['-e', program, folder], {
      cwd,
      encoding: 'utf8',
    });
    expect({ signal, stderr }).toEqual({ signal: 'SIGKILL', stderr: '' });
  }

  test.each([
    ['the first values are synced', 'store.files', 'append', ''],
    ['their references are in memory', 'store.mover', 'move', ''],
    ['their references are flushed', 'store.mover', 'move', 'await store.flush()'],
    ['all references are flushed', 'store.tables', 'flush', ''],
    ['the first compaction', 'store.rocks.database', 'compact', ''],
  ])('are migrated, with a kill after %s', async (_, owner, method, setup) => {
    killAfter(owner, method, setup);
    expect(numbersIn(await open())).toEqual(all);
    await until(isMigrated);
    expect(numbersIn(store)).toEqual(all);
  });

  test('a kill after the removal of an emptied file loses nothing', async () => {
    await open();
    await until(isMigrated);
    store.write({ puts: [], deletes: all.filter((number) => number % 2 > 0).map(keyOf) });
    await store.close();
    killAfter('store.files', 'remove');
    expect(numbersIn(await open())).toEqual(all.filter((number) => number % 2 === 0));
  });
});
