import { utf8Length, writeUtf8 } from './utf8';

const TWO_32 = 0x1_0000_0000;
/** Up to this length, a loop copies bytes faster than a call of `set`. */
const SHORT_BYTES = 16;

/** A number doesn't fit its field. No encoder writes a part of a number. */
export class NumberOutOfRange extends RangeError {
  constructor(value: number) {
    super(`number out of range: ${value}`);
  }
}

/** Length of `value` as a {@link ByteWriter.varint}. */
export function varintLength(value: number): number {
  let length = 1;
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 0x80)) length++;
  return length;
}

/** Length of a string of `byteLength` bytes, including the length prefix that {@link ByteWriter.string} writes. */
export function sizedLength(byteLength: number): number {
  return varintLength(byteLength) + byteLength;
}

/**
 * Writes numbers and strings one after another. Numbers of fixed width are big-endian, so that their bytes sort like
 * the numbers. With the exact capacity, {@link finish} copies nothing. Throws {@link NumberOutOfRange}.
 */
export class ByteWriter {
  private buffer: Uint8Array;
  private end = 0;

  constructor(capacity: number) {
    this.buffer = allocate(capacity);
  }

  get length(): number {
    return this.end;
  }

  u8(value: number): void {
    if ((value & 0xff) !== value) throw new NumberOutOfRange(value);
    this.reserve(1);
    this.buffer[this.end++] = value;
  }

  u16(value: number): void {
    if ((value & 0xffff) !== value) throw new NumberOutOfRange(value);
    this.reserve(2);
    this.buffer[this.end++] = value >>> 8;
    this.buffer[this.end++] = value;
  }

  u32(value: number): void {
    if (value >>> 0 !== value) throw new NumberOutOfRange(value);
    this.reserve(4);
    this.putU32(value);
  }

  /** Writes an integer below 2^48. */
  u48(value: number): void {
    checkRange(value, 2 ** 48 - 1);
    this.reserve(6);
    const high = Math.floor(value / TWO_32);
    this.buffer[this.end++] = high >>> 8;
    this.buffer[this.end++] = high;
    this.putU32(value >>> 0);
  }

  /** Writes an integer below 2^53, in eight bytes. */
  u64(value: number): void {
    checkRange(value, Number.MAX_SAFE_INTEGER);
    this.reserve(8);
    this.putU32(Math.floor(value / TWO_32));
    this.putU32(value >>> 0);
  }

  /**
   * Writes an integer below 2^53 as LEB128: seven bits per byte, lowest first, the top bit set on all bytes but the
   * last.
   */
  varint(value: number): void {
    if ((value & 0x7f) === value) return this.u8(value);
    checkRange(value, Number.MAX_SAFE_INTEGER);
    this.reserve(varintLength(value));
    let rest = value;
    while (rest >= 0x80) {
      this.buffer[this.end++] = (rest % 0x80) | 0x80;
      rest = Math.floor(rest / 0x80);
    }
    this.buffer[this.end++] = rest;
  }

  raw(bytes: Uint8Array): void {
    if (bytes.length <= SHORT_BYTES) return this.copy(bytes, 0, bytes.length);
    this.reserve(bytes.length);
    this.buffer.set(bytes, this.end);
    this.end += bytes.length;
  }

  /** Copies bytes `start` to `end` of `source`. Short ranges are copied without creating a view. */
  copy(source: Uint8Array, start: number, end: number): void {
    const length = end - start;
    this.reserve(length);
    const { buffer, end: at } = this;
    if (length > 64) buffer.set(source.subarray(start, end), at);
    else for (let index = 0; index < length; index++) buffer[at + index] = source[start + index] as number;
    this.end += length;
  }

  /** Writes bytes, prefixed with their length as a varint. */
  sized(bytes: Uint8Array): void {
    this.varint(bytes.length);
    this.raw(bytes);
  }

