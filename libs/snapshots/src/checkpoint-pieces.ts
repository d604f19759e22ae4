import { type Checkpoints, type SnapshotPart, StateCorruption } from '#replication';
import { type Digest, readApplied, type StatePiece, StatePieces, type StateReader } from '#state-machine';
import { SnapshotCorruption } from './errors';
import { storedName } from './part-names';
import type { SnapshotDisk } from './snapshot-disk';

/** A published part, and the means to read it. */
export interface StoredPart {
  readonly disk: SnapshotDisk;
  readonly checkpoints: Pick<Checkpoints, 'open'>;
  readonly digest: Digest;
  /** The folder of the snapshots. */
  readonly dir: string;
  readonly snapshotId: string;
  readonly part: SnapshotPart;
}

export type PartContent = Pick<SnapshotPart, 'rows' | 'digest'>;

export interface CheckpointPiece extends StatePiece {
  /** Covers this piece and all earlier ones. */
  readonly content: PartContent;
}

/**
 * Yields the rows of a checkpoint, which are only valid once the last piece has followed. Throws `SnapshotCorruption` if
 * they differ from the manifest, and also if the checkpoint is removed: its open files may contain erased data.
 */
export async function* checkpointPieces(stored: StoredPart): AsyncGenerator<CheckpointPiece, void> {
  const { disk, checkpoints, dir, snapshotId, part } = stored;
  const name = storedName(snapshotId, part);
  const path = `${dir}/${name}`;
  const expectFolder = (): void => {
    if (!disk.list(dir).includes(name)) throw new SnapshotCorruption(path, 'the folder is missing');
  };
  try {
    const opened = await checkpoints.open(path);
    try {
      for (const piece of verifiedPieces(opened.state, stored, path)) {
        expectFolder();
        yield piece;
      }
    } finally {
      await opened.close();
    }
  } catch (cause) {
    expectFolder();
    throw cause instanceof StateCorruption ? new SnapshotCorruption(path, cause.message, { cause }) : cause;
  }
}

function* verifiedPieces(
  state: StateReader,
  { part, digest }: StoredPart,
  path: string,
): Generator<CheckpointPiece, void> {
  const { appliedIndex, appliedTerm, commitSeq } = readApplied(state);
  if (appliedIndex !== part.index || appliedTerm !== part.term || commitSeq !== part.commitSeq)
    throw new SnapshotCorruption(path, 'its position differs from that in the manifest');
  const pieces = new StatePieces(state, digest);
  let rows = 0;
  try {
    for (let isLast = false; !isLast;) {
      const piece = pieces.next();
      rows += piece.rows;
      isLast = piece.isLast;
      if (isLast && part.digest !== '' && part.digest !== pieces.digest)
        throw new SnapshotCorruption(path, 'digest mismatch');
      yield { content: { rows, digest: pieces.digest }, ...piece };
    }
  } finally {
    pieces.close();
  }
}
