import { readApplied } from '../rows/counters';
import { expiryRange, readExpiryKey } from '../store/keys';
import { ExpiryKind, Table } from '../store/format';
import type { StateReader, WriteSet } from '../store/state-reader';

export interface Expiry {
  readonly atMs: number;
  /** It is a `not_before`, such as the end of a run's sleep, for which a client waits. */
  readonly isTimer: boolean;
}

/** The last millisecond that an expiry row can represent. */
const LAST_MS = 2 ** 48 - 2;

/**
 * Returns when the next row expires, in milliseconds since 1970. The leader then proposes an expire command. Without
 * `throughMs`, the search passes the deleted rows of all released leases.
 */
export function nextExpiryMs(reader: StateReader, throughMs = LAST_MS): number | undefined {
  return nextExpiry(reader, throughMs)?.atMs;
}

export function nextExpiry(reader: StateReader, throughMs: number): Expiry | undefined {
  const { expiryFromMs } = readApplied(reader);
  if (throughMs < expiryFromMs) return undefined;
  for (const [key] of reader.scan({ ...expiryRange(expiryFromMs, Math.floor(throughMs)), limit: 1 })) {
    const { expiresAtMs, kind } = readExpiryKey(key);
    return { atMs: expiresAtMs, isTimer: kind === ExpiryKind.notBefore };
  }
  return undefined;
}

/** Returns the earliest timer that a write has set; `Infinity` if there is none. */
export function firstTimerMs({ puts }: WriteSet): number {
  let firstMs = Infinity;
  for (const [key] of puts) {
    if (key[0] !== Table.expiryIndex) continue;
    const { expiresAtMs, kind } = readExpiryKey(key);
    if (kind === ExpiryKind.notBefore) firstMs = Math.min(firstMs, expiresAtMs);
  }
  return firstMs;
}
