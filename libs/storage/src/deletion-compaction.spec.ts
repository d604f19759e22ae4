/** Goal: the space of deleted rows is freed without further writes, and the other rows stay. */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SimJobs } from '#testkit';
import { DEFAULT_STATE_MEMORY } from './rocks-options';
import { RocksStateStore } from './rocks-state-store';

const folder = mkdtempSync(join(tmpdir(), 'deletion-compaction-'));
afterAll(() => rmSync(folder, { recursive: true }));
const simJobs = new SimJobs();
const jobs = { jobs: simJobs, keyOf: () => 'group 1' };
afterEach(() => expect(simJobs.warnings).toEqual([]));

async function shrunk(store: RocksStateStore, bytes: number): Promise<void> {
  while (store.bytes() >= bytes) await simJobs.advance(500);
}

test('an idle state shrinks after most of its rows are deleted, also after a restart', async () => {
  const open = (create: boolean) =>
    RocksStateStore.open(folder, { memory: DEFAULT_STATE_MEMORY, create, jobs });
  const keys = Array.from({ length: 25_000 }, (_, at) => Buffer.from(`row ${at}`));
  const value = randomBytes(32);
  let store = await open(true);
  for (const writes of [
    { puts: keys.map((key) => [key, value] as const), deletes: [] },
    { puts: [], deletes: keys.slice(1) },
  ]) {
    store.write(writes);
    await store.close();
    store = await open(false);
  }
  expect(store.bytes()).toBeGreaterThan(200_000);
  await shrunk(store, 10_000);
  await store.close();
  store = await open(false);
  expect(store.bytes()).toBeLessThan(10_000);
  expect(keys.slice(0, 2).map((key) => store.get(key)?.length)).toEqual([32, undefined]);
  await store.close();
});

test.each([
  { disk: 'has room', isLow: false, isAwaited: false, rows: 16, keptOf4: 1 },
  { disk: 'lacks room for a copy', isLow: false, isAwaited: true, rows: 40, keptOf4: 3 },
  { disk: 'is nearly full', isLow: true, isAwaited: false, rows: 16, keptOf4: 3 },
])('a few large rows are freed if the disk $disk', async ({ isLow, isAwaited, rows, keptOf4 }) => {
  const disk = {
    isLow: () => isLow,
    isAwaited: () => isAwaited,
    keptBytes: () => 0,
    marginBytes: () => 0,
    reserve: { bytes: 0, release: () => Promise.resolve() },
  };
  const options = { memory: DEFAULT_STATE_MEMORY, create: true, disk, jobs };
  const store = await RocksStateStore.open(join(folder, `large-${rows}-${keptOf4}`), options);
  const keys = Array.from({ length: rows }, (_, at) => Buffer.from(`row ${at}`));
  store.write({ puts: keys.map((key) => [key, randomBytes(1e6)] as const), deletes: [] });
  await store.flush();
  expect(store.bytes()).toBeGreaterThan(rows * 1e6);
  store.write({ puts: [], deletes: keys.filter((_, at) => at % 4 >= keptOf4) });
  const kept = (rows * keptOf4) / 4;
  await shrunk(store, (kept + 1) * 1e6);
  expect(keys.filter((key) => store.get(key)?.length === 1e6)).toHaveLength(kept);
  await store.close();
});
