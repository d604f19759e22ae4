import { fullFileBytes } from './value-files';

/** The need for space. `awaited`: a copy waits for room. `low`: the node refuses writes. */
export type Pressure = 'none' | 'awaited' | 'low';

/** The share of all bytes that may be dead. With less, the same values would be moved more often. */
const TOLERATED: Record<Pressure, number> = { none: 1 / 5, awaited: 1 / 16, low: 1 / 64 };
/** Each snapshot and each restart completes a file early. Such files are joined once there are this many. */
const SMALL_FILES = { count: 32, share: 1 / 16 };

export interface FileUse {
  readonly file: number;
  readonly liveBytes: number;
  readonly deadBytes: number;
  /** Whether a snapshot has the file. Emptying it then takes room until that snapshot is deleted. */
  readonly isShared: boolean;
}

/** Returns the files that are worth emptying, the most rewarding first. */
export function filesToEmpty(files: readonly FileUse[], pressure: Pressure): readonly FileUse[] {
  const totalBytes = files.reduce((sum, file) => sum + bytesOf(file), 0);
  let deadBytes = files.reduce((sum, file) => sum + file.deadBytes, 0);
  const chosen = new Set<FileUse>();
  for (const file of files.toSorted((left, right) => liveShare(left) - liveShare(right))) {
    const tolerated = TOLERATED[file.isShared ? 'none' : pressure];
    const isExcess = deadBytes > totalBytes * tolerated && 1 - liveShare(file) > tolerated;
    if (file.liveBytes > 0 && !isExcess) continue;
    chosen.add(file);
    deadBytes -= file.deadBytes;
  }
  const small = files.filter((file) => bytesOf(file) < fullFileBytes(totalBytes) * SMALL_FILES.share);
  // The smallest first, so that little room still suffices for two.
  if (small.length >= SMALL_FILES.count && pressure === 'none')
    for (const file of small.sort((left, right) => left.liveBytes - right.liveBytes)) chosen.add(file);
  return [...chosen];
}

/**
 * Returns the first files whose live values fit. Those of shared files must also fit into `lastingBytes`.
 *
 * Invariant: emptying the result frees dead bytes or reduces the number of files, so a collection always ends.
 */
export function thatFit(
  files: readonly FileUse[],
  room: Record<'temporaryBytes' | 'lastingBytes', number>,
): readonly FileUse[] {
  let takenBytes = 0;
  const fitting = files.filter(({ liveBytes, isShared }) => {
    const roomBytes = isShared ? Math.min(room.temporaryBytes, room.lastingBytes) : room.temporaryBytes;
    if (liveBytes > 0 && takenBytes + liveBytes > roomBytes) return false;
    takenBytes += liveBytes;
    return true;
  });
  return fitting.length > 1 || fitting.some(freesRoom) ? fitting : [];
}

/** Whether it is worth emptying this file alone. Otherwise a new file would only take its place. */
export function freesRoom({ liveBytes, deadBytes }: FileUse): boolean {
  return deadBytes > 0 || liveBytes === 0;
}

function bytesOf({ liveBytes, deadBytes }: FileUse): number {
  return liveBytes + deadBytes;
}

function liveShare(file: FileUse): number {
  return file.liveBytes / (bytesOf(file) || 1);
}
