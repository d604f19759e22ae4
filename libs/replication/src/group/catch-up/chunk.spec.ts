import { RowJoiner, splitRows, type Row } from './chunk';

/** Goal: a snapshot can contain rows of any size. Method: a value larger than a frame, between small ones. */
test('a value larger than a frame is sent in pieces and joined again', () => {
  const large = new Uint8Array(30_000_000).fill(7);
  const rows: Row[] = [1, 2, 3].map((key) => [Uint8Array.of(key), key === 2 ? large : Uint8Array.of(key)]);
  const pieces = [...splitRows(rows)];
  expect(pieces.map(([key, value]) => [key[0], value.length < 13_000_000])).toEqual(
    [1, 2, 2, 2, 3].map((key) => [key, true]),
  );
  const joiner = new RowJoiner();
  const joined = new Map<number | undefined, Uint8Array>();
  // In the worst case each piece arrives in a chunk of its own.
  for (const piece of pieces) for (const [key, value] of joiner.join([piece])) joined.set(key[0], value);
  expect(joiner.count).toBe(3);
  expect(Buffer.compare(joined.get(2) ?? Uint8Array.of(), large)).toBe(0);
});
