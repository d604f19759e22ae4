// Ids, keys and threads are mostly 16 random bytes, written as hex digits or as a UUID.
import type { ByteWriter } from '#codec';

export const NAME_BYTES = 16;

/** A way to write a name: `x` stands for a lowercase hex digit. */
export type NameForm = string;

export const HEX_FORM: NameForm = 'x'.repeat(2 * NAME_BYTES);
export const UUID_FORM: NameForm = 'xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx';

const DASH = 0x2d;
const DIGITS = new TextEncoder().encode('0123456789abcdef');
/** The value of each byte as a digit, or -1. */
const VALUES = Int8Array.from({ length: 256 }, (_, byte) => DIGITS.indexOf(byte));

const valueAt = (text: Uint8Array, at: number): number => VALUES[text[at] as number] as number;

export const isDigitAt = (text: Uint8Array, at: number): boolean => valueAt(text, at) >= 0;

export function isNameAt(text: Uint8Array, start: number, form: NameForm): boolean {
  if (start + form.length > text.length) return false;
  for (let at = 0; at < form.length; at++) {
    const fits = form.charCodeAt(at) === DASH ? text[start + at] === DASH : isDigitAt(text, start + at);
    if (!fits) return false;
  }
  return true;
}

/** Writes the bytes for which a name stands. */
export function packName(writer: ByteWriter, name: Uint8Array): void {
  for (let at = 0; at < name.length; at += 2) {
    if (name[at] === DASH) at++;
    writer.u8(valueAt(name, at) * 16 + valueAt(name, at + 1));
  }
}

export function unpackName(packed: Uint8Array, form: NameForm): Uint8Array {
  const name = new Uint8Array(form.length);
  let at = 0;
  for (const byte of packed) {
    if (form.charCodeAt(at) === DASH) name[at++] = DASH;
    name[at++] = DIGITS[byte >> 4] as number;
    name[at++] = DIGITS[byte & 15] as number;
  }
  return name;
}
