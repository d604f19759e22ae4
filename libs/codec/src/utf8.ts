import { CodecError } from './codec-error';

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Up to this length, a loop over the characters is faster than a call into the runtime's encoder. */
const SHORT_CHARACTERS = 80;

/** Length of `text` in bytes of UTF-8. `text` must be well-formed. */
export function utf8Length(text: string): number {
  let length = text.length;
  for (let index = asciiPrefix(text); index < text.length; index++) {
    const unit = text.charCodeAt(index);
    if (unit < 0x80) continue;
    // A surrogate pair has two units and four bytes, so each half adds one byte.
    length += unit < 0x800 || (unit >= 0xd800 && unit <= 0xdfff) ? 1 : 2;
  }
  return length;
}

const SCRATCH = new Uint8Array(4_096);

/** Returns a number of leading characters that are all ASCII. The encoder finds them ten times faster than a loop. */
function asciiPrefix(text: string): number {
  let start = 0;
  while (text.length - start > SHORT_CHARACTERS) {
    const { read, written } = encoder.encodeInto(text.slice(start, start + SCRATCH.length), SCRATCH);
    if (read !== written) break;
    start += read;
  }
  return start;
}

/** Writes `text` at `offset`. It must be well-formed, and `byteLength` must be its {@link utf8Length}. */
export function writeUtf8(target: Uint8Array, offset: number, text: string, byteLength: number): void {
  if (byteLength === text.length && byteLength <= SHORT_CHARACTERS) {
    for (let index = 0; index < byteLength; index++) target[offset + index] = text.charCodeAt(index);
    return;
  }
  const { written } = encoder.encodeInto(text, target.subarray(offset, offset + byteLength));
  if (written !== byteLength)
    throw new Error(`text is not well-formed: ${written} of ${byteLength} bytes written`);
}

export function encodeUtf8(text: string): Uint8Array {
  const byteLength = utf8Length(text);
  const bytes = new Uint8Array(byteLength);
  writeUtf8(bytes, 0, text, byteLength);
  return bytes;
}

/** One list for each short length. Joining single characters would build a tree that each reader has to flatten. */
const CODES = Array.from({ length: SHORT_CHARACTERS + 1 }, (_, length) => Array.from({ length }, () => 0));

/** Decodes bytes `start` to `end` as UTF-8. Throws a {@link CodecError} on malformed bytes. */
export function decodeUtf8(bytes: Uint8Array, start = 0, end = bytes.length): string {
  if (end - start <= SHORT_CHARACTERS) {
    const codes = CODES[Math.max(0, end - start)] as number[];
    let allBits = 0;
    for (let index = 0; index < codes.length; index++)
      allBits |= codes[index] = bytes[start + index] as number;
    if (allBits < 0x80) return String.fromCharCode.apply(null, codes);
  }
  try {
    return decoder.decode(bytes.subarray(start, end));
  } catch {
    throw new CodecError('invalid UTF-8');
  }
}

/** Compares two well-formed strings by their UTF-8 bytes: by code point, not by UTF-16 unit. */
export function compareUtf8(left: string, right: string): number {
  const length = Math.min(left.length, right.length);
  for (let index = 0; index < length; index++) {
    const a = left.charCodeAt(index);
    const b = right.charCodeAt(index);
    if (a !== b) return codePointRank(a) - codePointRank(b);
  }
  return left.length - right.length;
}

/** Surrogates encode code points above U+FFFF, so they must sort after U+E000 to U+FFFF. */
function codePointRank(unit: number): number {
  if (unit < 0xd800) return unit;
  return unit >= 0xe000 ? unit - 0x800 : unit + 0x2000;
}
