/** Goal: the estimate of rows is close to their size in a state, however well they compress. */
import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { groupId } from '#contracts';
import { until } from '../testing/large-values';
import { RocksStateStores } from './rocks-state-stores';
import { RocksRowMeter } from './row-meter';
import { LARGE_VALUE_BYTES } from './values/reference';
import type { ValueStateStore } from './values/value-state-store';

const folder = mkdtempSync(join(tmpdir(), 'row-meter-'));
afterAll(() => rmSync(folder, { recursive: true }));

const TOTAL_BYTES = 2_000_000;
const noise = (seed: number, bytes: number): string =>
  createHash('shake256', { outputLength: bytes * 0.75 })
    .update(`${seed}`)
    .digest('base64');
const turn = (at: number): string =>
  JSON.stringify({ role: 'assistant', id: noise(at, 12), text: `step ${at} is done` });

test.each([
  ['small random', (at: number) => noise(at, 200)],
  ['large random', (at: number) => noise(at, 8_000)],
  ['small JSON', turn],
  ['large JSON', (at: number) => Array.from({ length: 100 }, (_, step) => turn(at * 100 + step)).join()],
  ['repetitive', () => 'the quick brown fox '.repeat(400)],
])('%s values', async (name, valueOf) => {
  const puts = Array.from(
    { length: TOTAL_BYTES / valueOf(0).length },
    (_, at) => [Buffer.from(`\x12object ${1_000_000 + at}`), Buffer.from(valueOf(at))] as const,
  );
  const meter = new RocksRowMeter();
  for (const [key, value] of puts) meter.add(key, value);
  const store = (await new RocksStateStores({ folder: join(folder, name) }).open(
    groupId(1),
  )) as ValueStateStore;
  store.write({ puts, deletes: [] });
  await until(() => store.tables.get(puts[0]![0])!.length < LARGE_VALUE_BYTES);
  await store.flush();
  const storedBytes = store.bytes();
  await store.close();
  const ratio = meter.size().bytes / storedBytes;
  expect(ratio).toBeGreaterThan(0.9);
  expect(ratio).toBeLessThan(1.5);
});
