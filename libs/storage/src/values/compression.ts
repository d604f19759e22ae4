import { deflateRawSync, inflateRawSync } from 'node:zlib';

/** A smaller gain isn't worth the time of each read. Base64, as in embeddings and images, would keep 75%. */
const MOST_KEPT = 0.7;
/** Compressing base64 is slow, so a few pieces are tried first. They miss distant repetitions, which matter in long values. */
const SAMPLE = { pieces: 4, pieceBytes: 256, fromBytes: 4_096, toBytes: 32_768 };

/** Returns `undefined` if the value is stored as it is. */
export function compress(value: Uint8Array): Uint8Array | undefined {
  const isSampled = value.length >= SAMPLE.fromBytes && value.length <= SAMPLE.toBytes;
  if (isSampled && deflateIfSmaller(sampleOf(value)) === undefined) return undefined;
  return deflateIfSmaller(value);
}

export function decompress(stored: Uint8Array, valueBytes: number): Uint8Array {
  // With a spare byte, zlib reaches the end of the data without a second buffer.
  const value = inflateRawSync(stored, { chunkSize: valueBytes + 1 });
  return new Uint8Array(value.buffer, value.byteOffset, value.length);
}

function deflateIfSmaller(bytes: Uint8Array): Uint8Array | undefined {
  const deflated = deflateRawSync(bytes, { level: 1, chunkSize: Math.min(bytes.length, 65_536) });
  // The copy releases the rest of zlib's buffer.
  return deflated.length <= bytes.length * MOST_KEPT ? new Uint8Array(deflated) : undefined;
}

function sampleOf(value: Uint8Array): Uint8Array {
  const pieces = Array.from({ length: SAMPLE.pieces }, (_, piece) => {
    const start = Math.floor((value.length * (piece + 0.5)) / SAMPLE.pieces);
    return value.subarray(start, start + SAMPLE.pieceBytes);
  });
  return Buffer.concat(pieces);
}