  /** Writes a string as UTF-8, prefixed with its length in bytes as a varint. */
  string(text: string, byteLength = utf8Length(text)): void {
    this.varint(byteLength);
    this.reserve(byteLength);
    writeUtf8(this.buffer, this.end, text, byteLength);
    this.end += byteLength;
  }

  /** Writes a string as UTF-8, without a length. */
  text(text: string, byteLength = utf8Length(text)): void {
    this.reserve(byteLength);
    writeUtf8(this.buffer, this.end, text, byteLength);
    this.end += byteLength;
  }

  /** Writes a short string that has only ASCII characters, without a length. */
  ascii(text: string): void {
    const { length } = text;
    this.reserve(length);
    const { buffer, end } = this;
    for (let index = 0; index < length; index++) buffer[end + index] = text.charCodeAt(index);
    this.end = end + length;
  }

  /** Writes an integer below 2^53 as decimal text, with leading zeros up to `minDigits`. */
  decimal(value: number, minDigits = 1): void {
    checkRange(value, Number.MAX_SAFE_INTEGER);
    if (value > 0x7fff_ffff) return this.ascii(String(value).padStart(minDigits, '0'));
    let digits = 1;
    for (let power = 10; power <= value || digits < minDigits; power *= 10) digits++;
    this.reserve(digits);
    const { buffer, end } = this;
    for (let at = end + digits - 1, rest = value | 0; at >= end; at--, rest = (rest / 10) | 0)
      buffer[at] = 0x30 + (rest % 10);
    this.end = end + digits;
  }

  /** Overwrites four bytes that are already written, with a number that was not known before. */
  patchU32(offset: number, value: number): void {
    const { end } = this;
    if (value >>> 0 !== value) throw new NumberOutOfRange(value);
    this.end = offset;
    this.putU32(value);
    this.end = end;
  }

  /** Returns the bytes written, in memory of exactly their size. The writer must not be used afterwards. */
  finish(): Uint8Array {
    return this.end === this.buffer.length ? this.buffer : this.buffer.slice(0, this.end);
  }

  /** Returns the bytes written as a view, valid until the next write or {@link reset}. */
  view(): Uint8Array {
    return this.buffer.subarray(0, this.end);
  }

  /** Discards the bytes written and reuses the memory. */
  reset(): void {
    this.end = 0;
  }

  private putU32(value: number): void {
    const { buffer, end } = this;
    buffer[end] = value >>> 24;
    buffer[end + 1] = value >>> 16;
    buffer[end + 2] = value >>> 8;
    buffer[end + 3] = value;
    this.end = end + 4;
  }

  private reserve(length: number): void {
    if (this.end + length > this.buffer.length) this.grow(this.end + length);
  }

  private grow(needed: number): void {
    const larger = new Uint8Array(Math.max(needed, this.buffer.length * 2));
    larger.set(this.buffer.subarray(0, this.end));
    this.buffer = larger;
  }
}

function checkRange(value: number, maximum: number): void {
  if (!Number.isInteger(value) || value < 0 || value > maximum) throw new NumberOutOfRange(value);
}

const SLAB_BYTES = 65_536;
/** Up to this size, the engine stores typed arrays on its own heap, which is cheaper still. */
const SMALL_BYTES = 64;
const LARGE_BYTES = 16_384;

let slab = new ArrayBuffer(SLAB_BYTES);
let used = 0;

/**
 * Returns zeroed memory of exactly `length` bytes, for short-lived data that is written once: commands, rows before
 * they reach the disk, responses. Pieces of medium size are cut from a shared slab, because allocating each one costs
 * more than filling it. Copy data that lives long: it would keep its whole slab in memory.
 */
export function allocate(length: number): Uint8Array {
  if (length <= SMALL_BYTES || length > LARGE_BYTES) return new Uint8Array(length);
  if (used + length > SLAB_BYTES) {
    slab = new ArrayBuffer(SLAB_BYTES);
    used = 0;
  }
  const piece = new Uint8Array(slab, used, length);
  used += length;
  return piece;
}
