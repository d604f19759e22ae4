import { readFileSync, readdirSync } from 'node:fs';
import path from 'node:path';
import { Readable } from 'node:stream';
import { hasIntactBlocks } from './part-checksums';

const FOLDER = path.join(__dirname, '../../../e2e/fixtures/data-formats/7/data/snapshots');
const PART = readFileSync(
  path.join(
    FOLDER,
    readdirSync(FOLDER).find((name) => name.endsWith('.group-0'))!,
  ),
);

function check(bytes: Buffer, chunkBytes = 1_000): Promise<boolean> {
  const count = Math.ceil(bytes.length / chunkBytes);
  const chunks = Array.from({ length: count }, (_, at) =>
    bytes.subarray(at * chunkBytes, (at + 1) * chunkBytes),
  );
  return hasIntactBlocks(Readable.from(chunks));
}

/** Goal: a stream is accepted exactly if it is the whole part. Method: the part of a stored fixture, with each possible change. */
describe('the stream of a part', () => {
  test.each([1, 17, Infinity])('is intact in chunks of %d bytes', async (chunkBytes) => {
    expect(await check(PART, Math.min(chunkBytes, PART.length))).toBe(true);
  });

  test('is corrupt after a cut, a flipped bit or an addition', async () => {
    for (let at = 0; at < PART.length; at++) {
      const flipped = Buffer.from(PART);
      flipped[at]! ^= 1;
      expect([at, await check(PART.subarray(0, at)), await check(flipped)]).toEqual([at, false, false]);
    }
    expect(await check(Buffer.concat([PART, Buffer.of(0)]))).toBe(false);
  });
});
