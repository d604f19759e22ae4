import { deflateRaw, inflateRawSync } from 'node:zlib';

/** Compresses rows. Injected, because the production implementation uses a thread pool. */
export interface Compression {
  deflate(bytes: Uint8Array): Promise<Uint8Array>;
}

/** The fastest level: higher levels compress more slowly than the disk delivers rows. */
export const DEFLATE_OPTIONS = { level: 1 } as const;

/** Raw DEFLATE (RFC 1951) in libuv's pool. */
export const POOL_COMPRESSION: Compression = {
  deflate: (bytes) =>
    new Promise((resolve, reject) => {
      deflateRaw(bytes, DEFLATE_OPTIONS, (error, result) => (error ? reject(error) : resolve(result)));
    }),
};

/** Most bytes of a block without compression (RFC 1951, section 3.2.4). */
const STORED_BLOCK_BYTES = 65_535;

/** Returns the bytes as raw DEFLATE without compression. zlib's level 0 would set up a compressor for each call. */
export function withoutCompression(bytes: Uint8Array): Uint8Array {
  const blocks: Uint8Array[] = [];
  for (let at = 0, isLast = false; !isLast; at += STORED_BLOCK_BYTES) {
    const block = bytes.subarray(at, at + STORED_BLOCK_BYTES);
    const { length } = block;
    isLast = at + length === bytes.length;
    blocks.push(Uint8Array.of(Number(isLast), length, length >> 8, ~length, ~length >> 8), block);
  }
  return Buffer.concat(blocks);
}

/** Throws unless the bytes inflate to exactly `rawBytes`. */
export function inflate(stored: Uint8Array, rawBytes: number): Uint8Array {
  const raw = inflateRawSync(stored, { maxOutputLength: Math.max(1, rawBytes) });
  if (raw.length !== rawBytes) throw new Error(`decompressed to ${raw.length} bytes instead of ${rawBytes}`);
  return raw;
}
