// The rows of 16 consecutive commit positions share one row of RocksDB; README.md describes it.
import { ByteReader, ByteWriter, compareBytes, sizedLength } from '#codec';
import { type PendingWrite, Table } from '#state-machine';
import type { Row } from './derived-scan';

/** The table and a commit position. The key of a commit continues with its namespace. */
const BLOCK_KEY_BYTES = 9;
const COMMIT_KEY_BYTES = 13;
/** The offset of the lowest byte of the position. Its lower four bits differ within a block. */
const LAST = BLOCK_KEY_BYTES - 1;
const BLOCK_BITS = 0xf0;

export const isCommitKey = (key: Uint8Array): boolean =>
  key[0] === Table.commits && key.length === COMMIT_KEY_BYTES;

export const isBlockKey = (key: Uint8Array): boolean =>
  key[0] === Table.commits && key.length === BLOCK_KEY_BYTES;

/** Returns the key of the block with this position. It sorts before the keys of its commits. Other keys stay as they are. */
export function blockKeyOf(key: Uint8Array): Uint8Array {
  if (key[0] !== Table.commits || key.length < BLOCK_KEY_BYTES) return key;
  const blockKey = new Uint8Array(BLOCK_KEY_BYTES);
  for (let at = 0; at < LAST; at++) blockKey[at] = key[at] as number;
  blockKey[LAST] = (key[LAST] as number) & BLOCK_BITS;
  return blockKey;
}

export function isInBlock(key: Uint8Array, blockKey: Uint8Array): boolean {
  for (let at = 1; at < LAST; at++) if (key[at] !== blockKey[at]) return false;
  return ((key[LAST] as number) & BLOCK_BITS) === blockKey[LAST];
}

/** Returns the rows of a block, in the order of their keys. */
export function decodeBlock([blockKey, block]: Row): Row[] {
  const rows: Row[] = [];
  for (const reader = new ByteReader(block); reader.remaining > 0;) {
    const key = new Uint8Array(COMMIT_KEY_BYTES);
    for (let at = 0; at < COMMIT_KEY_BYTES; at++)
      key[at] = at < LAST ? (blockKey[at] as number) : reader.u8();
    rows.push([key, reader.sized()]);
  }
  return rows;
}

export function findInBlock(block: Uint8Array, key: Uint8Array): Uint8Array | undefined {
  for (const reader = new ByteReader(block); reader.remaining > 0;) {
    let isEqual = true;
    for (let at = LAST; at < COMMIT_KEY_BYTES; at++) if (reader.u8() !== key[at]) isEqual = false;
    if (isEqual) return reader.sized();
    reader.advance(reader.varint());
  }
  return undefined;
}

/** Sorts `writes`; the last one of each key counts. The result is empty if no row is left. */
export function encodeBlock(writes: PendingWrite[]): Uint8Array {
  writes.sort((left, right) => compareBytes(left.key, right.key));
  const rows = writes.filter(({ key, value }, at) => {
    const next = writes[at + 1];
    return value !== undefined && (next === undefined || compareBytes(next.key, key) !== 0);
  }) as { readonly key: Uint8Array; readonly value: Uint8Array }[];
  let bytes = 0;
  for (const { value } of rows) bytes += COMMIT_KEY_BYTES - LAST + sizedLength(value.length);
  const writer = new ByteWriter(bytes);
  for (const { key, value } of rows) {
    writer.copy(key, LAST, COMMIT_KEY_BYTES);
    writer.sized(value);
  }
  return writer.finish();
}
