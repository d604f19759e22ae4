import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { NodeOptions } from '#replication';

/**
 * Keeps the milliseconds that a test clock has skipped in the data folder. The file needs no sync: if it is lost or outdated,
 * the clock continues from the newest time in the logs.
 */
export async function openSkippedTime(dataDir: string): Promise<NodeOptions['testClock']> {
  const path = join(dataDir, 'test-clock');
  const storedMs = existsSync(path) ? Number(await readFile(path, 'utf8')) : 0;
  return {
    skippedMs: Number.isSafeInteger(storedMs) && storedMs > 0 ? storedMs : 0,
    save: (skippedMs) => writeFile(path, `${skippedMs}\n`),
  };
}
