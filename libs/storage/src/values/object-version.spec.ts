/** Goal: the scan finds exactly the large members of any body, and ends on any bytes. Method: compares with `JSON.stringify`. */
import fc from 'fast-check';
import { propertyRuns } from '#testkit';
import { largeMembers } from './object-version';
import { LARGE_VALUE_BYTES } from './reference';

const token = fc.constantFrom(
  '"',
  '\\',
  '\\\\',
  ',',
  ':',
  '{',
  '}',
  '[',
  ']',
  'é',
  'x'.repeat(47),
  'y'.repeat(700),
);
const text = fc.array(token, { maxLength: 40, size: 'max' }).map((tokens) => tokens.join(''));
const member = fc.oneof(
  text,
  fc.jsonValue(),
  fc.array(text),
  fc.dictionary(text, fc.array(text, { maxLength: 2 })),
);

test('the members of 2 KiB and more are found', () => {
  fc.assert(
    fc.property(fc.dictionary(text, member), (body) => {
      const row = Buffer.from(`"{${JSON.stringify(body)},"tags":{}`);
      const spans = largeMembers(row, [2, row.length - ',"tags":{}'.length]);
      const members = Object.values(body).map((value) => JSON.stringify(value));
      expect(spans.map((span) => row.toString('utf8', ...span))).toEqual(
        members.filter((json) => Buffer.byteLength(json) >= LARGE_VALUE_BYTES),
      );
    }),
    propertyRuns(1, 1_000),
  );
});

test.each(['["LONG","LONG"]', '"LONG"', '{"a":"LONG', '{"a":"LONG\\', '{"a":["LONG"'])(
  '%s has none',
  (body) => {
    const row = Buffer.from(body.replaceAll('LONG', 'x'.repeat(3_000)));
    expect(largeMembers(row, [0, row.length + 10])).toEqual([]);
  },
);
