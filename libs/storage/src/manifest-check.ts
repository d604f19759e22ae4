import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';

// The format of RocksDB's logs (db/log_format.h): blocks of records, each with a checksum, a length and a type.
const BLOCK_BYTES = 32_768;
const HEADER = { bytes: 7, lengthAt: 4, typeAt: 6 } as const;
const RECYCLED_TYPES: ReadonlySet<number> = new Set([5, 6, 7, 8, 11, 131]);

/** Describes corruption of the manifest that RocksDB would not report. */
export function manifestDamage(folder: string): string | undefined {
  const manifest = readManifest(folder);
  for (let start = 0; start < manifest.length; start += BLOCK_BYTES) {
    const block = manifest.subarray(start, start + BLOCK_BYTES);
    for (let at = 0; at + HEADER.bytes <= block.length;) {
      // RocksDB would read such a record indefinitely, without verifying its checksum.
      if (RECYCLED_TYPES.has(block.readUInt8(at + HEADER.typeAt)))
        return 'invalid record type in the manifest';
      at += HEADER.bytes + block.readUInt16LE(at + HEADER.lengthAt);
      // RocksDB would drop the table files of this record, and replay newer writes on top of the older ones.
      if (at > block.length && hasLoggedWrites(folder)) return 'a record of the manifest is incomplete';
    }
  }
  return undefined;
}

/** Only releases up to data format 4 wrote RocksDB's own log. */
function hasLoggedWrites(folder: string): boolean {
  return readdirSync(folder).some((name) => name.endsWith('.log') && statSync(join(folder, name)).size > 0);
}

export function readManifest(folder: string): Buffer {
  try {
    return readFileSync(join(folder, readFileSync(join(folder, 'CURRENT'), 'utf8').trim()));
  } catch {
    return Buffer.alloc(0);
  }
}
