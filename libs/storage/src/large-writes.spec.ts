/** Goal: a write in steps is atomic for every kind of read. Method: read a real database between all steps. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { groupId } from '#contracts';
import type { StateStore } from '#replication';
import { RocksStateStores } from './rocks-state-stores';

const ROWS = 5_000;
const keyOf = (at: number): Uint8Array => Uint8Array.of(1, at >> 8, at & 0xff);
const ALL = { gte: Uint8Array.of(1), lt: Uint8Array.of(2) };
/** Deletes the first row, replaces the second, and adds the others. */
const LARGE = {
  puts: Array.from({ length: ROWS }, (_, at) => [keyOf(at + 1), Uint8Array.of(2)] as const),
  deletes: [keyOf(0)],
};

let folder: string;
let store: StateStore;
const open = () => new RocksStateStores({ folder }).open(groupId(1));

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'large-writes-'));
  store = await open();
  store.write({ puts: [0, 1].map((at) => [keyOf(at), Uint8Array.of(1)] as const), deletes: [] });
});
afterEach(async () => {
  await store.close();
  rmSync(folder, { recursive: true });
});

function begin() {
  let wake = (): void => undefined;
  const woken = new Promise<void>((resolve) => (wake = resolve));
  return { steps: store.writeInSteps!(LARGE, wake), woken };
}

function visible(): unknown {
  const pinned = store.pin(ALL);
  const values = [store.get(keyOf(1))?.[0], pinned.get(keyOf(1))?.[0]];
  pinned.close();
  return [...values, [...store.scan(ALL)].length, [...store.scan({ ...ALL, reverse: true })].length];
}

it('shows no row before its last step, and all rows after it', async () => {
  const { steps, woken } = begin();
  let working = 0;
  for (; steps.next().value === 'working'; working++) expect(visible()).toEqual([1, 1, 2, 2]);
  expect(working).toBeGreaterThan(2);
  await woken;
  // The other thread has committed the rows.
  expect(visible()).toEqual([1, 1, 2, 2]);
  const [scan, pinned] = [store.scan(ALL), store.pin(ALL)];
  expect(steps.next().done).toBe(true);
  expect(visible()).toEqual([2, 2, ROWS, ROWS]);
  expect([[...scan].length, pinned.get(keyOf(0))?.[0]]).toEqual([2, 1]);
  pinned.close();
  expect(store.openReads).toBe(0);
});

it.each([
  ['is filled', 2, [1, 1, 2, 2]],
  ['is committed', 4, [2, 2, ROWS, ROWS]],
])('stores all rows or none if the state is closed while the write %s', async (_, count, expected) => {
  const { steps } = begin();
  for (let step = 0; step < count; step++) steps.next();
  await store.close();
  expect(() => steps.next()).toThrow('is closed');
  store = await open();
  expect(visible()).toEqual(expected);
});
