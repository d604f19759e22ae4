import { createHash } from 'node:crypto';
import { deflateRawSync } from 'node:zlib';
import { SimDisk } from '#testkit';
import { inflate, withoutCompression } from './compression';
import { PartFile } from './part-file';

const random = (outputLength: number): Buffer => createHash('shake128', { outputLength }).digest();

test.each([0, 1, 65_535, 65_536, 200_000])('zlib reads %d bytes without compression', (length) => {
  const bytes = length === 0 ? Buffer.of() : random(length);
  expect(bytes.equals(inflate(withoutCompression(bytes), length))).toBe(true);
});

test('a part compresses few pieces of random text, and all others once that has ended', async () => {
  const disk = new SimDisk();
  disk.createFolder('parts', () => undefined);
  const working = setInterval(() => disk.runAll(), 0);
  disk.runAll();
  const deflate = jest.fn((bytes: Uint8Array) => Promise.resolve(deflateRawSync(bytes)));
  const part = new PartFile({
    disk,
    path: 'parts/a',
    snapshotId: 'a',
    compression: { deflate },
  });
  const compressedOf = async (text: string): Promise<number> => {
    deflate.mockClear();
    for (let at = 0; at < 100; at++) await part.write({ bytes: Buffer.from(text), rows: 1, isLast: false });
    return deflate.mock.calls.length;
  };
  expect(await compressedOf(random(3_000).toString('base64'))).toBeLessThan(10);
  await compressedOf('words '.repeat(500));
  expect(await compressedOf('words '.repeat(500))).toBe(100);
  await part.close();
  clearInterval(working);
});
