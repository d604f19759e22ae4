/** Goal: the space of deleted rows is freed without further writes, and the other rows stay. */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { DEFAULT_STATE_MEMORY } from './rocks-options';
import { RocksStateStore } from './rocks-state-store';

const folder = mkdtempSync(join(tmpdir(), 'deletion-compaction-'));
afterAll(() => rmSync(folder, { recursive: true }));
afterEach(() => jest.useRealTimers());

test('an idle state shrinks after most of its rows are deleted, also after a restart', async () => {
  jest.useFakeTimers({ doNotFake: ['setImmediate', 'nextTick'] });
  const open = (create: boolean) => RocksStateStore.open(folder, { memory: DEFAULT_STATE_MEMORY, create });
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
  // Two checks with the same deletions start the compaction, and closing waits for it.
  for (let checks = 0; checks < 2; checks++) {
    jest.advanceTimersToNextTimer();
    await nextTurn();
  }
  await store.close();
  store = await open(false);
  expect(store.bytes()).toBeLessThan(10_000);
  expect(keys.slice(0, 2).map((key) => store.get(key)?.length)).toEqual([32, undefined]);
  await store.close();
});
