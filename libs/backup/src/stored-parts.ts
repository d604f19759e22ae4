import { open } from 'node:fs/promises';
import type { GroupId } from '#contracts';
import type { StoredSnapshot } from './catalog';
import { pieceKey, type Revision, type SnapshotName } from './keys';
import { putVerified, type BackupTarget } from './target';

/** Maximum size of an object, before compression. */
export const OBJECT_BYTES = 8 * 1024 * 1024;
/** The count in the keys of all pieces but the last, because a stream has no size in advance. */
const MORE_PIECES = 0;

/**
 * Uploads a part from a stream of its file, and resolves with the keys of its pieces. If the stream throws, the part stays
 * incomplete: the last piece is only stored after the end of the stream.
 */
export async function uploadPart(
  { target, root, group }: { readonly target: BackupTarget; readonly root: string; readonly group: GroupId },
  name: SnapshotName & { readonly revision?: Revision },
  file: AsyncIterable<Uint8Array>,
): Promise<readonly string[]> {
  const keys: string[] = [];
  const piece = Buffer.allocUnsafe(OBJECT_BYTES);
  let filled = 0;
  const store = async (count: number): Promise<void> => {
    const key = pieceKey(root, group, name, keys.length, count);
    await putVerified(target, key, piece.subarray(0, filled));
    keys.push(key);
    filled = 0;
  };
  for await (const chunk of file) {
    for (let at = 0; at < chunk.length;) {
      if (filled === OBJECT_BYTES) await store(MORE_PIECES);
      const fitting = chunk.subarray(at, at + OBJECT_BYTES - filled);
      piece.set(fitting, filled);
      filled += fitting.length;
      at += fitting.length;
    }
  }
  await store(keys.length + 1);
  return keys;
}

/** Joins the pieces of a part in a new file, without verifying it. */
export async function downloadPart(
  target: BackupTarget,
  { pieces }: StoredSnapshot,
  path: string,
  onPiece: (at: number) => void = () => undefined,
): Promise<void> {
  const file = await open(path, 'wx');
  try {
    for (const [at, key] of pieces.entries()) {
      onPiece(at);
      await file.writeFile(await target.get(key));
    }
  } finally {
    await file.close();
  }
}
