import { ByteReader, ByteWriter, encodeUtf8 } from '#codec';
import type { Digest } from '../rows/object-row';
import type { StateReader } from '../store/state-reader';

/** A piece ends with the row that exceeds this many bytes. */
const PIECE_BYTES = 65_536;
/**
 * Keys from 0xfe on belong to a single replica, for example where its state was installed, and differ between
 * replicas.
 */
const ALL_KEYS = { gte: Uint8Array.of(0x00), lt: Uint8Array.of(0xfe) };

/** Consecutive rows of the state: the key and the value of each, prefixed with their lengths. */
export interface StatePiece {
  readonly bytes: Uint8Array;
  readonly rows: number;
  readonly isLast: boolean;
}

/**
 * All rows of a state as of the creation of this object, in key order and split into pieces, and the digest over all
 * of them. Replicas that have applied the same entries have the same digest, regardless of their batches. Pins old
 * data until the last piece is read or it is closed.
 */
export class StatePieces {
  private readonly rows: Iterator<readonly [key: Uint8Array, value: Uint8Array]>;
  private runningDigest = '';
  private closed = false;

  constructor(
    reader: StateReader,
    private readonly hash: Digest,
  ) {
    this.rows = reader.scan(ALL_KEYS)[Symbol.iterator]();
  }

  /** The digest of the pieces returned by {@link next} so far; after the last piece, that of the whole state. */
  get digest(): string {
    return this.runningDigest;
  }

  /** Throws after {@link close}, so that a partially read state can't be mistaken for a complete one. */
  next(): StatePiece {
    if (this.closed) throw new Error('the state reader is closed');
    const piece = new ByteWriter(PIECE_BYTES + PIECE_BYTES / 8);
    let rows = 0;
    let isLast = false;
    while (piece.length < PIECE_BYTES) {
      const row = this.rows.next();
      if (row.done === true) {
        isLast = true;
        break;
      }
      piece.sized(row.value[0]);
      piece.sized(row.value[1]);
      rows++;
    }
    const { length } = piece;
    this.runningDigest = digestAfter(this.runningDigest, piece, this.hash);
    return { bytes: piece.view().subarray(0, length), rows, isLast };
  }

  close(): void {
    this.closed = true;
    this.rows.return?.();
  }
}

/** Yields the rows of a piece, as views of its bytes. Throws if the piece doesn't consist of whole rows. */
export function* rowsOfPiece(
  bytes: Uint8Array,
): Generator<readonly [key: Uint8Array, value: Uint8Array], void> {
  const reader = new ByteReader(bytes);
  while (reader.remaining > 0) yield [reader.sized(), reader.sized()];
}

/** Returns the digest after a piece, from the digest before it and the bytes of the piece. */
export function digestOfPiece(before: string, bytes: Uint8Array, hash: Digest): string {
  const piece = new ByteWriter(bytes.length + 2 * before.length);
  piece.raw(bytes);
  return digestAfter(before, piece, hash);
}

/**
 * Returns the digest over all rows of the state; see {@link StatePieces}. Reads the whole state, so it is only for
 * checks.
 */
export function stateDigest(reader: StateReader, digest: Digest): string {
  const pieces = new StatePieces(reader, digest);
  while (!pieces.next().isLast);
  return pieces.digest;
}

function digestAfter(before: string, piece: ByteWriter, hash: Digest): string {
  piece.raw(encodeUtf8(before));
  return hash(piece.view());
}
