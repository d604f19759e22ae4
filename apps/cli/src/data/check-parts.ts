import type { SnapshotPart, SnapshotRecord } from '#replication';
import { CommandFailure } from '../terminal';
import { exists, foldersIn } from './data-folder';
import { sha256 } from './sha256';

export interface CheckedParts {
  readonly rows: number;
  /** Total size of the rows, uncompressed; roughly the size of the restored state. */
  readonly rawBytes: number;
}

/**
 * Reads and verifies every part of a snapshot. Rejects with a `SnapshotCorruption` or a {@link CommandFailure} that
 * names the file. `onBytes` receives the number of bytes read so far.
 */
export async function checkParts(
  dataDir: string,
  record: SnapshotRecord,
  onBytes: (bytes: number) => void = () => undefined,
  isUnpublished = false,
): Promise<CheckedParts> {
  let rows = 0;
  let rawBytes = 0;
  let before = 0;
  for (const part of record.parts) {
    await readWholePart(dataDir, record, part, (bytes, position) => {
      rawBytes += bytes.length;
      onBytes(before + position);
    }, isUnpublished);
    before += part.bytes;
    rows += part.rows;
  }
  return { rows, rawBytes };
}

/** Reads and verifies one part, and checks that it matches the manifest. An unpublished part has a temporary name. */
export async function readWholePart(
  dataDir: string,
  record: SnapshotRecord,
  part: SnapshotPart,
  onPiece: (bytes: Uint8Array, positionBytes: number) => void | Promise<void>,
  isUnpublished = false,
): Promise<void> {
  const { partFile, partName, readPart } = await import('#snapshots');
  const { nodeDisk } = await import('#wal');
  const file = isUnpublished ? `${foldersIn(dataDir).snapshots}/${partName(record.snapshotId, part.group, part.revision)}.tmp` : partFile(dataDir, record.snapshotId, part.group, part.revision);
  if (part.isOutvoted) {
    throw new CommandFailure(
      `group ${part.group} of the snapshot ${record.snapshotId} differs from that of the other replicas. Use the snapshot of another node.`,
    );
  }
  if (!(await exists(file))) {
    throw new CommandFailure(
      `the snapshot ${record.snapshotId} is incomplete: ${file} is missing. Use another snapshot.`,
    );
  }
  const read = await readPart({ disk: nodeDisk, path: file, digest: sha256, onPiece });
  const isExpected =
    read.snapshotId === record.snapshotId &&
    read.part.group === part.group &&
    read.part.index === part.index &&
    read.part.term === part.term &&
    read.part.commitSeq === part.commitSeq &&
    read.part.digest === part.digest &&
    read.bytes === part.bytes;
  if (!isExpected)
    throw new CommandFailure(`${file} does not match the snapshot manifest. Use another snapshot.`);
}
