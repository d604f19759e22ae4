import { verifyLog } from '#wal';
import type { SimDisk } from '../sim-disk';
import type { SeededStream } from './random';

export const LOG_FOLDER = 'wal';

/** More bytes than the log ever writes at once in a run. */
const NEWEST_RECORDS_BYTES = 6_000;

function segmentsOf(disk: SimDisk): readonly string[] {
  return disk
    .files()
    .filter((path) => /^wal\/[^/]+\.wal$/.test(path))
    .sort();
}

const usedBytes = (bytes: Uint8Array): number => bytes.findLastIndex((byte) => byte !== 0) + 1;

/**
 * Flips a bit in synced data, but not in the newest records. There, a corrupt last record looks like one that was torn by a
 * crash, so a single machine can't detect the corruption. Returns whether it did.
 */
export function flipBit(disk: SimDisk, random: SeededStream): boolean {
  const segments = segmentsOf(disk);
  if (segments.length === 0) return false;
  const path = random.pick(segments);
  const safe = usedBytes(disk.contents(path)) - (path === segments.at(-1) ? NEWEST_RECORDS_BYTES : 0);
  if (safe > 0) disk.corrupt(path, random.below(safe), 1 << random.below(8));
  return safe > 0;
}

/** Zeroes the newest votes and entries of a closed log, if its next start can detect that. Returns whether it did. */
export function loseNewestRecords(disk: SimDisk, random: SeededStream): boolean {
  const path = segmentsOf(disk).at(-1);
  if (path === undefined) return false;
  const bytes = disk.contents(path);
  bytes.fill(0, random.below(usedBytes(bytes) + 1));
  const trial = disk.copy();
  trial.place(path, bytes);
  if (verifyLog(LOG_FOLDER, trial).damage?.kind !== 'corruption') return false;
  disk.place(path, bytes);
  return true;
}
