// Finds the characters of UTF-8 that appends, pages and offsets divide.
import type { Piece } from './stream-data';

/** The most bytes of a character that lacks its last one. */
const UNFINISHED_BYTES = 3;

/** Returns the last bytes before a position. */
export function bytesBefore(piecesFrom: (position: number) => Iterable<Piece>, position: number): Uint8Array {
  const before = new Uint8Array(Math.min(position, UNFINISHED_BYTES));
  const start = position - before.length;
  if (before.length === 0) return before;
  for (const { at, bytes } of piecesFrom(start)) {
    before.set(bytes.subarray(0, position - at), at - start);
    if (at + bytes.length >= position) break;
  }
  return before;
}

/** Counts the bytes at the end of the parts that begin a character without completing it (RFC 3629, section 3). */
export function unfinishedLength(parts: readonly Uint8Array[]): number {
  const last = parts.slice(-UNFINISHED_BYTES).flatMap((part) => [...part.subarray(-UNFINISHED_BYTES)]);
  for (const [continuations, byte] of last.reverse().slice(0, UNFINISHED_BYTES).entries()) {
    if ((byte & 0xc0) === 0x80) continue;
    const length = byte > 0xf4 || byte < 0xc2 ? 1 : byte >= 0xf0 ? 4 : byte >= 0xe0 ? 3 : 2;
    return length > continuations + 1 ? continuations + 1 : 0;
  }
  return 0;
}

/** Removes the last bytes of the parts. */
export function dropEnd(parts: Uint8Array[], bytes: number): void {
  for (let left = bytes; left > 0;) {
    const part = parts.pop() as Uint8Array;
    if (part.length > left) parts.push(part.subarray(0, -left));
    left -= part.length;
  }
}
