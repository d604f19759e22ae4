// Goal: scans of the expiry index step over a deleted row only once, and miss no row. Method: record the searches of the front,
// and compare a real database with a state in memory.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { groupId } from '#contracts';
import { type KeyRange, Table, type WriteSet } from '#state-machine';
import { MemoryStateStore, SeededStream } from '#testkit';
import { ExpiryFront } from './expiry-front';
import { RocksStateStores } from './rocks-state-stores';

const SEED = Number(process.env['SEED'] ?? 1);
const keyOf = (at: number): Uint8Array => Uint8Array.of(Table.expiryIndex, at);

test('a search begins at the first row of the previous one', () => {
  const starts: unknown[] = [];
  let first = 10;
  const front = new ExpiryFront(({ gte }) => {
    starts.push(gte[1]);
    return keyOf(first);
  });
  for (; first <= 30; first += 10)
    expect(front.narrow({ gte: keyOf(0), lt: keyOf(99) })).toEqual({ gte: keyOf(first), lt: keyOf(99) });
  expect(starts).toEqual([0, 10, 20]);
});

test(`a database returns the rows that it has, after small and large writes (seed ${SEED})`, async () => {
  const random = new SeededStream(SEED);
  const folder = mkdtempSync(join(tmpdir(), 'expiry-front-'));
  const store = await new RocksStateStores({ folder }).open(groupId(1));
  const model = new MemoryStateStore();
  const randomKey = () => keyOf(random.below(40));
  const expectSameRows = () => {
    const range = { gte: keyOf(random.below(4)), lt: keyOf(4 + random.below(40)) } satisfies KeyRange;
    const keysIn = (rows: Iterable<readonly [Uint8Array, Uint8Array]>) => Array.from(rows, ([key]) => key[1]);
    expect(keysIn(store.scan(range))).toEqual(keysIn(model.scan(range)));
  };
  const writeInSteps = async (writes: WriteSet) => {
    const filling = Array.from({ length: 5_000 }, (_, at) => Uint8Array.of(1, at >> 8, at & 0xff));
    const puts = [...filling.map((key) => [key, key] as const), ...writes.puts];
    let wake = (): void => undefined;
    const woken = new Promise<void>((resolve) => (wake = resolve));
    const steps = store.writeInSteps!({ ...writes, puts }, wake);
    while (steps.next().value === 'working') expectSameRows();
    await woken;
    expectSameRows();
    expect(steps.next().done).toBe(true);
  };
  try {
    for (let round = 0; round < 300; round++) {
      const put = randomKey();
      const deletes = Array.from({ length: 20 }, randomKey).filter((key) => key[1] !== put[1]);
      const writes = { puts: [[put, Uint8Array.of(1)] as const], deletes };
      if (round % 20 === 0) await writeInSteps(writes);
      else store.write(writes);
      model.write(writes);
      expectSameRows();
    }
  } finally {
    await store.close();
    rmSync(folder, { recursive: true });
  }
});
