import type { LogEntry, LogIndex } from '#contracts';
import type { StoredGroup, StoredSegment } from './catalog';
import { BackupCorruption } from './errors';
import { decodeSegment, followsEntry } from './segment';
import type { BackupTarget } from './target';

/** Downloads a segment. Rejects with {@link BackupCorruption} unless it has the entries that its key names. */
export async function readSegment(
  target: BackupTarget,
  segment: StoredSegment,
): Promise<readonly LogEntry[]> {
  return entriesIn(await target.get(segment.key), segment);
}

/**
 * Yields the entries after `after`, up to `through`, in order and without duplicates. Throws {@link BackupCorruption} if
 * one is missing, or if an object continues another log than the one before it.
 */
export async function* storedEntries(
  target: BackupTarget,
  { group, segments }: StoredGroup,
  after: LogIndex,
  through: LogIndex,
): AsyncGenerator<readonly LogEntry[]> {
  let previous: LogEntry | undefined;
  for (let at = after; at < through; at = previous?.index ?? through) {
    // The one that reaches furthest, so that overlapping segments are read once.
    const next = segments.findLast(({ first, last }) => first <= at + 1 && last > at);
    if (next === undefined) {
      throw new BackupCorruption(
        `group ${group}`,
        `the log entries from ${at + 1} to ${through} are missing`,
      );
    }
    const bytes = await target.get(next.key);
    const all = await entriesIn(bytes, next);
    if (previous !== undefined && !followsEntry(bytes, all, previous))
      throw new BackupCorruption(next.key, 'continues another history than the entries before it');
    const entries = all.filter(({ index }) => index > at && index <= through);
    previous = entries.at(-1);
    yield entries;
  }
}

async function entriesIn(
  bytes: Uint8Array,
  { key, first, last }: StoredSegment,
): Promise<readonly LogEntry[]> {
  const entries = await decodeSegment(bytes, key);
  if (entries.length !== last - first + 1 || entries.some(({ index }, at) => index !== first + at))
    throw new BackupCorruption(key, 'does not contain the entries that its name promises');
  return entries;
}
