import fc from 'fast-check';
import { isWithinDoubles, parseExactJson, stringifyExactJson, toDoubles, withDoubles } from './exact-json';
import { compareNumbers, type JsonNumber } from './json-number';

const SEED = { seed: 32, numRuns: 500 };
const numberText = fc.oneof(
  fc.stringMatching(/^-?(0|[1-9]\d{0,22})(\.\d{1,20})?([eE][+-]?\d{1,2})?$/),
  fc.stringMatching(/^-?0(\.0{1,8}\d{0,3})?$/),
  fc.double({ noNaN: true, noDefaultInfinity: true }).map(String),
);
const { json } = fc.letrec<{ json: string }>((tie) => ({
  json: fc.oneof(
    { maxDepth: 3 },
    numberText,
    fc.constantFrom('null', 'true', '"1.0"', '"a\\"1.0\\\\"', '"\\\\"'),
    fc.array(tie('json'), { maxLength: 4 }).map((items) => `[${items.join()}]`),
    fc
      .uniqueArray(fc.tuple(fc.constantFrom('a', '__proto__', 'toJSON', '1.0'), tie('json')), {
        selector: ([key]) => key,
      })
      .map((members) => `{${members.map(([key, value]) => `"${key}":${value}`).join()}}`),
  ),
}));
const number = (text: string) => parseExactJson(text) as number | JsonNumber;

describe('exact JSON', () => {
  it('returns any compact JSON unchanged, and has the doubles of JSON.parse', () => {
    fc.assert(
      fc.property(json, (text) => {
        expect(stringifyExactJson(parseExactJson(text))).toBe(text);
        expect(JSON.stringify(withDoubles(parseExactJson(text)))).toBe(JSON.stringify(JSON.parse(text)));
      }),
      SEED,
    );
  });

  it('reads the output of JSON.stringify as JSON.parse does, so that old logs have the same results', () => {
    fc.assert(
      fc.property(fc.double({ noNaN: true, noDefaultInfinity: true }), (value) => {
        expect(typeof parseExactJson(JSON.stringify(value))).toBe('number');
      }),
      SEED,
    );
  });

  it.each([
    ['{"a":1.0,"a":1,"b":2,"b":2.0}', '{"a":1,"b":2.0}'],
    ['{"a":[1.0,2.0],"\\u0061":[1],"b":{"c":1.0},"b":null}', '{"a":[1],"b":null}'],
    ['{"a":{"length":1.0},"a":[],"b":{"__proto__":{"x":1.0}},"b":{}}', '{"a":[],"b":{}}'],
    [' { "a" : [ "b" , 1.0 ] , "a" : [ 1.0 , "b" ] } ', '{"a":[1.0,"b"]}'],
  ])('keeps the last of two members with one name in %s', (text, expected) => {
    expect(stringifyExactJson(parseExactJson(text))).toBe(expected);
  });

  it('orders neighbouring integers of any size exactly', () => {
    const integer = fc.bigInt({ min: -(2n ** 80n), max: 2n ** 80n });
    fc.assert(
      fc.property(integer, fc.integer({ min: -3, max: 3 }), (left, step) => {
        expect(Math.sign(compareNumbers(number(`${left + BigInt(step)}`), number(`${left}.0`)))).toBe(
          Math.sign(step),
        );
      }),
      SEED,
    );
  });

  it.each([
    ['1', '1.0'],
    ['0', '-0'],
    ['1e+21', '1000000000000000000000'],
    ['9007199254740993', '9.007199254740993e15'],
    ['0.1', '0.10000000000000001'],
  ])('compares %s and %s as equal', (left, right) => {
    expect(compareNumbers(number(left), number(right))).toBe(0);
  });

  it.each([
    ['[1.50,-0,0e5,10E-1,1e-05]', true],
    ['{"a":[9007199254740993]}', false],
    ['0.10000000000000001', false],
    ['1e-400', false],
    ['[1.0,4.1e-324,1.0]', false],
  ])('tells whether doubles keep the values of %s', (text, expected) => {
    expect(isWithinDoubles(parseExactJson(text))).toBe(expected);
    expect(toDoubles(parseExactJson(text)).isExact).toBe(expected);
  });
});
