/** Goal: every form in which Node and RocksDB report a full disk or an exhausted quota is recognised, and no other error. */
import { constants } from 'node:os';
import { isDiskFull } from './disk-full';

const { EDQUOT, EIO } = constants.errno;
const unnamed = `Unknown system error -${EDQUOT}`;

test.each([
  { code: 'ENOSPC' },
  { code: 'EDQUOT' },
  { code: 'UNKNOWN', errno: -EDQUOT, message: 'UNKNOWN: unknown error, write' },
  new Error(`${unnamed}: ${unnamed}, write`),
  new Error('IO error: No space left on device: While appending to file'),
  new Error('IO error: While appending to file: 000010.sst: Disk quota exceeded'),
  new Error('IO error: While appending to file: 000010.sst: Disc quota exceeded'),
  'IO error: While appending to file: 000010.sst: Quota exceeded',
])('%p is a full disk', (error) => {
  expect(isDiskFull(error)).toBe(true);
});

test.each([
  { code: 'EIO', errno: -EIO, message: 'EIO: i/o error, write' },
  { code: 'quota_exceeded', message: 'quota exceeded' },
  new Error(`${unnamed}0`),
  undefined,
])('%p is not', (error) => {
  expect(isDiskFull(error)).toBe(false);
});
