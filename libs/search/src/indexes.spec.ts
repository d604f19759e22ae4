import { mkdirSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { deserialize, serialize } from 'node:v8';
import { gunzipSync, gzipSync } from 'node:zlib';
import fc from 'fast-check';
import { IndexedObjects } from '../testing/indexed-objects';

/** Goal: files and merges never change a result. Method: compare with a search that has no index, and corrupt files. */
const SETTINGS = { vector: { path: '$.v', dimensions: 2, metric: 'cosine' } } as const;
const filesOf = ({ folder }: IndexedObjects, name = '') =>
  readdirSync(join(folder, name), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));
const notes = (count: number, word = 'nut') =>
  Array.from({ length: count }, (_, at) => [`${word}-${at}`, { t: `${word} n${at}`, v: [1, at] }] as const);

it.each([64_000_000, 100_000])(
  'equals a search without an index after any changes and restarts, in %d bytes',
  (bytes) => {
    const t = fc
      .array(fc.constantFrom('ant', 'bee', 'bees', 'beetle', '猫', '𠮷'))
      .map((words) => words.join(' '));
    const body = fc.record({ t, v: fc.array(fc.integer({ min: -3, max: 3 }), { maxLength: 2 }) });
    const id = fc
      .tuple(fc.constantFrom('', '\u{1f600}', '\uff01'), fc.nat(40))
      .map((parts) => parts.join(''));
    const commit = fc.array(fc.tuple(id, fc.option(body, { nil: undefined })), { maxLength: 12 });
    const steps = fc.array(fc.tuple(commit, t, fc.nat(9)), { minLength: 40 });
    const property = fc.property(steps, (all) => {
      const index = new IndexedObjects(SETTINGS, bytes);
      for (const [changes, text, choice] of all) {
        index.change(changes);
        if (choice === 0) expect(index.save().restart()).toEqual(['text', 'vector']);
        for (const query of choice < 6
          ? [{ text }, { vector: [1, 2], exact: true }, { text, vector: [1, 2], exact: true }]
          : [])
          expect(index.find(query)).toEqual(index.find(query, true));
      }
      index.change(all.flatMap(([changes]) => changes.map(([one]) => [one] as const))).save();
      expect(index.indexes.store.bytes).toBe(new IndexedObjects(SETTINGS).indexes.store.bytes);
      expect([filesOf(index).length, index.problems]).toEqual([2, []]);
    });
    fc.assert(property, { seed: 1, numRuns: 5, endOnFailure: true });
  },
);

it('keeps few segments if every write is followed by a search', () => {
  const index = new IndexedObjects();
  for (const note of notes(300)) index.change([note]).find({ text: 'n0' });
  expect(filesOf(index.save()).length).toBeLessThan(25);
});

it('leaves no trace of removed objects in its files after a purge', () => {
  const index = new IndexedObjects(SETTINGS).change(notes(20)).change([
    ['secret', { t: 'nut', v: [1, 1] }, { tags: { user: 'secret' } }],
    ['kept', { t: 'secret', v: [1, 1] }],
  ]);
  const withSecret = () => filesOf(index.save()).filter((file) => readFileSync(file).includes('secret'));
  withSecret();
  index.change([['secret'], ['kept', { t: 'nut' }]]);
  expect(withSecret()).toHaveLength(2);
  for (const name of index.names) while (index.indexes.purge(name, 7));
  expect(withSecret()).toEqual([]);
  index.restart();
  expect(index.find({ text: 'nut', limit: 100 })).toHaveLength(21);
});

