/** Goal: buffering changes no result of a read, and the store below always contains a prefix of the writes. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { StateDiskFull, type StateStore } from '#replication';
import type { WriteSet } from '#state-machine';
import { MemoryStateStore, seededRandom, type SimRandom } from '#testkit';
import { BufferedStateStore } from './buffered-state-store';
import { DEFAULT_STATE_MEMORY as memory } from './rocks-options';
import { RocksStateStore } from './rocks-state-store';
import { type BackgroundWriter, backgroundWriter } from './write-thread';

const SEED = Number(process.env['SEED'] ?? 1);
const ALL = { gte: Uint8Array.of(0), lt: Uint8Array.of(255) };
const ONE_BATCH: WriteSet = {
  puts: Array.from({ length: 80 }, (_, at) => [Uint8Array.of(at), ALL.lt]),
  deletes: [],
};

const hex = (bytes?: Uint8Array): string | undefined =>
  bytes && Buffer.from(bytes.subarray(0, 4)).toString('hex');
const textOf = (rows: Iterable<readonly Uint8Array[]>): string =>
  Array.from(rows, (row) => row.map(hex)).join(' ');
const randomKey = (random: SimRandom): Uint8Array => Uint8Array.of(random(3), random(250));

function randomWrites(random: SimRandom): WriteSet {
  const rows = random(2) ? random(8) : random(150);
  const value = (): Uint8Array => new Uint8Array(random(2_000) ? random(4) : 300_000).fill(random(256));
  return {
    puts: Array.from({ length: rows }, () => [randomKey(random), value()]),
    deletes: Array.from({ length: random(rows + 1) }, () => randomKey(random)),
  };
}

/** Compares a scan and a pin that are opened before `change`, and point reads after it. */
function compareReads(random: SimRandom, stores: readonly StateStore[], change: () => void): void {
  const [gte, lt] = [randomKey(random), randomKey(random)].sort((left, right) => Buffer.compare(left, right));
  const range = { gte: gte!, lt: lt!, reverse: !random(2), limit: random(2) ? 1 + random(20) : undefined };
  const keys = Array.from({ length: 20 }, () => randomKey(random));
  const opened = stores.map((store) => ({
    store,
    scan: store.scan(range),
    pin: store.pin({ gte: range.gte, lt: range.lt }),
  }));
  change();
  const [found, expected] = opened.map(({ store, scan, pin }) => {
    const rows = keys.map((key) => [hex(store.get(key)), hex(pin.get(key))]);
    pin.close();
    return { scanned: textOf(scan), rows };
  });
  expect(found).toEqual(expected);
}

function fits(store: StateStore, writes: WriteSet): boolean {
  try {
    store.write(writes);
    return true;
  } catch (error) {
    if (error instanceof StateDiskFull) return false;
    throw error;
  }
}

/** A thread that writes when the test chooses, or when the store waits for it. */
function simulatedThread(disk: StateStore): BackgroundWriter {
  let job: WriteSet | undefined;
  let isStored = false;
  return {
    start: (writes) => Boolean((job = writes)),
    finish: () => {
      if (job) isStored = fits(disk, job);
      job = undefined;
      return isStored;
    },
    close: () => undefined,
  };
}

