import type { LogIndex } from '#contracts';
import { keysBefore, type StoredGroup } from './catalog';
import { segmentKey } from './keys';
import { decodeSegment, encodeSegment } from './segment';
import { putVerified, type BackupTarget } from './target';

/** Deletes the objects and entries of a group that no moment from `fromMs` on needs. Returns whether there were any. */
export async function prune(
  target: BackupTarget,
  root: string,
  stored: StoredGroup,
  fromMs: number,
): Promise<boolean> {
  const base = stored.snapshots.findLast(({ isComplete, createdMs }) => isComplete && createdMs <= fromMs);
  if (base === undefined) return false;
  const old = keysBefore(stored, base.index);
  const partlyOld = stored.segments.filter(({ first, last }) => first <= base.index && last > base.index);
  for (const key of old) await target.remove(key);
  for (const { key, last } of partlyOld) {
    // In a quiet group, this object stays the newest one, and its older entries may have been erased since.
    const entries = await decodeSegment(await target.get(key), key);
    const needed = await encodeSegment(entries.filter(({ index }) => index > base.index));
    await putVerified(target, segmentKey(root, stored.group, (base.index + 1) as LogIndex, last), needed);
    await target.remove(key);
  }
  return old.length + partlyOld.length > 0;
}

/** Returns the keys of all data of a group. */
export const keysOf = (stored: StoredGroup): readonly string[] => [
  ...keysBefore(stored, Infinity as LogIndex),
  ...stored.leftovers,
];