it('notices a changed byte anywhere in its files, or returns the same results', () => {
  const where = [{ text: '$.t', path: ['t'], operator: 'ne', value: 'nut n2' }] as const;
  const query = {
    text: 'nut n1',
    vector: [1, 2],
    exact: false,
    filter: { type: 'note', prefix: 'nut', where },
  };
  let noticed = 0;
  for (let share = 0; share < 60; share++) {
    const index = new IndexedObjects(SETTINGS).change(notes(12)).save();
    const expected = index.find(query);
    const files = filesOf(index, index.names[share % 2]).sort(
      (a, b) => Number(a.endsWith('manifest')) - Number(b.endsWith('manifest')),
    );
    const file = files[share % 10 < 8 ? 0 : 1]!;
    const bytes = readFileSync(file);
    bytes[Math.floor((bytes.length * share) / 60)]! ^= 4;
    writeFileSync(file, bytes);
    index.restart();
    let found: unknown;
    try {
      found = index.find(query);
    } catch (error) {
      found = [
        (error as { code: string }).code,
        index.problems.map(({ kind }) => kind),
        readdirSync(index.folder),
      ];
      noticed++;
    }
    expect([expected, ['not_ready', ['corrupt'], [index.names[1 - (share % 2)]]]]).toContainEqual(found);
  }
  expect(noticed).toBeGreaterThan(50);
});

it.each([
  ['missing', (file: string) => rmSync(file)],
  ['cut off', (file: string) => truncateSync(file, 100)],
])('is dropped if a segment is %s', (_, corrupt) => {
  const index = new IndexedObjects().change(notes(12)).save();
  corrupt(filesOf(index).find((file) => file.endsWith('.segment'))!);
  index.restart();
  expect(() => index.find({ text: 'nut' })).toThrow('being replaced');
  expect([index.problems.map(({ kind }) => kind), filesOf(index)]).toEqual([['corrupt'], []]);
});

it('is deleted without a warning if an earlier release has saved it', () => {
  const index = new IndexedObjects().change(notes(12)).save();
  const file = join(index.folder, 'text', 'manifest');
  const manifest = deserialize(gunzipSync(readFileSync(file))) as object;
  writeFileSync(file, gzipSync(serialize({ ...manifest, format: 1 })));
  expect([index.restart(), filesOf(index), index.problems]).toEqual([[], [], []]);
});

it('deletes a file that a crash has left without a manifest', () => {
  const index = new IndexedObjects().change(notes(12)).save();
  const files = filesOf(index);
  mkdirSync(join(index.folder, 'begun'));
  for (const name of ['text', 'begun']) writeFileSync(join(index.folder, name, 'left.segment'), 'x');
  expect([index.restart(), filesOf(index)]).toEqual([['text'], files]);
});

it('keeps a file of another program beside its own', () => {
  const index = new IndexedObjects().change(notes(12)).save();
  writeFileSync(join(index.folder, 'text', 'notes'), 'x');
  const files = filesOf(index);
  expect([index.restart(), filesOf(index)]).toEqual([['text'], files]);
});

it('leaves no named file on a node without a replica, and still exceeds its memory', () => {
  const index = new IndexedObjects(SETTINGS, 200_000, false);
  for (const word of ['ant', 'bee', 'cat', 'dog']) index.change(notes(500, word));
  expect(index.find({ text: 'cat n7 ', vector: [1, 7], limit: 1 })).toMatchObject([{ id: 'cat-7' }]);
  expect(index.indexes.store.bytes).toBeLessThanOrEqual(200_000);
  expect([filesOf(index), index.problems]).toEqual([[], []]);
});

it('stays in memory while the disk refuses it, and is dropped only if that is full, too', () => {
  const index = new IndexedObjects({}, 400_000);
  rmSync(index.folder, { recursive: true });
  writeFileSync(index.folder, 'not a folder');
  expect(index.change(notes(300)).find({ text: 'n7 ' })).toMatchObject([{ id: 'nut-7' }]);
  expect(index.problems.map(({ kind }) => kind)).toEqual(['unsaved']);
  rmSync(index.folder);
  expect(() => index.change(notes(9_000, 'ant'))).toThrow('being replaced');
  expect(index.problems.map(({ kind }) => kind)).toEqual(['unsaved', 'full']);
});
