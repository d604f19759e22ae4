import { constants, deflateRawSync } from 'node:zlib';
import type { RowMeter, StoredSize } from '#replication';
import { compactionBytesOf } from './deletion-compaction';

/** Values of this size and more are in blob files, where each is compressed alone. */
const BLOB_BYTES = 2_048;
/** Tables compress blocks of this size. */
const BLOCK_BYTES = 4_096;
/** The bytes around a row in a table, and around a value in a blob file, after compression. */
const ROW_OVERHEAD_BYTES = 8;
const BLOB_OVERHEAD_BYTES = 48;
/** The first bytes are all compressed, and then this share. */
const SAMPLED = { firstBytes: 65_536, share: 1 / 16, pieceBytes: 65_536 };
/** With fixed codes, deflate only removes repetitions, like the LZ4 of the states. It finds slightly more of them. */
const LIKE_LZ4 = { level: 1, strategy: constants.Z_FIXED };
const LZ4_FACTOR = 1.2;

/** Estimates the size of rows in RocksDB's files, by compressing a sample of them. */
export class RocksRowMeter implements RowMeter {
  private readonly tables = new Compression();
  private readonly blobs = new Compression();
  private block: Uint8Array[] = [];
  private blockBytes = 0;
  private rows = 0;
  private blobRows = 0;

  add(key: Uint8Array, value: Uint8Array): void {
    const isBlob = value.length >= BLOB_BYTES;
    this.rows += 1;
    if (isBlob) {
      this.blobRows += 1;
      this.blobs.add([value], value.length);
    }
    this.block.push(key);
    if (!isBlob) this.block.push(value);
    this.blockBytes += key.length + (isBlob ? 0 : value.length);
    if (this.blockBytes >= BLOCK_BYTES) this.endBlock();
  }

  size(): StoredSize {
    this.endBlock();
    const tableBytes = this.tables.bytes + this.rows * ROW_OVERHEAD_BYTES;
    const blobBytes = this.blobs.bytes + this.blobRows * BLOB_OVERHEAD_BYTES;
    return { bytes: tableBytes + blobBytes, compactionBytes: compactionBytesOf({ tableBytes, blobBytes }) };
  }

  private endBlock(): void {
    if (this.blockBytes > 0) this.tables.add(this.block, this.blockBytes);
    this.block = [];
    this.blockBytes = 0;
  }
}

/** Adds up compressed sizes. A piece that is not sampled gets the ratio of the last one that was. */
class Compression {
  bytes = 0;
  private rawBytes = 0;
  private sampledBytes = 0;
  private ratio = 1;

  add(parts: readonly Uint8Array[], bytes: number): void {
    this.rawBytes += bytes;
    if (this.sampledBytes <= SAMPLED.firstBytes + this.rawBytes * SAMPLED.share) {
      const sample = Buffer.concat(parts, Math.min(bytes, SAMPLED.pieceBytes));
      this.sampledBytes += sample.length;
      this.ratio = Math.min(1, (LZ4_FACTOR * deflateRawSync(sample, LIKE_LZ4).length) / sample.length);
    }
    this.bytes += bytes * this.ratio;
  }
}