describe('with a simulated thread and disk', () => {
  let disk: MemoryStateStore;
  let thread: BackgroundWriter;
  let store: BufferedStateStore;
  beforeEach(() => {
    jest.useFakeTimers();
    disk = new MemoryStateStore();
    thread = simulatedThread(disk);
    store = new BufferedStateStore(disk, thread);
  });
  afterEach(() => jest.useRealTimers());

  it(`loses and reorders nothing while the disk fills up and empties (SEED=${SEED})`, async () => {
    const random = seededRandom(SEED);
    const model = new MemoryStateStore();
    let unstored = [''];
    for (let step = 0; step < 600; step++) {
      if (random(15) === 0) disk.isFull = random(3) === 0;
      compareReads(random, [store, model], () => {
        const writes = randomWrites(random);
        if (fits(store, writes)) model.write(writes);
        else expect(disk.isFull).toBe(true);
        if (random(4) === 0) thread.finish();
        jest.advanceTimersByTime(random(20));
      });
      unstored.push(textOf(model.scan(ALL)));
      if (!disk.isFull && random(30) === 0) {
        await store.flush();
        unstored = unstored.slice(-1);
      }
      const stored = unstored.indexOf(textOf(disk.scan(ALL)));
      expect(stored).not.toBe(-1);
      unstored = unstored.slice(stored);
    }
  }, 120_000);

  it('stores the last rows without a further write', () => {
    store.write(ONE_BATCH);
    expect(textOf(disk.scan(ALL))).toBe('');
    jest.runAllTimers();
    expect(textOf(disk.scan(ALL))).toBe(textOf(store.scan(ALL)));
  });

  it('stores a small write after the current turn, unless it closely follows another', () => {
    const write = (byte: number): void =>
      store.write({ puts: [[Uint8Array.of(byte), Uint8Array.of(1)]], deletes: [] });
    write(1);
    jest.advanceTimersByTime(50);
    write(2);
    expect(textOf(disk.scan(ALL))).toBe('01,01');
    jest.advanceTimersByTime(1);
    write(3);
    jest.advanceTimersByTime(1);
    expect(textOf(disk.scan(ALL))).toBe('01,01 02,01');
    expect(textOf(store.scan(ALL))).toBe('01,01 02,01 03,01');
  });

  it('does not buffer a write with thousands of deletions', () => {
    disk.write(ONE_BATCH);
    store.write({ puts: [], deletes: Array.from({ length: 5_000 }, (_, at) => Uint8Array.of(at)) });
    expect(textOf(disk.scan(ALL))).toBe('');
  });

  it.each([1, 80])('keeps %i rows that did not fit, and refuses writes until they do', (rows) => {
    const writes = { puts: ONE_BATCH.puts.slice(0, rows), deletes: [] };
    disk.isFull = true;
    store.write(writes);
    jest.advanceTimersByTime(1_000);
    expect(() => store.write(writes)).toThrow(StateDiskFull);
    disk.isFull = false;
    store.write({ puts: [], deletes: [] });
    expect(textOf(disk.scan(ALL))).toBe(textOf(writes.puts));
  });
});

describe('with the real thread and RocksDB', () => {
  let folder: string;
  let thread: BackgroundWriter;
  let store: BufferedStateStore;
  beforeEach(async () => {
    folder = mkdtempSync(join(tmpdir(), 'buffered-state-'));
    const rocks = await RocksStateStore.open(folder, { memory, create: true });
    thread = backgroundWriter(folder, memory);
    store = new BufferedStateStore(rocks, thread);
    while (!thread.start({ puts: [[ALL.lt, ALL.lt]], deletes: [] })) await nextTurn();
    expect(thread.finish()).toBe(true);
  }, 120_000);
  afterEach(async () => {
    await store.close();
    rmSync(folder, { recursive: true });
  }, 120_000);

  it(`reads its writes, also after reopening (SEED=${SEED})`, async () => {
    const random = seededRandom(SEED);
    const model = new MemoryStateStore();
    for (let step = 0; step < 300; step++) {
      const writes = randomWrites(random);
      compareReads(random, [store, model], () => [store, model].forEach((one) => one.write(writes)));
      store.scan(ALL)[Symbol.iterator]().return?.();
    }
    expect(store.openReads).toBe(0);
    await store.close();
    store = new BufferedStateStore(await RocksStateStore.open(folder, { memory, create: false }), thread);
    expect(textOf(store.scan(ALL))).toBe(textOf(model.scan(ALL)));
  }, 120_000);

  it('stores batches of any size, one after another', () => {
    const sizes = [400_000, 3, 700_000, 3];
    const keyOf = (at: number) => Uint8Array.of(1, at);
    for (const [at, size] of sizes.entries()) {
      thread.start({ puts: [[keyOf(at), new Uint8Array(size).fill(at + 1)]], deletes: [] });
      expect(thread.finish()).toBe(true);
    }
    const stored = sizes.map((_, at) => store.get(keyOf(at)) ?? []);
    expect(stored.map((value) => [value.length, value.at(-1)])).toEqual(
      sizes.map((size, at) => [size, at + 1]),
    );
  });

  it('reports a batch that RocksDB rejects, and stores none of it', () => {
    thread.start({ puts: [[ALL.gte, ALL.gte]], deletes: [new Uint8Array(0)] });
    expect(thread.finish()).toBe(false);
    expect(store.get(ALL.gte)).toBeUndefined();
  });
});
