/** Goal: the estimate of rows is close to their size in RocksDB, however well they compress. */
import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DEFAULT_STATE_MEMORY } from './rocks-options';
import { RocksStateStore } from './rocks-state-store';
import { RocksRowMeter } from './row-meter';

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
    (_, at) => [Buffer.from(`object ${1_000_000 + at}`), Buffer.from(valueOf(at))] as const,
  );
  const meter = new RocksRowMeter();
  for (const [key, value] of puts) meter.add(key, value);
  const store = await RocksStateStore.open(join(folder, name), {
    memory: DEFAULT_STATE_MEMORY,
    create: true,
  });
  store.write({ puts, deletes: [] });
  await store.flush();
  const storedBytes = store.bytes();
  await store.close();
  const ratio = meter.size().bytes / storedBytes;
  expect(ratio).toBeGreaterThan(0.9);
  expect(ratio).toBeLessThan(1.5);
});
