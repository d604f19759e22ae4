import { type CommitSeq, type StreamAppend, streamOffset, type StreamPage } from '#contracts';
import { StreamChanges } from './stream-changes';

// Goal: a live reader skips the read only if the appends are exactly the rest of its stream.

const EPOCH = 5;
const append = (data: string | Buffer, tail: number, epoch = EPOCH): StreamAppend => ({
  data: Buffer.from(data),
  tail,
  epoch,
});

/** Returns the text and the end of the page after one that ends with `last` at position 10. */
function after(appends: readonly (StreamAppend | undefined)[], last = 'a'): unknown {
  const changes = new StreamChanges();
  appends.forEach((one, at) => changes.changed((at + 1) as CommitSeq, one));
  const data = last === '' ? [] : [Buffer.from(last)];
  const page = changes.pageAfter({ next: streamOffset(10, EPOCH), data } as unknown as StreamPage, true);
  return page && [Buffer.concat(page.data).toString(), page.next];
}

test('joins the appends that the last page lacks', () => {
  expect(after([append('a', 10), append('é', 12), append('c', 13)])).toEqual(['éc', streamOffset(13, EPOCH)]);
  expect(after([append('old', 99, EPOCH - 1), append('a', 10)])).toEqual(['', streamOffset(10, EPOCH)]);
});

test.each<[string, readonly (StreamAppend | undefined)[], string?]>([
  ['a gap', [append('b', 12)]],
  ['another change', [append('b', 11), undefined, append('c', 12)]],
  ['a stream that was created again', [append('b', 11, EPOCH + 1)]],
  ['a part of a character', [append(Buffer.from('€').subarray(0, 2), 12)]],
  ['a page without data', [append('b', 11)], ''],
  ['a large append', [append('b'.repeat(9_000), 9_010)]],
  ['many appends', Array.from({ length: 33 }, (_, at) => append('b', 11 + at))],
])('needs a read after %s', (...[, appends, last]) => {
  expect(after(appends, last)).toBeUndefined();
});
