import { type StreamAppend, streamOffset, type StreamPage } from '#contracts';
import { StreamEvents } from './stream-events';

// Goal: a live reader skips the read only if an append is exactly the rest of its stream, and then gets the same events.

const EPOCH = 5;
const append = (data: string | Buffer, tail: number, epoch = EPOCH): StreamAppend => ({
  data: Buffer.from(data),
  tail,
  epoch,
});

function page(text: string, end: number, more = {}): StreamPage {
  const data = text === '' ? [] : [Buffer.from(text)];
  return { next: streamOffset(end, EPOCH), data, isAtEnd: true, ...more } as unknown as StreamPage;
}

/** Returns a reader whose last page ends with `last` at position 10. */
function reader(last = 'a', contentType = 'text/plain', encoding: 'utf8' | 'base64' = 'utf8'): StreamEvents {
  const events = new StreamEvents({ contentType, encoding, cursor: undefined });
  events.ofPage(page(last, 10));
  return events;
}

const withoutCursor = (events: string | undefined) => events?.replace(/"streamCursor":"\d+"/, 'cursor');

test('keeps line breaks and leading spaces inside the data event', () => {
  expect(withoutCursor(reader().ofAppend(append(' b\r\n\nevent: x\r', 24)))).toBe(
    'event: data\ndata:  b\ndata:\ndata:event: x\ndata:\n\n' +
      `event: control\ndata:{"streamNextOffset":"${streamOffset(24, EPOCH)}",cursor,"upToDate":true}\n\n`,
  );
});

test.each([
  ['text', 'é\n', 'a', 'text/plain', 'utf8'],
  ['a line feed after a carriage return', '\nb', '\r', 'text/plain', 'utf8'],
  ['JSON', '{"a":1},2,', ',', 'application/json', 'utf8'],
  ['bytes', '\nb', '\r', 'text/plain', 'base64'],
] as const)('encodes an append of %s like a page', (...[, text, last, contentType, encoding]) => {
  const end = 10 + Buffer.byteLength(text);
  const [pushed, read] = [reader(last, contentType, encoding), reader(last, contentType, encoding)];
  const followsCarriageReturn = last === '\r' && encoding === 'utf8';
  expect(withoutCursor(pushed.ofAppend(append(text, end)))).toBe(
    withoutCursor(read.ofPage(page(text, end, { followsCarriageReturn }))),
  );
  expect(pushed.next).toBe(read.next);
});

test('continues after each append, and skips those that the reader has', () => {
  const events = reader();
  const appends = [append('old', 99, EPOCH - 1), append('a', 10), append('b\r', 12), append('\nc', 14)];
  const lines = appends.map((one) => events.ofAppend(one)?.match(/^data:[^{\n]*$/gm) ?? []);
  expect(lines).toEqual([[], [], ['data:b', 'data:'], ['data:c']]);
  expect(events.next).toBe(streamOffset(14, EPOCH));
});

test.each<[string, StreamAppend, string?]>([
  ['a gap', append('b', 12)],
  ['a stream that was created again', append('b', 11, EPOCH + 1)],
  ['a part of a character', append(Buffer.from('€').subarray(0, 2), 12)],
  ['a page without data', append('b', 11), ''],
  ['a large append', append('b'.repeat(9_000), 9_010)],
])('needs a read after %s', (...[, one, last]) => {
  const events = reader(last);
  expect(events.ofAppend(one)).toBeUndefined();
  expect(events.next).toBe(streamOffset(10, EPOCH));
});
