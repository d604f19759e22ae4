import { open } from 'node:fs/promises';
import type { GroupId } from '#contracts';
import type { StoredSnapshot } from './catalog';
import { pieceKey, type Revision, type SnapshotName } from './keys';
import { putVerified, type BackupTarget } from './target';

/** Maximum size of an object, before compression. */
export const OBJECT_BYTES = 8 * 1024 * 1024;

/**
 * Uploads the file of a snapshot's part, and resolves with the keys of its pieces. If the file is deleted or replaced
 * during the upload, removes the pieces and rejects: it may contain data that had to be erased.
 */
export async function uploadPart(
  {
    target,
    clusterId,
    group,
  }: { readonly target: BackupTarget; readonly clusterId: string; readonly group: GroupId },
  name: SnapshotName & { readonly revision?: Revision },
  { path, bytes }: { readonly path: string; readonly bytes: number },
): Promise<readonly string[]> {
  const count = Math.ceil(bytes / OBJECT_BYTES);
  const keys = Array.from({ length: count }, (_, at) => pieceKey(clusterId, group, name, at, count));
  for (const [at, key] of keys.entries()) {
    const piece = await readPiece(path, at * OBJECT_BYTES, bytes);
    if (piece === undefined) {
      for (const stored of keys.slice(0, at)) await target.remove(stored);
      throw new Error(`the snapshot ${name.snapshotId} was deleted or rewritten during its upload`);
    }
    await putVerified(target, key, piece);
  }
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

/** Opens the file for each piece, so that a deleted snapshot is noticed. Returns `undefined` unless it has this size. */
async function readPiece(path: string, position: number, bytes: number): Promise<Uint8Array | undefined> {
  const file = await open(path, 'r').catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined;
    throw error;
  });
  try {
    if (file === undefined || (await file.stat()).size !== bytes) return undefined;
    const piece = new Uint8Array(Math.min(OBJECT_BYTES, bytes - position));
    const { bytesRead } = await file.read(piece, 0, piece.length, position);
    if (bytesRead !== piece.length) throw new Error(`${path} is shorter than expected`);
    return piece;
  } finally {
    await file?.close();
  }
}
