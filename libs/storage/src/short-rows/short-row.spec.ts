/** Goal: a row of a run takes less space, and every row is read as it was written. */
import { hash } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { RocksDatabase } from '@harperfast/rocksdb-js';
import fc from 'fast-check';
import { changeKey, Table } from '#state-machine';
import { propertyRuns } from '#testkit';
import { PackedStateStore } from '../packed-state-store';
import { DEFAULT_STATE_MEMORY as memory, openOptions } from '../rocks-options';
import { RocksStateStore } from '../rocks-state-store';
import { ValueFiles } from '../values/value-files';
import { ValueReader } from '../values/value-reader';
import { backgroundWriter } from '../write-thread';
import { PHRASES } from './phrases';
import { restored, shortened } from './short-row';

const KEY = changeKey(1, 1, 0);
const bytesOf = (base64: string): Uint8Array => new Uint8Array(Buffer.from(base64, 'base64'));
const GOLDEN = Object.entries(
  JSON.parse(readFileSync(join(__dirname, '../../golden/short-rows.json'), 'utf8')) as Record<
    string,
    { row: string; short: string }
  >,
).map(([name, { row, short }]) => ({ name, row: bytesOf(row), short: bytesOf(short) }));

it.each(GOLDEN)('stores a $name as in data format 8', ({ row, short }) => {
  expect(shortened(KEY, row).slice()).toEqual(short);
  expect(restored(KEY, short)).toEqual(row);
  expect(restored(KEY, row)).toBe(row);
});

it('keeps the phrases of data format 8', () => {
  const texts = PHRASES.slice(0, 47).map(({ bytes }) => Buffer.from(bytes).toString());
  expect(hash('sha256', texts.join('\0'))).toBe(
    '25950c7728dc10e0914eb4cf8c84886bd1bc3f4e4b607ff4fafa93583fc98959',
  );
});

it('restores rows with any bytes inserted, removed or replaced', () => {
  const texts = GOLDEN.map(({ row }) => row);
  const piece = fc.oneof(
    fc.uint8Array({ maxLength: 8 }),
    fc.uint8Array({ min: 0xf8, maxLength: 8 }),
    fc.uuid().map((uuid) => Buffer.from(uuid)),
    fc
      .tuple(fc.constantFrom(...texts), fc.nat(1_000), fc.nat(120))
      .map(([row, at, length]) => row.slice(at, at + length)),
  );
  const edit = fc.tuple(fc.oneof(fc.nat(53), fc.nat(1_200)), fc.option(fc.nat(40)), piece);
  const property = fc.property(
    fc.constantFrom(...texts),
    fc.array(edit, { maxLength: 4 }),
    (original, edits) => {
      let row = original;
      for (const [at, removed, bytes] of edits)
        row = Buffer.concat([row.subarray(0, at), bytes, row.subarray(at + (removed ?? bytes.length))]);
      const stored = shortened(KEY, row).slice();
      return stored.length <= row.length && Buffer.from(restored(KEY, stored)).equals(row);
    },
  );
  fc.assert(property, propertyRuns(7, 20_000));
});

describe.each(['write', 'writeInSteps', 'the write thread'])('the rows of %s', (way) => {
  const puts = GOLDEN.map(({ row }, at) => [changeKey(1, 1, at), row] as const);
  const writes = { puts, deletes: [] };
  const range = { gte: Uint8Array.of(Table.changes), lt: Uint8Array.of(Table.changes + 1) };
  let folder: string;
  let store: RocksStateStore;

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'short-rows-'));
    store = await RocksStateStore.open(folder, { memory, create: true });
    if (way === 'write') return store.write(writes);
    if (way === 'writeInSteps') {
      for (const steps = store.writeInSteps(writes, () => undefined); !steps.next().done;)
        await setTimeout(5);
      return;
    }
    const writer = backgroundWriter(folder, memory);
    while (!writer.start(writes)) await setTimeout(5);
    writer.finish();
    writer.close();
  }, 60_000);

  afterAll(async () => {
    await store.close();
    rmSync(folder, { recursive: true });
  });

  it('are short in RocksDB', () => {
    const database = RocksDatabase.open(folder, openOptions(memory));
    const lengths = puts.map(([key]) => (database.getBinarySync(key) as Uint8Array).length);
    database.close();
    expect(lengths).toEqual(GOLDEN.map(({ short }) => short.length));
  });

  it('stay short in a search for large values', () => {
    const reader = new ValueReader(new PackedStateStore(store), new ValueFiles(folder));
    expect([...reader.pages(Infinity)].flat().map(([, value]) => value)).toEqual(
      GOLDEN.map(({ short }) => short),
    );
  });

  it('are whole for every kind of read', () => {
    const pinned = store.pin(range);
    expect(puts.map(([key]) => [key, pinned.get(key)])).toEqual(puts);
    pinned.close();
    expect(puts.map(([key]) => [key, store.get(key)])).toEqual(puts);
    expect([...store.scan(range)]).toEqual(puts);
  });
});
