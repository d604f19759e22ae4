import type { ByteReader } from './byte-reader';
import { CodecError } from './codec-error';
import type { ByteWriter } from './byte-writer';

/**
 * Writes bytes `start` to `end` of `source` as a component of a key that other components follow. Keys then sort like
 * their components: 00 is written as 00 FF, and 00 01 ends the component. The last component of a key is written
 * without this encoding.
 */
export function writeOrdered(writer: ByteWriter, source: Uint8Array, start = 0, end = source.length): void {
  let from = start;
  for (let zero = start; zero < end; zero++) {
    if (source[zero] !== 0) continue;
    writer.copy(source, from, zero + 1);
    writer.u8(0xff);
    from = zero + 1;
  }
  writer.copy(source, from, end);
  writer.u16(0x0001);
}

/** Reads a component that {@link writeOrdered} wrote. */
export function readOrdered(reader: ByteReader): Uint8Array {
  const { bytes, position } = reader;
  const component: number[] = [];
  for (let at = position; at + 1 < bytes.length; at++) {
    const byte = bytes[at] as number;
    if (byte !== 0) {
      component.push(byte);
      continue;
    }
    const mark = bytes[++at];
    if (mark === 0x01) {
      reader.advance(at + 1 - position);
      return Uint8Array.from(component);
    }
    if (mark !== 0xff) break;
    component.push(0);
  }
  throw new CodecError('unterminated key component');
}

/** Returns the first key after all keys that begin with `prefix`. */
export function prefixEnd(prefix: Uint8Array): Uint8Array {
  let length = prefix.length;
  while (length > 0 && prefix[length - 1] === 0xff) length--;
  if (length === 0) throw new RangeError('no key sorts after all keys with this prefix');
  const end = prefix.slice(0, length);
  end[length - 1] = (end[length - 1] as number) + 1;
  return end;
}

/** Compares bytewise, ignoring the bytes before `from`. A prefix sorts before longer keys that begin with it. */
export function compareBytes(left: Uint8Array, right: Uint8Array, from = 0): number {
  const length = Math.min(left.length, right.length);
  for (let index = from; index < length; index++) {
    const difference = (left[index] as number) - (right[index] as number);
    if (difference !== 0) return difference;
  }
  return left.length - right.length;
}
