/** Goal: checkpoints share their files, keep their rows whatever the state does, and lose exactly the erased bytes. */
import { linkSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { groupId } from '#contracts';
import { type ReserveRoom, StateCorruption, type StateStore } from '#replication';
import {
  bytesIn,
  filesIn,
  foundIn,
  keyOf,
  numbers,
  numbersIn,
  putAll,
  rowsOf,
  VALUE_BYTES,
} from '../testing/large-values';
import { RocksCheckpoints } from './rocks-checkpoints';
import { RocksStateStores } from './rocks-state-stores';

jest.setTimeout(60_000);
const GROUP = groupId(1);
const ALL = numbers(0, 200);
const without = (...gone: number[]) => ALL.filter((number) => !gone.includes(number));

let root: string;
let stores: RocksStateStores;
let store: StateStore;
let checkpoints: RocksCheckpoints;
const inNode = (...parts: string[]) => join(root, 'node', ...parts);
const pathOf = (name: string) => inNode('snapshots', name);
const take = (name: string) => store.checkpoint!(pathOf(name));
const remove = (...some: number[]) => store.write({ puts: [], deletes: some.map(keyOf) });
const wipe = (reserve?: ReserveRoom) =>
  checkpoints.wipe(() => readdirSync(inNode('snapshots')).map(pathOf), reserve);

beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'checkpoints-'));
  stores = new RocksStateStores({ folder: inNode('groups') });
  checkpoints = new RocksCheckpoints({ statesFolder: inNode('groups') });
  store = await stores.open(GROUP);
  await putAll(store, ALL);
});
afterEach(async () => {
  await store.close();
  rmSync(root, { recursive: true });
});

async function read(folder: string): Promise<number[]> {
  const open = await checkpoints.open(folder);
  try {
    return numbersIn(open.state);
  } finally {
    await open.close();
  }
}

async function rewriteState(): Promise<void> {
  const next = await stores.begin(GROUP);
  next.store.write({ puts: [...next.rowsFrom!(store)], deletes: [] });
  await next.install();
  await store.close();
  await next.cleanUp();
  store = next.store;
}

async function rewrite(name: string, ...erased: number[]): Promise<string> {
  const draft = await checkpoints.edit(pathOf(name), pathOf('draft'));
  draft.store.write({ puts: [], deletes: erased.map(keyOf) });
  await draft.saveAs(
    pathOf(`${name}.1`),
    () => true,
    () => undefined,
  );
  await draft.close();
  await checkpoints.remove(pathOf(name));
  return pathOf(`${name}.1`);
}

async function detach(name: string, earlier?: string): Promise<number> {
  const expectedBytes = checkpoints.bytesToDetach(pathOf(name), earlier);
  let writtenBytes = 0;
  await checkpoints.detach(pathOf(name), earlier, (bytes) => (writtenBytes = bytes));
  expect(writtenBytes).toBe(expectedBytes);
  return writtenBytes;
}

test('a checkpoint shares the values, can be read twice at once, and outlives its state', async () => {
  store.write({ puts: rowsOf([200]), deletes: [] });
  await take('a');
  const files = checkpoints.files(pathOf('a'));
  expect(bytesIn(root, /\.blob$/)).toBeLessThan(202 * VALUE_BYTES);
  await putAll(store, numbers(201, 251));
  await store.close();
  await stores.destroy(GROUP);
  expect(await Promise.all([read(pathOf('a')), read(pathOf('a'))])).toEqual([
    numbers(0, 201),
    numbers(0, 201),
  ]);
  expect(checkpoints.files(pathOf('a'))).toEqual(files.map((file) => ({ ...file, links: 1 })));
});

test('an erasure removes its values from all folders, which still share the others', async () => {
  remove(3);
  await take('a');
  remove(5, 7, 199);
  await rewriteState();
  await take('b');
  await wipe();
  expect(foundIn(root, [3, 5, 7, 199])).toEqual([3, 5, 7, 199]);
  const rewritten = await rewrite('a', 7, 199);
  await wipe();
  expect(foundIn(root, [3, 5, 7, 199])).toEqual([5]);
  expect(await read(rewritten)).toEqual(without(3, 7, 199));
  expect(await read(pathOf('b'))).toEqual(without(3, 5, 7, 199));
  expect(numbersIn(store)).toEqual(without(3, 5, 7, 199));
  expect(bytesIn(root, /\.blob$/)).toBe(200 * VALUE_BYTES);
  await checkpoints.remove(rewritten);
  await wipe();
  expect(foundIn(root, [4, 5])).toEqual([4]);
});

