import type { StatePiece } from '#state-machine';
import { type Compression, withoutCompression } from './compression';
import { BlockKind, encodeBlockHeader, encodeTrailer, type PartTrailer } from './part-format';

/**
 * Random text, such as an image in base64, shrinks by only a quarter, and that takes most of the time of a snapshot. After a
 * piece that keeps more than this share of its size, some pieces are stored as they are.
 */
const POOR_RATIO = 0.7;
const UNCOMPRESSED_PIECES = 32;

type Block = readonly [header: Uint8Array, stored: Uint8Array];

/** Encodes the blocks of one file of rows. */
export class BlockEncoder {
  private piecesToStore = 0;

  constructor(private readonly compression: Compression) {}

  async rows({ bytes, rows }: StatePiece): Promise<Block> {
    const stored = await this.compress(bytes);
    const header = { kind: BlockKind.rows, rows, rawBytes: bytes.length, storedBytes: stored.length };
    return [encodeBlockHeader(header, stored), stored];
  }

  end(trailer: PartTrailer): Block {
    const stored = encodeTrailer(trailer);
    const header = { kind: BlockKind.end, rows: 0, rawBytes: stored.length, storedBytes: stored.length };
    return [encodeBlockHeader(header, stored), stored];
  }

  private async compress(bytes: Uint8Array): Promise<Uint8Array> {
    if (this.piecesToStore-- > 0) return withoutCompression(bytes);
    const stored = await this.compression.deflate(bytes);
    if (stored.length > POOR_RATIO * bytes.length) this.piecesToStore = UNCOMPRESSED_PIECES;
    return stored;
  }
}
