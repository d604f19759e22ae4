/**
 * Goal: on a disk of any fullness, the collector loses no value, stays within the disk, and comes to rest. Method: random writes
 * and deletions in a real folder, with a simulated clock. The file system reports the room that a small volume would have.
 */
import fs, { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { groupId } from '#contracts';
import { seededRandom, SimClock, SimJobs } from '#testkit';
import { keyOf, numbers, numbersIn, rowsOf, VALUE_BYTES } from '../../testing/large-values';
import { RocksStateStores } from '../rocks-state-stores';
import type { ValueStateStore } from './value-state-store';

jest.setTimeout(120_000);
const MIB = 1_048_576;
const FIRST_SEED = Number(process.env['SEED'] ?? 1);
/** The collector leaves this much free for other files. */
const SPARED_BYTES = MIB;

let folder: string;
let jobs: SimJobs;
let store: ValueStateStore;
/** `capacity` is the room for value files. */
let disk: { capacity: number; keptBytes: number; isLow: boolean; isAwaited: boolean };
let rows: Set<number>;
let appends: number;

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'value-collector-'));
  disk = { capacity: 1_024 * MIB, keptBytes: 0, isLow: false, isAwaited: false };
  rows = new Set();
  appends = 0;
  jobs = new SimJobs(new SimClock(), () => disk.isLow);
  const stores = new RocksStateStores({
    folder,
    disk: {
      isLow: () => disk.isLow,
      isAwaited: () => disk.isAwaited,
      keptBytes: () => disk.keptBytes,
      marginBytes: () => disk.keptBytes / 2,
      reserve: { bytes: 0, release: () => Promise.resolve() },
    },
  });
  stores.jobs = jobs;
  store = (await stores.open(groupId(1))) as ValueStateStore;
  const freeBytes = () => SPARED_BYTES + disk.capacity - store.files.bytes;
  const statfs = () => Promise.resolve({ bsize: 1, frsize: 1, bavail: freeBytes() } as never);
  jest.spyOn(fs.promises, 'statfs').mockImplementation(statfs);
  const append = store.files.append.bind(store.files);
  jest.spyOn(store.files, 'append').mockImplementation(async (values) => {
    appends++;
    const pieces = await append(values);
    expect(store.files.bytes).toBeLessThanOrEqual(disk.capacity);
    return pieces;
  });
});

afterEach(async () => {
  await store.close();
  jest.restoreAllMocks();
  rmSync(folder, { recursive: true });
});

/** Adds a file, as a restart or a snapshot completes it. */
async function addFile(from: number, count: number) {
  const added = numbers(from, from + count);
  store.tables.write({ puts: rowsOf(added), deletes: [] });
  await store['mover'].move(added.map(keyOf));
  store.files.seal();
  for (const number of added) rows.add(number);
}

function remove(some: readonly number[]) {
  store.write({ puts: [], deletes: some.map(keyOf) });
  for (const number of some) rows.delete(number);
}

/** Runs the jobs until three passes of the collector in a row have written nothing. */
async function runUntilRest() {
  const collector = store['collector']['job'];
  const mostAppends = appends + 2 * store.files.sizes.size + 10;
  for (let idlePasses = 0; idlePasses < 3;) {
    const before = appends;
    // Longer than any pause, because time only passes between the passes.
    await jobs.advance(60_000);
    while (collector.isRunning() && appends <= mostAppends) await jobs.advance(0);
    expect(appends).toBeLessThanOrEqual(mostAppends);
    idlePasses = appends === before ? idlePasses + 1 : 0;
  }
}

const collection = () => jobs.report().filter(({ name }) => name === 'value_collection');

test('small files stay while the disk only has room for one of them, and are joined later', async () => {
  for (const number of numbers(0, 32)) await addFile(number, 1);
  disk.capacity = store.files.bytes + 1.5 * VALUE_BYTES;
  await runUntilRest();
  expect(appends).toBe(32);
  expect(collection()).toMatchObject([{ key: 'group 1', state: 'waiting' }]);
  disk.capacity = 1_024 * MIB;
  await runUntilRest();
  expect([store.files.sizes.size, collection()]).toEqual([1, []]);
  expect(numbersIn(store)).toEqual(numbers(0, 32));
});

test('a collection that fails is reported, and continues once the disk works', async () => {
  await addFile(0, 20);
  remove(numbers(1, 20));
  const error = new Error('EACCES: permission denied');
  const removal = jest.spyOn(store.files, 'remove').mockRejectedValue(error);
  await runUntilRest();
  expect(collection()).toMatchObject([{ state: 'failing', lastError: error.message }]);
  expect(jobs.warnings).toEqual([error]);
  removal.mockRestore();
  await runUntilRest();
  expect([store.files.bytes, collection()]).toEqual([VALUE_BYTES, []]);
});

test.each(numbers(FIRST_SEED, FIRST_SEED + 6))('seed %i', async (seed) => {
  const random = seededRandom(seed);
  for (let round = 0, next = 0; round < 4; round++) {
    disk.capacity = 1_024 * MIB;
    for (let files = 5 + random(30); files > 0; files--) {
      const count = random(8) === 0 ? 1 + random(30) : 1 + random(3);
      await addFile(next, count);
      next += count;
    }
    const deletedOf8 = [0, 0, 1, 4, 7][random(5)]!;
    remove([...rows].filter(() => random(8) < deletedOf8));
    const freeBytes = [0, 1.5, 3.5, 10, 1_000][random(5)]! * VALUE_BYTES;
    const pressure = random(4);
    disk = {
      capacity: store.files.bytes + freeBytes,
      keptBytes: random(3) * 4 * VALUE_BYTES,
      isLow: pressure === 0,
      isAwaited: pressure === 1,
    };
    await runUntilRest();
    expect(numbersIn(store)).toEqual([...rows]);
  }
  disk = { capacity: 1_024 * MIB, keptBytes: 0, isLow: false, isAwaited: false };
  await runUntilRest();
  // A fifth may stay dead, and a thirty-second uncounted.
  expect(store.files.bytes * (1 - 1 / 5 - 1 / 32)).toBeLessThanOrEqual(rows.size * VALUE_BYTES);
  expect(store.files.sizes.size).toBeLessThan(32 + store.files.bytes / (MIB / 8));
  expect([numbersIn(store), jobs.warnings]).toEqual([[...rows], []]);
});
