import { readApplied } from '../rows/counters';
import { expiryRange, readExpiryKey } from '../store/keys';
import type { StateReader } from '../store/state-reader';

/** The last millisecond that an expiry row can represent. */
const LAST_MS = 2 ** 48 - 2;

/** Returns when the next row expires, in milliseconds since 1970. The leader then proposes an expire command. */
export function nextExpiryMs(reader: StateReader): number | undefined {
  const { expiryFromMs } = readApplied(reader);
  for (const [key] of reader.scan({ ...expiryRange(expiryFromMs, LAST_MS), limit: 1 })) {
    return readExpiryKey(key).expiresAtMs;
  }
  return undefined;
}
