// The short form of the change rows of runs; ../../README.md describes its bytes. RocksDB compresses blocks of 4 KiB, and each
// would pay again for the field names, for hex digits, and for digests that don't compress at all.
//
// Invariant: a mark only replaces bytes that were compared with the text for which it stands, and that text depends only on
// earlier bytes. So every row is restored exactly, whatever it contains.
import { ByteReader, ByteWriter, CodecError, encodeUtf8 } from '#codec';
import { RUN_IDS } from '#contracts';
import { changeIdStart, Table } from '#state-machine';
import { changeIn } from '../values/object-version';
import { LARGE_VALUE_BYTES } from '../values/reference';
import { digestOf, timeOf } from './derived-texts';
import { HEX_FORM, isDigitAt, isNameAt, NAME_BYTES, packName, unpackName, UUID_FORM } from './hex-names';
import { PHRASES, PHRASES_BY_START } from './phrases';

/** No change row begins like this. The random marker of references does so with a probability of 2^-64. */
const SIGNATURE = Uint8Array.of(0x80, ...encodeUtf8('shorter'));
const RUNS_PREFIX = encodeUtf8(RUN_IDS.all);
/** Precedes the digest of an object. */
const DIGEST_FIELD = encodeUtf8('"commit":"');

/** UTF-8 has none of these bytes. */
const Mark = { phrase: 0xfa, hex: 0xfb, uuid: 0xfc, known: 0xfd, digest: 0xfe, literal: 0xff } as const;

const scratch = new ByteWriter(LARGE_VALUE_BYTES);

/** Returns the bytes to store for a row. They are valid until the next call of a function of this file. */
export function shortened(key: Uint8Array, row: Uint8Array): Uint8Array {
  if (key[0] !== Table.changes || row.length >= LARGE_VALUE_BYTES) return row;
  const idStart = changeIdStart(row);
  if (!isAt(row, idStart, RUNS_PREFIX) || !changeIn(row)) return row;
  scratch.reset();
  scratch.raw(SIGNATURE);
  scratch.sized(row.subarray(0, idStart));
  // At most 64 names fit into a row, so one byte numbers them.
  const known = [timeOf(row)];
  for (let at = idStart; at < row.length;)
    at += writeDerived(row, at, known) || writePhrase(row, at) || writeLiteral(row[at] as number);
  return scratch.length < row.length ? scratch.view() : row;
}

/** Like the two functions below, it returns the number of the row's bytes that it has handled. */
function writeDerived(row: Uint8Array, at: number, known: Uint8Array[]): number {
  if (!isDigitAt(row, at)) return 0;
  for (let number = 0; number < known.length; number++) {
    const text = known[number] as Uint8Array;
    if (!isAt(row, at, text)) continue;
    scratch.u8(Mark.known);
    scratch.u8(number);
    return text.length;
  }
  const digest = isAt(row, at - DIGEST_FIELD.length, DIGEST_FIELD) && digestOf(row.subarray(0, at));
  if (digest && isAt(row, at, digest)) {
    scratch.u8(Mark.digest);
    return digest.length;
  }
  const isHex = isNameAt(row, at, HEX_FORM);
  if (!isHex && !isNameAt(row, at, UUID_FORM)) return 0;
  const name = row.subarray(at, at + (isHex ? HEX_FORM : UUID_FORM).length);
  scratch.u8(isHex ? Mark.hex : Mark.uuid);
  packName(scratch, name);
  known.push(name);
  return name.length;
}

function writePhrase(row: Uint8Array, at: number): number {
  for (const { number, bytes } of PHRASES_BY_START[row[at] as number] ?? []) {
    if (!isAt(row, at, bytes)) continue;
    scratch.u8(Mark.phrase);
    scratch.u8(number);
    return bytes.length;
  }
  return 0;
}

function writeLiteral(byte: number): number {
  if (byte >= Mark.phrase) scratch.u8(Mark.literal);
  scratch.u8(byte);
  return 1;
}

/** Reverses {@link shortened}. Returns `stored` itself unless it is short. */
export function restored(key: Uint8Array, stored: Uint8Array): Uint8Array {
  if (key[0] !== Table.changes || !isAt(stored, 0, SIGNATURE)) return stored;
  const reader = new ByteReader(stored, SIGNATURE.length);
  const fixedFields = reader.sized();
  const known = [timeOf(fixedFields)];
  scratch.reset();
  scratch.raw(fixedFields);
  while (reader.remaining > 0) {
    const byte = reader.u8();
    if (byte < Mark.phrase) scratch.u8(byte);
    else scratch.raw(readMarked(byte, reader, known) ?? unknownText());
  }
  return scratch.view().slice();
}

function readMarked(mark: number, reader: ByteReader, known: Uint8Array[]): Uint8Array | undefined {
  if (mark === Mark.phrase) return PHRASES[reader.u8()]?.bytes;
  if (mark === Mark.known) return known[reader.u8()];
  if (mark === Mark.digest) return digestOf(scratch.view());
  if (mark === Mark.literal) return reader.raw(1);
  const name = unpackName(reader.raw(NAME_BYTES), mark === Mark.hex ? HEX_FORM : UUID_FORM);
  known.push(name);
  return name;
}

function unknownText(): never {
  throw new CodecError('a short row refers to an unknown text');
}

function isAt(row: Uint8Array, start: number, text: Uint8Array): boolean {
  if (start + text.length > row.length) return false;
  for (let at = 0; at < text.length; at++) if (row[start + at] !== text[at]) return false;
  return true;
}
