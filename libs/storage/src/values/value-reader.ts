import { randomBytes } from 'node:crypto';
import type { KeyRange, PinnedRows, StateReader } from '#state-machine';
import { MappedScan, type Row } from '../derived-scan';
import type { StoredRange } from '../rocks-reads';
import { decompress } from './compression';
import {
  decodeReference,
  isPiece,
  isValueKey,
  MARKER_BYTES,
  MARKER_KEY,
  mayHaveValueKeys,
  type Piece,
  type Reference,
  storedBytesOf,
  VALUE_RANGES,
} from './reference';
import type { ValueFiles } from './value-files';

/** A page of {@link ValueReader.pages} has at most this many rows. */
const PAGE_ROWS = 512;

/** Reads the rows of `tables`, and replaces each reference by its value. */
export class ValueReader implements StateReader {
  private knownMarker: Uint8Array | undefined;
  /** The open scans and pins that may contain references. */
  private readonly reads = new Set<object>();

  constructor(
    readonly tables: StateReader,
    readonly files: ValueFiles,
  ) {}

  /** The marker of a state without references is stored with its first ones. */
  get marker(): Uint8Array {
    return (this.knownMarker ??= Uint8Array.from(this.tables.get(MARKER_KEY) ?? randomBytes(MARKER_BYTES)));
  }

  get(key: Uint8Array): Uint8Array | undefined {
    const stored = this.tables.get(key);
    return stored && this.resolve(key, stored);
  }

  scan(range: KeyRange): Iterable<Row> {
    const rows = this.tables.scan(range);
    if (!mayHaveValueKeys(range)) return rows;
    this.reads.add(rows);
    return new MappedScan(
      rows[Symbol.iterator](),
      (key, stored) => this.resolve(key, stored),
      () => this.reads.delete(rows),
    );
  }

  pin(range: Pick<KeyRange, 'gte' | 'lt'>): PinnedRows {
    const rows = this.tables.pin(range);
    this.reads.add(rows);
    return {
      get: (key) => {
        const stored = rows.get(key);
        return stored && this.resolve(key, stored);
      },
      close: () => {
        this.reads.delete(rows);
        rows.close();
      },
    };
  }

  /** Takes a row of `tables`. Returns `undefined` if it has its value itself. */
  referenceIn(key: Uint8Array, stored: Uint8Array): Reference | undefined {
    return isValueKey(key) ? decodeReference(this.marker, stored) : undefined;
  }

  /** Takes a row of `tables`. */
  piecesIn(key: Uint8Array, stored: Uint8Array): readonly Piece[] {
    return this.referenceIn(key, stored)?.parts.filter(isPiece) ?? [];
  }

  /** Returns the bytes that a piece stands for. Throws `StateCorruption`. */
  contentOf(piece: Piece): Uint8Array {
    const bytes = this.files.read(piece);
    return bytes.length < piece.valueBytes ? decompress(bytes, piece.valueBytes) : bytes;
  }

  /** Returns a function that tells whether all reads that are open now have ended. */
  watchOpenReads(): () => boolean {
    const open = [...this.reads];
    return () => !open.some((read) => this.reads.has(read));
  }

  /**
   * Yields the rows of `tables` that may have large values. Each page is current, and stands for about `pageBytes` of values.
   * Its other rows can be in their short form.
   */
  *pages(pageBytes: number): Generator<readonly Row[], void, void> {
    for (const range of VALUE_RANGES) {
      let page = this.firstRows(range, pageBytes);
      for (let last = page.at(-1); last !== undefined; last = page.at(-1)) {
        yield page;
        page = this.firstRows({ ...range, gte: Uint8Array.of(...last[0], 0) }, pageBytes);
      }
    }
  }

  /** Checks all values in files against their checksums, and yields after about `stepBytes`. */
  *verify(stepBytes: number): Generator<void, void, void> {
    if (this.tables.get(MARKER_KEY) === undefined) return;
    for (const page of this.pages(stepBytes)) {
      for (const row of page) for (const piece of this.piecesIn(...row)) this.files.read(piece);
      yield;
    }
  }

  private firstRows(range: KeyRange, mostBytes: number): readonly Row[] {
    const rows: Row[] = [];
    let bytes = 0;
    const page: StoredRange = { ...range, limit: PAGE_ROWS, keepsShortRows: true };
    for (const row of this.tables.scan(page)) {
      rows.push(row);
      bytes += row[1].length + storedBytesOf(this.piecesIn(...row));
      if (bytes >= mostBytes) break;
    }
    return rows;
  }

  private resolve(key: Uint8Array, stored: Uint8Array): Uint8Array {
    const reference = this.referenceIn(key, stored);
    if (reference === undefined) return stored;
    return concatenated(reference.parts.map((part) => (isPiece(part) ? this.contentOf(part) : part)));
  }
}

function concatenated(parts: readonly Uint8Array[]): Uint8Array {
  if (parts.length === 1) return parts[0] as Uint8Array;
  const { buffer, byteOffset, length } = Buffer.concat(parts);
  return new Uint8Array(buffer, byteOffset, length);
}
