import {
  BLOCK_HEADER_BYTES,
  BlockKind,
  MAX_BLOCK_BYTES,
  PREAMBLE_BYTES,
  hasValidChecksum,
  readBlockHeader,
  readPreamble,
} from './part-format';

/**
 * Whether a stream is a whole part in which every block has its checksum. Unlike `readPart`, it needs no file, and doesn't
 * decompress the rows.
 */
export async function hasIntactBlocks(part: AsyncIterable<Uint8Array>): Promise<boolean> {
  let rest: Uint8Array = new Uint8Array(0);
  let expected: 'preamble' | 'block' | 'nothing' = 'preamble';
  for await (const chunk of part) {
    rest = Buffer.concat([rest, chunk]);
    if (expected === 'preamble' && rest.length >= PREAMBLE_BYTES) {
      if (readPreamble(rest) === undefined) return false;
      rest = rest.subarray(PREAMBLE_BYTES);
      expected = 'block';
    }
    while (expected === 'block' && rest.length >= BLOCK_HEADER_BYTES) {
      const { kind, storedBytes } = readBlockHeader(rest);
      if (storedBytes > MAX_BLOCK_BYTES) return false;
      const end = BLOCK_HEADER_BYTES + storedBytes;
      if (rest.length < end) break;
      if (!hasValidChecksum(rest, rest.subarray(BLOCK_HEADER_BYTES, end))) return false;
      rest = rest.subarray(end);
      if (kind === BlockKind.end) expected = 'nothing';
    }
  }
  return expected === 'nothing' && rest.length === 0;
}
