import { readFileSync } from 'node:fs';
import { join } from 'node:path';

// The format of RocksDB's logs (db/log_format.h): blocks of records, each with a checksum, a length and a type.
const BLOCK_BYTES = 32_768;
const HEADER = { bytes: 7, lengthAt: 4, typeAt: 6 } as const;
const RECYCLED_TYPES: ReadonlySet<number> = new Set([5, 6, 7, 8, 11, 131]);

/**
 * Whether the manifest has a record of a type that only recycled logs use. One flipped bit can cause that, and RocksDB
 * then reads the record indefinitely without verifying its checksum.
 */
export function hasEndlessManifest(folder: string): boolean {
  const manifest = readManifest(folder);
  for (let start = 0; start < manifest.length; start += BLOCK_BYTES) {
    const block = manifest.subarray(start, start + BLOCK_BYTES);
    for (let at = 0; at + HEADER.bytes <= block.length;) {
      if (RECYCLED_TYPES.has(block.readUInt8(at + HEADER.typeAt))) return true;
      at += HEADER.bytes + block.readUInt16LE(at + HEADER.lengthAt);
    }
  }
  return false;
}

function readManifest(folder: string): Buffer {
  try {
    return readFileSync(join(folder, readFileSync(join(folder, 'CURRENT'), 'utf8').trim()));
  } catch {
    return Buffer.alloc(0);
  }
}