test('a wipe reserves room for a copy of a file that has a link elsewhere, and leaves the file as it is', async () => {
  await take('a');
  mkdirSync(join(root, 'kept'));
  for (const name of readdirSync(pathOf('a'))) linkSync(join(pathOf('a'), name), join(root, 'kept', name));
  remove(7);
  await rewriteState();
  const rewritten = await rewrite('a', 7);
  await expect(wipe(() => Promise.reject(new Error('no room')))).rejects.toThrow('no room');
  expect(foundIn(inNode(), [6, 7])).toEqual([6, 7]);
  const room = { wrote: jest.fn(), release: jest.fn() };
  const reserve = jest.fn<ReturnType<ReserveRoom>, [number]>().mockResolvedValue(room);
  await wipe(reserve);
  expect([reserve.mock.calls, room.release.mock.calls]).toEqual([[room.wrote.mock.lastCall], [[]]]);
  expect(foundIn(inNode(), [6, 7])).toEqual([6]);
  expect(await read(join(root, 'kept'))).toEqual(ALL);
  expect([await read(rewritten), numbersIn(store)]).toEqual([without(7), without(7)]);
  expect(bytesIn(inNode(), /\.blob$/)).toBe(200 * VALUE_BYTES);
});

test('detached checkpoints copy each file once, also across an erasure, and survive a corrupt state', async () => {
  await take('a');
  expect(await detach('a')).toBeGreaterThan(200 * VALUE_BYTES);
  await take('same');
  expect(await detach('same', pathOf('a'))).toBe(0);
  await checkpoints.remove(pathOf('same'));
  remove(7);
  await rewriteState();
  const rewritten = await rewrite('a', 7);
  await wipe();
  await putAll(store, numbers(200, 250));
  await take('b');
  expect(await detach('b', rewritten)).toBeLessThan(52 * VALUE_BYTES);
  expect(foundIn(root, [6, 7])).toEqual([6]);
  await store.close();
  for (const path of filesIn(inNode('groups'))) writeFileSync(path, 'corrupt');
  expect(await read(pathOf('b'))).toEqual([...without(7), ...numbers(200, 250)]);
});

test('a checkpoint gets no copy from which a wipe has removed one of its values', async () => {
  await take('a');
  await detach('a');
  const rewritten = await rewrite('a', 7);
  await wipe();
  await take('b');
  await detach('b', rewritten);
  expect(await read(pathOf('b'))).toEqual(ALL);
});

test('a corrupt record of used values costs no value, and fails the next rewrite', async () => {
  await take('a');
  const rewritten = await rewrite('a');
  writeFileSync(join(rewritten, 'USED-VALUES'), 'corrupt');
  remove(7);
  await rewriteState();
  await wipe();
  expect(await read(rewritten)).toEqual(ALL);
  await expect(rewrite('a.1')).rejects.toThrow(StateCorruption);
});

test('a checkpoint can be rewritten although another program has created a folder in it', async () => {
  await take('a');
  mkdirSync(join(pathOf('a'), '@eaDir'));
  expect(await read(await rewrite('a', 7))).toEqual(without(7));
});

test.each([
  ['corrupt', (path: string) => writeFileSync(path, 'corrupt')],
  ['missing', (path: string) => rmSync(path)],
])('a checkpoint whose file of options is %s is read and copied, and stays as it is', async (_, change) => {
  await take('a');
  const paths = () => readdirSync(pathOf('a')).map((name) => join(pathOf('a'), name));
  const contents = () => paths().map((path) => [path, crc32(readFileSync(path))]);
  for (const path of paths()) if (path.includes('OPTIONS-')) change(path);
  const before = contents();
  expect(await read(pathOf('a'))).toEqual(ALL);
  const draft = await checkpoints.edit(pathOf('a'), pathOf('draft'));
  expect(numbersIn(draft.store)).toEqual(ALL);
  await draft.close();
  expect(contents()).toEqual(before);
});
