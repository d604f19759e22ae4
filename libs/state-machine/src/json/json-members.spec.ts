import fc from 'fast-check';
import { encodeUtf8 } from '#codec';
import { fieldsAt, jsonOfFields } from './json-members';

// Goal: splitting a body keeps every name and value. Method: a comparison with JSON.stringify, for texts full of marks.

const text = fc.string({ unit: fc.constantFrom(...'"\\{}[],:aü😀\n'), maxLength: 80, size: 'max' });
const value = fc.oneof(text, fc.jsonValue(), fc.array(text), fc.dictionary(text, text));

test('splits an object into the texts of its members, and joins them again', () => {
  fc.assert(
    fc.property(fc.dictionary(text, value), (object) => {
      const json = JSON.stringify(object);
      const fields = fieldsAt(encodeUtf8(`{"ü":${json},"b":1}`), 6);
      expect([...fields]).toEqual(Object.entries(object).map(([name, one]) => [name, JSON.stringify(one)]));
      expect(jsonOfFields(fields)).toBe(json);
    }),
    { seed: 1, numRuns: 500 },
  );
});

test.each(['1', '"a"', 'null', '[{"a":1}]', '{}'])('finds no members in %s', (json) => {
  expect(fieldsAt(encodeUtf8(json)).size).toBe(0);
});

test.each(['{"a', '{"a":"b', '{"a":["b\\"]}', '{"a":"b\\'])(
  'refuses the unterminated string of %s',
  (json) => {
    expect(() => fieldsAt(encodeUtf8(json))).toThrow('stored body is not valid JSON');
  },
);
