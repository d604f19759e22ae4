import { ByteWriter, encodeUtf8, writeOrdered } from '#codec';

/** The first byte of a value in an index row. Types of values are ordered by it; see FORMAT.md, "Field values". */
const ValueTag = {
  null: 1,
  false: 2,
  true: 3,
  number: 4,
  string: 5,
  object: 6,
  array: 7,
} as const;

/**
 * Maximum bytes of a string's UTF-8 in an index row. It keeps keys short; longer strings are only ordered by this
 * prefix.
 */
export const INDEXED_STRING_BYTES = 256;

const LONE_SURROGATES = /\p{Surrogate}/gu;
const NUMBER_BYTES = 8;

/** A value, encoded so that its bytes have the order of the index. */
export interface FieldValue {
  readonly bytes: Uint8Array;
  /** Whether no other double, string or literal has the same bytes. `false` for long strings, objects and arrays. */
  readonly isExact: boolean;
}

/**
 * Encodes a value as self-delimiting bytes. They order numbers by value, strings by code point, and types separately.
 */
export function fieldValue(value: unknown): FieldValue {
  switch (typeof value) {
    case 'number':
      return { bytes: numberBytes(value), isExact: true };
    case 'string':
      return stringValue(value);
    case 'boolean':
      return { bytes: Uint8Array.of(value ? ValueTag.true : ValueTag.false), isExact: true };
    default:
      if (value === null) return { bytes: Uint8Array.of(ValueTag.null), isExact: true };
      return {
        bytes: Uint8Array.of(Array.isArray(value) ? ValueTag.array : ValueTag.object),
        isExact: false,
      };
  }
}

/** The first bytes of all values of the same type as this number or string. */
export function kindBytes(value: number | string): Uint8Array {
  return Uint8Array.of(typeof value === 'number' ? ValueTag.number : ValueTag.string);
}

/** Returns the end of the value that begins at `start` of a key. */
export function endOfFieldValue(key: Uint8Array, start: number): number {
  const tag = key[start];
  if (tag === ValueTag.number) return start + 1 + NUMBER_BYTES;
  if (tag !== ValueTag.string) return start + 1;
  for (let at = start + 1; at + 1 < key.length; at++) {
    if (key[at] !== 0) continue;
    if (key[++at] === 0x01) return at + 1;
  }
  throw new Error('unterminated string in an index row');
}

/**
 * Makes IEEE 754 numbers sortable bytewise: flips the sign bit, and all other bits of negative numbers. -0 becomes 0,
 * because they compare as equal.
 */
function numberBytes(value: number): Uint8Array {
  const bytes = new Uint8Array(1 + NUMBER_BYTES);
  bytes[0] = ValueTag.number;
  const view = new DataView(bytes.buffer);
  view.setFloat64(1, value === 0 ? 0 : value);
  const isNegative = ((bytes[1] as number) & 0x80) !== 0;
  if (!isNegative) bytes[1] = (bytes[1] as number) | 0x80;
  else for (let at = 1; at <= NUMBER_BYTES; at++) bytes[at] = ~(bytes[at] as number);
  return bytes;
}

function stringValue(text: string): FieldValue {
  // A character has at least one byte, so later characters can't matter. The cut is between bytes, not characters;
  // otherwise truncated strings would not sort like complete ones. Clients can't send lone surrogates, but applying
  // must never fail.
  const utf8 = encodeUtf8(text.slice(0, INDEXED_STRING_BYTES + 1).replace(LONE_SURROGATES, '\ufffd'));
  const end = Math.min(utf8.length, INDEXED_STRING_BYTES);
  const writer = new ByteWriter(end + 8);
  writer.u8(ValueTag.string);
  writeOrdered(writer, utf8, 0, end);
  return { bytes: writer.finish(), isExact: utf8.length < INDEXED_STRING_BYTES };
}
