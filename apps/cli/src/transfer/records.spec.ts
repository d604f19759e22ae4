import { ChunkDecoder, stringifyExactJson } from '#contracts';
import { readRecords } from './records';

// Goal: every usual form of a file gives the same records, and a mistake has its line. Method: read each form in parts of
// several sizes.

const RECORDS = ['{"id":"a]}\\"","n":12345678901234567890}', '{"id":"é😀","list":[{"n":1.0}]}'];

async function read(content: string | Buffer, size: number): Promise<string[]> {
  const bytes = Buffer.from(content);
  async function* chunks() {
    const decoder = new ChunkDecoder();
    for (let at = 0; at < bytes.length; at += size)
      yield* decoder.add(await Promise.resolve(bytes.subarray(at, at + size)));
    yield* decoder.add(undefined);
  }
  const seen: string[] = [];
  try {
    for await (const { value } of readRecords(chunks())) seen.push(stringifyExactJson(value));
  } catch (error) {
    seen.push((error as Error).message);
  }
  return seen;
}

describe.each([1, 7, 65_536])('in parts of %i bytes', (size) => {
  test.each<[string, string | Buffer]>([
    ['JSON Lines', `${RECORDS.join('\n')}\n`],
    ['a byte order mark, CRLF and empty lines', `\uFEFF\r\n${RECORDS.join('\r\n \r\n')}`],
    ['CR', RECORDS.join('\r')],
    ['UTF-16', Buffer.from(`\uFEFF${RECORDS.join('\r\n')}`, 'utf16le')],
    ['an array on one line', `[${RECORDS.join(',')}]`],
    ['an indented array', `[\n  ${RECORDS.join(',\n  ').replaceAll('{"id"', '{\n"id"')}\n]\n`],
    ['indented objects', RECORDS.join('\n').replaceAll('{"id"', '{\n  "id"')],
  ])('reads %s', async (_, content) => {
    expect(await read(content, size)).toEqual(RECORDS);
  });

  test.each<[string | Buffer, string]>([
    ['{}\n{"a":1\n{}\n', 'line 2, column 7'],
    ['{}\n{"a":"b\n{}\n', 'line 2'],
    ['{}\r\n\r\n  {"a":x}\r\n', 'line 3, column 8'],
    ['{}\nid,name\n', 'line 2, column 1'],
    ['[{},\n {"a":NaN}]', 'line 2, column 7'],
    ['[{}\n{}]', 'line 2, column 1: a comma is missing'],
    ['[{},', 'the array is not closed'],
    ['[{}]\n[{}]', 'line 2, column 1: text follows'],
    [Buffer.from('{}\n{"a":"Müller"}\n', 'latin1'), 'line 2: a byte is not valid UTF-8'],
  ])('yields the first record of %j, and then reports %s', async (content, message) => {
    expect(await read(content, size)).toEqual(['{}', expect.stringContaining(message)]);
  });
});
