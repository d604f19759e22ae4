/** Goal: the hash tables of keys are right for any keys, including those that a client chose to collide. */
import fc from 'fast-check';
import { Table } from './format';
import { hashKey, KeyMap } from './key-map';
import { RowCache } from './row-cache';
import type { StateReader } from './state-reader';

const keyOf = (id: number): Uint8Array => Uint8Array.of(Table.heads, id >> 16, id >> 8, id);
const ids = Array.from({ length: 200_000 }, (_, id) => id);
/** 100 keys share a bucket in tables of up to 1,024 buckets; 100 others don't. */
const IDS = [...ids.filter((id) => hashKey(keyOf(id)) % 1_024 === 0).slice(0, 100), ...ids.slice(0, 100)];
const steps = fc.array(fc.tuple(fc.constantFrom(...IDS), fc.nat(255)), { minLength: 300, maxLength: 600 });

test('a key map behaves like a Map', () => {
  fc.assert(
    fc.property(steps, (writes) => {
      const [map, model] = [new KeyMap<number>(), new Map(writes)];
      for (const [id, value] of writes) map.set(keyOf(id), value);
      expect(IDS.map((id) => map.get(keyOf(id))?.value)).toEqual(IDS.map((id) => model.get(id)));
      expect(map.entries.map(({ value }) => value)).toEqual([...model.values()]);
    }),
    { seed: 35, numRuns: 30 },
  );
});

test('the row cache returns the stored rows, and never changes a row that it has returned', () => {
  fc.assert(
    fc.property(steps, fc.constantFrom(3_000, 30_000, 3_000_000), (writes, limitBytes) => {
      const rows = new Map<string, Uint8Array>();
      const cache = new RowCache({ get: (key) => rows.get(key.join()) } as StateReader, limitBytes);
      const returned: (readonly [found: Uint8Array | undefined, stored: Uint8Array | undefined])[] = [];
      for (const [id, value] of writes) {
        const key = keyOf(id);
        if (value % 4 === 0) {
          rows.delete(key.join());
          cache.wrote({ puts: [], deletes: [key] });
        } else {
          const row = new Uint8Array(value === 1 ? 9_000 : value % 7).fill(value);
          rows.set(key.join(), row);
          cache.wrote({ puts: [[key, row]], deletes: [] });
        }
        for (const read of [key, keyOf(IDS[value % IDS.length]!)])
          returned.push([cache.get(read), rows.get(read.join())]);
      }
      expect(returned.map(([found]) => found?.join())).toEqual(returned.map(([, stored]) => stored?.join()));
    }),
    { seed: 35, numRuns: 30 },
  );
});
