/** Goal: space is counted in blocks, not in transfers. Method: a real volume, whose `bsize` is reported as on virtiofs. */
import childProcess from 'node:child_process';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { spaceOf, spaceOfSync } from './space';

const testOnLinux = (name: string, run: () => unknown) =>
  process.platform === 'linux' ? test(name, run) : test.skip('left out: it needs Linux', () => undefined);
const real = fs.statfsSync(tmpdir());
const stats = { type: real.type, blocks: 1_000, bavail: 10, bsize: 256 * real.bsize } as fs.StatsFs;

afterEach(() => jest.restoreAllMocks());

testOnLinux('a large transfer size does not enlarge a volume, and only one process is started', async () => {
  jest.spyOn(fs, 'statfsSync').mockReturnValue(stats);
  jest.spyOn(fs.promises, 'statfs').mockResolvedValue(stats);
  const spawned = jest.spyOn(childProcess, 'spawnSync');
  const expected = { freeBytes: 10 * real.bsize, totalBytes: 1_000 * real.bsize };
  expect([spaceOfSync(tmpdir()), await spaceOf(tmpdir())]).toEqual([expected, expected]);
  expect(spawned).toHaveBeenCalledTimes(1);
});

testOnLinux('if stat fails, the reported size counts, with a warning', () => {
  jest.spyOn(fs, 'statfsSync').mockReturnValue({ ...stats, bsize: 65_536 });
  const warned = jest.spyOn(process, 'emitWarning').mockReturnValue();
  expect(spaceOfSync(`${tmpdir()}/no such folder`).freeBytes).toBe(655_360);
  expect(warned).toHaveBeenCalledWith(expect.stringContaining('may be overestimated'));
});
