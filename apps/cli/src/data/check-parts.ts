import path from 'node:path';
import type { SnapshotPart, SnapshotRecord } from '#replication';
import type { StoredPart } from '#snapshots';
import { CommandFailure } from '../terminal';
import { exists, foldersIn } from './data-folder';
import { sha256 } from './sha256';

const LARGE_VALUE_BYTES = 2_048;

export interface LocatedPart extends SnapshotPart {
  /** Set if the part comes from another snapshot than the record that lists it. */
  readonly snapshotId?: string;
}

export interface CheckedParts {
  readonly rows: number;
  /** Total size of the rows, uncompressed; roughly the size of the restored state. */
  readonly rawBytes: number;
  /** The part of `rawBytes` in values that a state keeps in value files. */
  readonly largeBytes: number;
  /** The snapshot with the digest and the number of rows of every part. */
  readonly record: SnapshotRecord;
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
  const { rowsOfPiece } = await import('#state-machine');
  const parts: SnapshotPart[] = [];
  let rows = 0;
  let largeBytes = 0;
  let rawBytes = 0;
  let before = 0;
  for (const part of record.parts) {
    const read = await readWholePart(dataDir, record, part, (bytes, position) => {
      rawBytes += bytes.length;
      for (const [, { length }] of rowsOfPiece(bytes)) if (length >= LARGE_VALUE_BYTES) largeBytes += length;
      onBytes(before + position);
    }, isUnpublished);
    before += part.bytes;
    rows += read.rows;
    parts.push(read);
  }
  return { rows, rawBytes, largeBytes, record: { ...record, parts } };
}

/** Reads and verifies one part, and returns it with its digest. An unpublished part has a temporary name. */
export async function readWholePart(
  dataDir: string,
  listing: SnapshotRecord,
  part: SnapshotPart,
  onPiece: (bytes: Uint8Array, positionBytes: number) => void | Promise<void>,
  isUnpublished = false,
): Promise<SnapshotPart> {
  const { partName, partPath, readPart } = await import('#snapshots');
  const { nodeDisk } = await import('#wal');
  const record = { ...listing, snapshotId: snapshotIdOf(listing, part) };
  const file = isUnpublished ? `${foldersIn(dataDir).snapshots}/${partName(record.snapshotId, part.group, part.revision)}.tmp` : partPath(dataDir, record.snapshotId, part);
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
  if (part.checkpoint) return readCheckpoint(await storedPart(dataDir, record, part), onPiece);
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
  return part;
}

export function snapshotIdOf(listing: SnapshotRecord, part: LocatedPart): string {
  return part.snapshotId ?? listing.snapshotId;
}

/** Finds a published part in the shards of a data folder. */
export async function storedPart(dataDir: string, { snapshotId }: SnapshotRecord, part: SnapshotPart): Promise<StoredPart> {
  const { partPath } = await import('#snapshots');
  const { RocksCheckpoints } = await import('#storage');
  const { nodeDisk: disk } = await import('#wal');
  const dir = path.dirname(partPath(dataDir, snapshotId, part));
  return { disk, checkpoints: new RocksCheckpoints(), digest: sha256, dir, snapshotId, part };
}

async function readCheckpoint(
  stored: StoredPart,
  onPiece: (bytes: Uint8Array, positionBytes: number) => void | Promise<void>,
): Promise<SnapshotPart> {
  const { checkpointPieces } = await import('#snapshots');
  let { part } = stored;
  let rawBytes = 0;
  for await (const { bytes, content } of checkpointPieces(stored)) {
    rawBytes += bytes.length;
    await onPiece(bytes, Math.min(rawBytes, part.bytes));
    part = { ...part, ...content };
  }
  return part;
}

/** Returns a snapshot without the parts that its node has found corrupt. Their groups count as missing. */
export function withoutCorruptParts(record: SnapshotRecord): SnapshotRecord {
  const corrupt = record.parts.filter(({ isCorrupt }) => isCorrupt).map(({ group }) => group);
  if (corrupt.length === 0) return record;
  const parts = record.parts.filter(({ isCorrupt }) => !isCorrupt);
  return { ...record, parts, missing: [...(record.missing ?? []), ...corrupt] };
}
