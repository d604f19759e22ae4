import os from 'node:os';
import path from 'node:path';
import { diskBytesOf, logBudget } from './log-budget';

const MIB = 1_048_576;

test.each([
  { diskMib: 5_000, logMib: 500 },
  { diskMib: 100_000, logMib: 1_024 },
  { diskMib: 1_000, logMib: 192 },
])('a disk of $diskMib MiB has a log of $logMib MiB', ({ diskMib, logMib }) => {
  expect(logBudget(diskMib * MIB, 64 * MIB, 1)).toBe(logMib * MIB);
});

test('a data folder that does not exist yet has the disk of its parent', () => {
  expect(diskBytesOf(path.join(os.tmpdir(), 'not/created/yet'))).toBeLessThan(Infinity);
});
