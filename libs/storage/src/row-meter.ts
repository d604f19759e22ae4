import { deflateRawSync } from 'node:zlib';
import type { RowMeter, StoredSize } from '#replication';
import { compactionBytesOf } from './deletion-compaction';
import { compress } from './values/compression';
import { LARGE_VALUE_BYTES } from './values/reference';
import { collectionBytesOf } from './values/value-files';

/** Tables compress blocks of this size. */
const BLOCK_BYTES = 4_096;
/** The bytes around a row in a table, and of the reference to a large value, after compression. */
const ROW_OVERHEAD_BYTES = 8;
const REFERENCE_BYTES = 24;
/** The first bytes are all compressed, and then this share. */
const SAMPLED = { firstBytes: 65_536, share: 1 / 16, pieceBytes: 65_536 };
/** Node 20 lacks the zstd of the tables. Deflate has almost the same ratio, and the factor keeps the estimate above it. */
const LIKE_ZSTD = { level: 1 };
const ZSTD_FACTOR = 1.1;

/** Estimates the size of rows in the files of a state, by compressing a sample of them. */
export class RocksRowMeter implements RowMeter {
  private readonly tables = new Compression(
    (sample) => ZSTD_FACTOR * deflateRawSync(sample, LIKE_ZSTD).length,
  );
  private readonly values = new Compression((sample) => (compress(sample) ?? sample).length);
  private block: Uint8Array[] = [];
  private blockBytes = 0;
  private rows = 0;
  private largeRows = 0;

  add(key: Uint8Array, value: Uint8Array): void {
    const isLarge = value.length >= LARGE_VALUE_BYTES;
    this.rows += 1;
    if (isLarge) {
      this.largeRows += 1;
      this.values.add([value], value.length);
    }
    this.block.push(key);
    if (!isLarge) this.block.push(value);
    this.blockBytes += key.length + (isLarge ? 0 : value.length);
    if (this.blockBytes >= BLOCK_BYTES) this.endBlock();
  }

  size(): StoredSize {
    this.endBlock();
    const tableBytes = this.tables.bytes + this.rows * ROW_OVERHEAD_BYTES + this.largeRows * REFERENCE_BYTES;
    return {
      bytes: tableBytes + this.values.bytes,
      compactionBytes: compactionBytesOf({ tableBytes, blobBytes: 0 }) + collectionBytesOf(this.values.bytes),
    };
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

  constructor(private readonly compressedBytes: (sample: Uint8Array) => number) {}

  add(parts: readonly Uint8Array[], bytes: number): void {
    this.rawBytes += bytes;
    if (this.sampledBytes <= SAMPLED.firstBytes + this.rawBytes * SAMPLED.share) {
      const sample = Buffer.concat(parts, Math.min(bytes, SAMPLED.pieceBytes));
      this.sampledBytes += sample.length;
      this.ratio = Math.min(1, this.compressedBytes(sample) / sample.length);
    }
    this.bytes += bytes * this.ratio;
  }
}
