import fc from 'fast-check';
import { stringifyExactJson } from './exact-json';
import { readJson } from './read-json';
import { InputError } from './read-text';

const TEXT = '{"name":"Müller 😀","id":1234567890123456789,"ratio":1.0}';
const utf16le = (text: string) => Buffer.from(text, 'utf16le');

describe('readJson', () => {
  it.each([
    ['UTF-8', Buffer.from(TEXT)],
    ['UTF-8 with a byte order mark and CRLF', Buffer.from(`\ufeff${TEXT}\r\n`)],
    ['a string with a byte order mark', `\ufeff${TEXT}`],
    ['UTF-16 from PowerShell', utf16le(`\ufeff${TEXT}\r\n`)],
    ['UTF-16 without a byte order mark', utf16le(TEXT)],
    ['big-endian UTF-16', utf16le(`\ufeff${TEXT}`).swap16()],
    ['big-endian UTF-16 without a byte order mark', utf16le(TEXT).swap16()],
  ])('reads %s like the clean form', (_name, input) => {
    expect(stringifyExactJson(readJson(input, { exact: true }))).toBe(TEXT);
  });

  it('keeps numbers as written only inside the named members', () => {
    const value = readJson('{"limit":1.0,"ops":[{"body":{"n":1.0}}]}', { exact: new Set(['body']) });
    expect(stringifyExactJson(value)).toBe('{"limit":1,"ops":[{"body":{"n":1.0}}]}');
  });

  it.each([
    [Buffer.from('{\n"name":"Müller"}', 'latin1'), /^line 2, column 10: the byte 0xFC .*UTF-8.*Windows-1252/],
    [Buffer.from('"naïve"', 'latin1'), /^line 1, column 4: the byte 0xEF /],
    [Buffer.from('"😀').subarray(0, 4), /^line 1, column 2: the byte 0xF0 .*cut off/],
    [utf16le('\ufeff"a"').subarray(0, 7), /column 3: the UTF-16 text ends inside a character/],
    [Buffer.from([0xff, 0xfe, 0, 0, 0x31, 0, 0, 0]), /UTF-32/],
    ['', /the text is empty/],
    ['{"a":[1,{"b":"c', /column 16: the JSON is incomplete/],
    ['{\r\n  "a": 1,\r\n}', /^line 2, column 9: JSON allows no comma after the last item/],
    ['{"a":1 "b":2}', /column 8: expected a comma or }/],
    ['{"a" 1}', /column 6: expected a colon/],
    ['```json\n{}\n```', /column 1: .*Markdown/],
    ['{a:1}', /column 2: expected a name in double quotes/],
    ['{“a”:1}', /column 2: .*straight double quotes/],
    ['[1, // one\n2]', /column 5: JSON has no comments/],
    ['{"a":\u00a01}', /column 6: .*no-break space/],
    ['{"a":True}', /column 6: .*true, false and null/],
    ['{"a":NaN}', /column 6: NaN is not a JSON number/],
    ['[-Infinity]', /column 2: Infinity is not a JSON number/],
    ['[1e400]', /column 2: the number is out of range/],
    ['[007]', /column 2: this is not a JSON number/],
    ['"C:\\Users"', /column 4: this is not an escape/],
    ['"a\nb"', /column 3: a string has a line break/],
    ['{}\n{"a":[]}', /^line 2, column 1: more text follows/],
    ['['.repeat(256), /incomplete/],
    ['['.repeat(100_000), /nested deeper than 256 levels/],
  ])('names the position and the cause of problem %#', (input, message) => {
    expect(() => readJson(input)).toThrow(message);
  });

  it('throws nothing but an InputError with a position for edited JSON', () => {
    const edit = fc.tuple(fc.json({ maxDepth: 3 }), fc.nat(), fc.uint8Array({ maxLength: 2 }), fc.nat(2));
    fc.assert(
      fc.property(edit, ([text, position, inserted, removed]) => {
        const bytes = Buffer.from(text);
        const at = position % bytes.length;
        try {
          readJson(Buffer.concat([bytes.subarray(0, at), inserted, bytes.subarray(at + removed)]));
        } catch (error) {
          expect(error).toBeInstanceOf(InputError);
          expect((error as Error).message).toMatch(/^line \d+, column [1-9]\d*: \w/);
        }
      }),
      { seed: 32, numRuns: 2_000 },
    );
  });
});
