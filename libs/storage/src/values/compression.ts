import { deflateRawSync, inflateRawSync } from 'node:zlib';

/** A smaller gain isn't worth the time of each read. Base64, as in embeddings and images, would keep 75%. */
const MOST_KEPT = 0.7;
/** Longer values are always tried, because they may repeat their base64. */
const MOST_SKIPPED_BYTES = 32_768;
const SAMPLE_BYTES = 1_024;
/** Two bytes of base64 are equal once in 64 times, and two of prose or JSON about once in 16 times. */
const RANDOM_TEXT_SYMBOLS = 52;

/** Returns false for random text, which is the slowest to compress. This takes a few microseconds. */
export function mayCompress(value: Uint8Array): boolean {
  if (value.length > MOST_SKIPPED_BYTES) return true;
  const counts = new Array<number>(256).fill(0);
  let equalPairs = 0;
  for (let at = 0; at < SAMPLE_BYTES; at++) {
    const byte = value[Math.floor((at * value.length) / SAMPLE_BYTES)] as number;
    const earlier = counts[byte] as number;
    equalPairs += earlier;
    counts[byte] = earlier + 1;
  }
  const pairs = (SAMPLE_BYTES * (SAMPLE_BYTES - 1)) / 2;
  return equalPairs > pairs / RANDOM_TEXT_SYMBOLS;
}

/** Returns `undefined` if the value is stored as it is. */
export function compress(value: Uint8Array): Uint8Array | undefined {
  if (!mayCompress(value)) return undefined;
  const deflated = deflateRawSync(value, { level: 1, chunkSize: Math.min(value.length, 65_536) });
  // The copy releases the rest of zlib's buffer.
  return deflated.length <= value.length * MOST_KEPT ? new Uint8Array(deflated) : undefined;
}

export function decompress(stored: Uint8Array, valueBytes: number): Uint8Array {
  // With a spare byte, zlib reaches the end of the data without a second buffer.
  const value = inflateRawSync(stored, { chunkSize: valueBytes + 1 });
  return new Uint8Array(value.buffer, value.byteOffset, value.length);
}
