// Goal: blocks of commits are invisible to callers, also next to the single rows of earlier releases. Method: random writes
// and reads on RocksDB and on a store in memory.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { StateStore } from '#replication';
import { type KeyRange, Table, type WriteSet } from '#state-machine';
import { MemoryStateStore, seededRandom, type SimRandom } from '#testkit';
import { PackedStateStore } from './packed-state-store';
import { DEFAULT_STATE_MEMORY as memory } from './rocks-options';
import { RocksStateStore } from './rocks-state-store';

const SEED = Number(process.env['SEED'] ?? 1);
const ALL = { gte: Uint8Array.of(0), lt: Uint8Array.of(255) };

const keyOf = (seq: number, ns: number, table: number = Table.commits): Uint8Array =>
  Uint8Array.of(table, 0, 0, 0, 0, 0, 0, seq >> 8, seq, 0, 0, 0, ns);
const hex = (bytes?: Uint8Array): string | undefined => bytes && Buffer.from(bytes).toString('hex');
const textOf = (rows: Iterable<readonly Uint8Array[]>): string[] =>
  Array.from(rows, (row) => row.map(hex).join());

/** The positions cross a change of their second byte. */
const randomKey = (random: SimRandom, positions = 100): Uint8Array =>
  keyOf(200 + random(positions), random(2), random(8) ? Table.commits : Table.commits - 1 + 2 * random(2));

function randomWrites(random: SimRandom, positions?: number): WriteSet {
  const keys = (): Uint8Array[] =>
    Array.from({ length: random(random(5) ? 20 : 300) }, () => randomKey(random, positions));
  return { puts: keys().map((key) => [key, new Uint8Array(random(4)).fill(random(256))]), deletes: keys() };
}

function randomRange(random: SimRandom): KeyRange {
  const bound = (): Uint8Array => randomKey(random).slice(0, random(3) ? 13 : 1 + random(12));
  const [gte = ALL.gte, lt = ALL.lt] = [bound(), bound()].sort((left, right) => Buffer.compare(left, right));
  return { gte, lt, reverse: random(2) === 0, ...(random(2) && { limit: random(20) }) };
}

let folder: string;
let rocks: RocksStateStore;
beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'packed-state-'));
  rocks = await RocksStateStore.open(folder, { memory, create: true });
});
afterEach(async () => {
  await rocks.close();
  rmSync(folder, { recursive: true });
});

it(`reads like a store without blocks (SEED=${SEED})`, () => {
  const random = seededRandom(SEED);
  const model = new MemoryStateStore();
  const earlier = { ...randomWrites(random, 40), deletes: [] };
  for (const store of [rocks, model]) store.write(earlier);
  let packed = new PackedStateStore(rocks);
  for (let step = 0; step < 400; step++) {
    // As after a restart.
    if (random(40) === 0) packed = new PackedStateStore(rocks);
    const [range, writes] = [randomRange(random), randomWrites(random)];
    const keys = Array.from({ length: 10 }, () => randomKey(random));
    const readAround = (store: StateStore): unknown => {
      const [scan, pinned] = [store.scan(range), store.pin({ gte: range.gte, lt: range.lt })];
      store.write(writes);
      const values = keys.map((key) => [hex(pinned.get(key)), hex(store.get(key))]);
      pinned.close();
      return [textOf(scan), values, textOf(store.scan(ALL))];
    };
    expect(readAround(packed)).toEqual(readAround(model));
    packed.scan(ALL)[Symbol.iterator]().return?.();
  }
  expect(packed.openReads).toBe(0);
});

it('stores the commits of 16 positions in one row, and removes it with the last of them', () => {
  const packed = new PackedStateStore(rocks);
  const keys = [keyOf(0x11f, 1), keyOf(0x110, 2), keyOf(0x120, 1)];
  for (const key of keys) packed.write({ puts: [[key, Uint8Array.of(0xaa, 0xbb)]], deletes: [] });
  expect(textOf(rocks.scan(ALL))).toEqual([
    '130000000000000110,100000000202aabb1f0000000102aabb',
    '130000000000000120,200000000102aabb',
  ]);
  packed.write({ puts: [], deletes: keys });
  expect(textOf(rocks.scan(ALL))).toEqual([]);
});
