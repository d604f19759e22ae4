import { parseJson } from '#client';
import { differences, excerpts, preview } from './json';

it('finds changed fields, also with names of inherited properties', () => {
  expect(differences({ a: [1, 2], b: {}, c: null }, { a: [1], b: [], c: null, toString: 1 }, 9)).toEqual([
    { path: 'a[1]', before: 2 },
    { path: 'b', before: {}, after: [] },
    { path: 'toString', after: 1 },
  ]);
  expect(differences([1, 2, 3], [], 2)).toHaveLength(2);
});

it('shows the changed part of long texts', () => {
  const same = 'x'.repeat(1_000);
  expect(excerpts({ path: '', before: `${same}a`, after: `${same}b` }, 8)).toEqual(['"…xxa"', '"…xxb"']);
});

it('shows and compares numbers as written', () => {
  const [before, after] = ['[1187340923451236419,1.0,2.0]', '[1187340923451236418,1,2.0]'].map((text) =>
    parseJson(text, true),
  );
  expect(preview(before)).toBe('[1187340923451236419, 1.0, 2.0]');
  expect(differences(before, after, 9).map(({ path }) => path)).toEqual(['[0]', '[1]']);
});

it('bounds previews', () => {
  const long = 'x'.repeat(1_000);
  for (const value of [long, [...long], { [long]: long }, JSON.parse('['.repeat(256) + ']'.repeat(256))])
    expect(preview(value).length).toBeLessThan(100);
});
