import { BlockEncoder } from './block-encoder';
import { checkpointPieces, type StoredPart } from './checkpoint-pieces';
import { POOL_COMPRESSION } from './compression';
import { SnapshotCorruption } from './errors';
import { encodePreamble } from './part-format';
import { storedName } from './part-names';

const CHUNK_BYTES = 1024 * 1024;

/**
 * Yields any part as the bytes of a file of rows, which contain no deleted data. A file is copied without verification. A
 * checkpoint is verified on the way, and its length is unknown until the end. Throws `SnapshotCorruption`.
 */
export async function* partAsFile(stored: StoredPart): AsyncGenerator<Uint8Array, void> {
  const { snapshotId } = stored;
  const { group, index, term, commitSeq, checkpoint } = stored.part;
  if (checkpoint === undefined) return yield* chunksOfFile(stored);
  const blocks = new BlockEncoder(POOL_COMPRESSION);
  yield encodePreamble();
  for await (const piece of checkpointPieces(stored)) {
    yield Buffer.concat(await blocks.rows(piece));
    if (piece.isLast)
      yield Buffer.concat(
        blocks.end({ snapshotId, part: { group, index, term, commitSeq, ...piece.content } }),
      );
  }
}

function* chunksOfFile({ disk, dir, snapshotId, part }: StoredPart): Generator<Uint8Array, void> {
  const path = `${dir}/${storedName(snapshotId, part)}`;
  const file = disk.open(path, 'read');
  try {
    for (let at = 0; at < part.bytes; at += CHUNK_BYTES) {
      const chunk = new Uint8Array(Math.min(CHUNK_BYTES, part.bytes - at));
      if (file.read(chunk, at) < chunk.length) throw new SnapshotCorruption(path, 'truncated');
      yield chunk;
    }
  } finally {
    file.close();
  }
}
