import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { spaceOfSync } from '#volume';

const DISK_SHARE = 1 / 10;
/** A start reads the whole log, so a large disk gets no more. */
const MOST_BYTES = 1_073_741_824;
/** A trimmed log keeps its newest segments. A lower limit would cause one snapshot after another. */
const LEAST_SEGMENTS = 3;

/** Returns the default of `WAL_RETENTION_BYTES`. Each shard has a log of its own. */
export function logBudget(diskBytes: number, segmentBytes: number, shards: number): number {
  const leastBytes = LEAST_SEGMENTS * segmentBytes * shards;
  return Math.min(MOST_BYTES, Math.max(leastBytes, Math.floor(diskBytes * DISK_SHARE)));
}

/** Returns the size of the file system on which a folder is, or will be created; `Infinity` if it reports none. */
export function diskBytesOf(folder: string): number {
  let existing = resolve(folder);
  while (!existsSync(existing) && existing !== dirname(existing)) existing = dirname(existing);
  try {
    return spaceOfSync(existing).totalBytes || Infinity;
  } catch {
    // The start reports a folder that it can't use.
    return Infinity;
  }
}
