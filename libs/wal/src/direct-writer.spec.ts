// An append must leave the same bytes as a plain write, with direct I/O and without it.
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { seededRandom } from '#testkit';
import { completed, type DiskFile, nodeDisk } from './disk';

const MIB = 1024 * 1024;
const folder = fs.mkdtempSync(join(tmpdir(), 'direct-writer-'));
let files = 0;

afterEach(() => jest.restoreAllMocks());
afterAll(() => fs.rmSync(folder, { recursive: true }));

function fileOfZeros(bytes: number): { path: string; file: DiskFile } {
  const path = join(folder, String(files++));
  fs.writeFileSync(path, Buffer.alloc(bytes));
  return { path, file: nodeDisk.open(path, 'synced') };
}

const append = (file: DiskFile, text: string, position: number): Promise<void> =>
  completed((done) => file.append([Buffer.from(text)], position, done));

const textOf = (path: string): string => fs.readFileSync(path, 'latin1').replace(/\0+$/, '');

/** Gives the next write this result, without writing anything. */
function answerNextWrite(code: string | undefined) {
  return jest.spyOn(fs, 'write').mockImplementationOnce((...args: unknown[]) => {
    const done = args.at(-1) as (error: Error | null, written: number) => void;
    setImmediate(done, code ? Object.assign(new Error(code), { code }) : null, 0);
  });
}

function hasDirectIo(): boolean {
  const { O_CREAT, O_DIRECT, O_WRONLY } = fs.constants;
  try {
    fs.closeSync(fs.openSync(join(folder, 'probe'), O_CREAT | O_WRONLY | O_DIRECT));
    return process.platform === 'linux';
  } catch {
    return false;
  }
}

test.each([1, 2, 3])(
  'appends of any length keep the earlier bytes and the length (seed %i)',
  async (seed) => {
    const random = seededRandom(seed);
    const size = 3 * MIB + random(4_096);
    const opened = fileOfZeros(size);
    let { file } = opened;
    const expected = Buffer.alloc(size);
    let position = 0;
    for (let step = 1; position < size; step++) {
      const toBlockEnd = 4_096 - (position % 4_096);
      const lengths = [1, toBlockEnd, toBlockEnd + 1, 1 + random(900), 1 + random(200_000)];
      const wanted = step === 20 ? MIB + 5 : (lengths[random(lengths.length)] as number);
      const bytes = Buffer.alloc(Math.min(wanted, size - position), `${step},`);
      const cut = random(bytes.length);
      await completed((done) => file.append([bytes.subarray(0, cut), bytes.subarray(cut)], position, done));
      position += bytes.copy(expected, position);

      const from = Math.max(0, position - bytes.length - 5_000);
      const read = Buffer.alloc(Math.min(size, position + 5_000) - from);
      file.read(read, from);
      expect(read.equals(expected.subarray(from, from + read.length))).toBe(true);
      if (random(8) > 0) continue;
      file.close();
      file = nodeDisk.open(opened.path, 'synced');
    }
    file.close();
    expect(fs.readFileSync(opened.path).equals(expected)).toBe(true);
  },
);

test('an append keeps the bytes of a plain write in the same block', async () => {
  const { path, file } = fileOfZeros(8_192);
  await append(file, 'first', 0);
  await completed((done) => file.write([Buffer.from('F')], 0, done));
  await append(file, ' second', 5);
  file.close();
  expect(textOf(path)).toBe('First second');
});

test('two files that are written at once keep their own bytes', async () => {
  const [a, b] = [fileOfZeros(8_192), fileOfZeros(8_192)];
  for (let at = 0; at < 5; at++) await Promise.all([append(a.file, 'a', at), append(b.file, 'b', at)]);
  for (const { file } of [a, b]) file.close();
  expect([textOf(a.path), textOf(b.path)]).toEqual(['aaaaa', 'bbbbb']);
});

(hasDirectIo() ? describe : describe.skip)('with direct I/O', () => {
  test('an append is one write of whole blocks, which the system accepts', async () => {
    const { file } = fileOfZeros(16_384);
    const write = jest.spyOn(fs, 'write');
    await append(file, 'x'.repeat(4_100), 0);
    await append(file, 'y', 4_100);
    file.close();
    expect(write.mock.calls.map((call: unknown[]) => call.slice(3, 5))).toEqual([
      [8_192, 0],
      [4_096, 4_096],
    ]);
  });

  test('after a refused alignment, this and all later appends use the page cache', async () => {
    const { path, file } = fileOfZeros(8_192);
    const write = answerNextWrite('EINVAL');
    await append(file, 'first', 0);
    await append(file, ' second', 5);
    file.close();
    expect(write.mock.calls.filter((call: unknown[]) => call[3] === 4_096)).toHaveLength(1);
    expect(textOf(path)).toBe('first second');
  });

  test('a short write is completed', async () => {
    const { path, file } = fileOfZeros(8_192);
    answerNextWrite(undefined);
    await append(file, 'first', 0);
    file.close();
    expect(textOf(path)).toBe('first');
  });

  test.each(['EIO', 'ENOSPC'])('%s is reported, and the write is not repeated', async (code) => {
    const { path, file } = fileOfZeros(8_192);
    answerNextWrite(code);
    await expect(append(file, 'first', 0)).rejects.toMatchObject({ code });
    file.close();
    expect(textOf(path)).toBe('');
  });
});
