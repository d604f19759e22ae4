import type { DiskShortage } from '#client';
import { describeBytes } from '#contracts';

/** Returns a line for each disk that some work waits for. */
export function diskWaitLines(shortages: readonly DiskShortage[]): string {
  return shortages
    .map(
      ({ work, node_id: node, missing_bytes: bytes }) =>
        `waiting for disk space: the ${work} needs ${describeBytes(bytes)} more on ${node}\n`,
    )
    .join('');
}
