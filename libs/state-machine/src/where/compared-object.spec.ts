/** Goal: conditions compare JSON text like parsed values, in one pass. Method: random values, and counted reads. */
import { isDeepStrictEqual } from 'node:util';
import * as fc from 'fast-check';
import { encodeUtf8 } from '#codec';
import { parseExactJson } from '#contracts';
import { meets, parseWhere } from './where';

function conditions(where: unknown) {
  const parsed = parseWhere(where);
  if (parsed.kind !== 'where') throw new Error(parsed.error.reason);
  return parsed.conditions;
}

it('finds arrays and objects equal exactly if their parsed values are', () => {
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 2 },
      fc.constantFrom(1, 'a', null),
      fc.array(tie('value'), { maxLength: 2 }),
      fc.dictionary(fc.constantFrom('a', '"'), tie('value'), { noNullPrototype: true }),
    ),
  }));
  let equal = 0;
  fc.assert(
    fc.property(value, value, (left, right) => {
      const json = encodeUtf8(`[${JSON.stringify(left)},0]`);
      const expected = isDeepStrictEqual(left, right);
      expect(meets(json, 0, conditions({ '$[0]': { eq: right } }))).toBe(expected);
      expect(meets(json, 0, conditions({ '$[0]': { eq: left } }))).toBe(true);
      if (expected && typeof left === 'object') equal++;
    }),
    { seed: 1, numRuns: 3_000 },
  );
  expect(equal).toBeGreaterThan(50);
});

it('compares members in any order, and numbers by their exact value', () => {
  const json = encodeUtf8('[{"a":1.0,"b":[9007199254740993]}]');
  const equals = (text: string) => meets(json, 0, conditions({ '$[0]': { eq: parseExactJson(text) } }));
  expect(['{"b":[9007199254740993],"a":1}', '{"b":[9007199254740992],"a":1}'].map(equals)).toEqual([
    true,
    false,
  ]);
});

it('compares exact integers after the conditions have travelled to another node', () => {
  const sent = conditions({ $: { in: parseExactJson('[{"__proto__":9007199254740993,"a":1.0},false]') } });
  const bodies = [
    '{"a":1,"__proto__":9007199254740993}',
    '{"a":1,"__proto__":9007199254740992}',
    'false',
    'true',
    'null',
  ];
  for (const where of [sent, JSON.parse(JSON.stringify(sent)) as typeof sent]) {
    const results = bodies.map((body) => meets(encodeUtf8(`${body},`), 0, where));
    expect(results).toEqual([true, false, true, false, false]);
  }
});

it.each([
  ['names', '{"a":', '}', '.a'],
  ['indexes from the end', '[', ']', '[-1]'],
])('reads a body only a few times for 32 conditions on nested %s', (_, open, close, step) => {
  const json = encodeUtf8(`[${open.repeat(100)}[${'[0],'.repeat(5_000)}0]${close.repeat(100)}]`);
  let reads = 0;
  const counted = new Proxy(json, {
    get: (target, name): unknown => {
      reads++;
      const value: unknown = Reflect.get(target, name);
      return typeof value === 'function' ? (value as () => unknown).bind(target) : value;
    },
  });
  const paths = Array.from({ length: 32 }, (_, at) => [`$[0]${step.repeat(68 + at)}`, { ne: [1] }]);
  expect(meets(counted, 0, conditions(Object.fromEntries(paths)))).toBe(true);
  expect(reads).toBeLessThan(5 * json.length);
});
