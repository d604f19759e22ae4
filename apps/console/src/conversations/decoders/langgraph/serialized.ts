// Reads the bytes of LangGraph's serializers as plain data. Where LangGraph would call a constructor, this keeps its arguments.
import { decode, type ExtensionCodecType } from '@msgpack/msgpack';
import { parseJson, stringifyJson } from '#client';
import { clipped, isContainer } from '../../../values/json';
import { at, listAt, textAt } from '../../fields';

/** LangGraph's serializers write fewer levels. */
const DEPTH = 256;
/** The extensions below this code are `[module, class, arguments]`. */
const NUMPY_ARRAY = 6;

/** A value that the console can't show. The message gives the reason. */
export class Unreadable extends Error {}

const PLACEHOLDER = '<Unreadable: ';

/** Returns the text that takes the place of an unreadable value. Throws any other error again. */
export function placeholderOf(error: unknown): string {
  if (error instanceof Unreadable) return `${PLACEHOLDER}${error.message}>`;
  throw error;
}

export const isPlaceholder = (value: unknown): boolean =>
  typeof value === 'string' && value.startsWith(PLACEHOLDER);

const ENCRYPTION = 'If the saver’s serializer encrypts, only the application has the key.';

export function deserialize(type: string, bytes: Uint8Array): unknown {
  if (type === 'null') return null;
  if (type === 'bytes' || type === 'bytearray') return bytesLabel(bytes);
  if (type === 'pickle')
    throw new Unreadable('The value is pickled. Reading it would run code, so the console doesn’t.');
  if (type !== 'msgpack' && type !== 'json' && type !== 'json+numbers')
    throw new Unreadable(`The content comes from a custom serializer (${clipped(type, 40)}). ${ENCRYPTION}`);
  return decoding(() =>
    type === 'msgpack'
      ? unpacked(bytes, 0, { members: 0 })
      : plain(parseJson(new TextDecoder().decode(bytes), true), 0),
  );
}

/** Runs a decoder of stored bytes, and reports its errors as {@link Unreadable}. */
export function decoding<Value>(decoder: () => Value): Value {
  try {
    return decoder();
  } catch (cause) {
    if (cause instanceof Unreadable) throw cause;
    throw new Unreadable(`The content is not in a format that the console can read. ${ENCRYPTION}`, {
      cause,
    });
  }
}

/** Replaces a value that can't be decoded, so that the values around it stay readable. */
export function orPlaceholder(decoder: () => unknown): unknown {
  try {
    return decoding(decoder);
  } catch (error) {
    return placeholderOf(error);
  }
}

const bytesLabel = ({ length }: { length: number }): string => `<${length} bytes>`;

/** The members of all lists and maps of one value, including those in extensions. */
interface Tally {
  members: number;
}

function unpacked(bytes: Uint8Array, depth: number, tally: Tally): unknown {
  tally.members += declaredMembers(bytes);
  if (tally.members > VALUES) throw new Unreadable('The value has more than 5,000,000 members.');
  const extensionCodec: ExtensionCodecType<undefined> = {
    tryToEncode: () => null,
    decode: (data, code) => new Extension(code, (level) => unpacked(data, level, tally)),
  };
  // Python's keys can also be numbers, tuples and instances.
  const mapKeyConverter = (stored: unknown): string => {
    const key = plain(stored, depth + 1);
    return typeof key === 'string' ? escapedKey(key) : stringifyJson(key);
  };
  return plain(decode(bytes, { extensionCodec, useBigInt64: true, keyDecoder, mapKeyConverter }), depth);
}

/** The library refuses the key `__proto__`, so it gets a name with a lone surrogate, which valid UTF-8 can't contain. */
const PROTO = '__proto__';
const ESCAPED_PROTO = `\ud800${PROTO}`;
const escapedKey = (key: string): string => (key === PROTO ? ESCAPED_PROTO : key);
const utf8 = new TextDecoder();
const keyDecoder = {
  canBeCached: (length: number): boolean => length === PROTO.length,
  decode: (bytes: Uint8Array, start: number, length: number): string =>
    escapedKey(utf8.decode(bytes.subarray(start, start + length))),
};

class Extension {
  constructor(
    readonly code: number,
    readonly unpack: (depth: number) => unknown,
  ) {}
}

/** The bytes that follow each of the markers 0xc0 to 0xdf. A negative number is the size of a length. */
const SIZES = [
  0, 0, 0, 0, -1, -2, -4, -1, -2, -4, 4, 8, 1, 2, 4, 8, 1, 2, 4, 8, 2, 3, 5, 9, 17, -1, -2, -4, -2, -4, -2,
  -4,
];
/** Each value needs dozens of bytes in memory, but can have a single one in MessagePack. */
const VALUES = 5_000_000;

/** The library allocates each list at its declared length, so a few bytes could claim gigabytes. */
function declaredMembers(bytes: Uint8Array): number {
  let declared = 0;
  for (let position = 0; position < bytes.length;) {
    const marker = bytes[position++]!;
    const size = SIZES[marker - 0xc0] ?? 0;
    let length = marker >= 0x80 && marker < 0xc0 ? marker & (marker < 0xa0 ? 0x0f : 0x1f) : 0;
    for (let count = 0; count < -size; count++) length = length * 256 + (bytes[position++] ?? 0);
    if ((marker >= 0x80 && marker < 0xa0) || (marker >= 0xdc && marker < 0xe0)) declared += length;
    else position += Math.max(size, length) + (marker >= 0xc7 && marker <= 0xc9 ? 1 : 0);
    if (declared > bytes.length) throw new RangeError('a list is longer than its bytes');
  }
  return declared;
}

/** Replaces the encodings of classes, in place. */
function plain(value: unknown, depth: number): unknown {
  if (typeof value === 'bigint') return parseJson(String(value), true);
  if (typeof value === 'number' && !Number.isFinite(value)) return String(value);
  if (!isContainer(value)) return value;
  if (depth > DEPTH) return `${PLACEHOLDER}The value has more than ${DEPTH} levels.>`;
  if (value instanceof Uint8Array) return bytesLabel(value);
  if (value instanceof Extension) return orPlaceholder(() => fromPython(value, depth + 1));
  const members = value as Record<string, unknown>;
  for (const key of Object.keys(members)) members[key] = plain(members[key], depth + 1);
  if (Object.hasOwn(members, ESCAPED_PROTO))
    return Object.fromEntries(
      Object.entries(members).map(([key, member]) => [key === ESCAPED_PROTO ? PROTO : key, member]),
    );
  return Object.hasOwn(members, 'lc')
    ? fromTypeScript(members)
    : (textAt(members, '$agentstate_number') ?? members);
}

function fromPython({ code, unpack }: Extension, depth: number): unknown {
  const content = unpack(depth);
  if (code >= NUMPY_ARRAY || !Array.isArray(content)) return content;
  const [, name, fields] = content as unknown[];
  return name === 'Send' ? { node: at(fields, 0), args: at(fields, 1) } : (fields ?? null);
}

function fromTypeScript(value: Record<string, unknown>): unknown {
  const { type, kwargs } = value;
  if (type === 'undefined') return undefined;
  if (type === 'delta_snapshot') return value['value'];
  if (type !== 'constructor') return value;
  const name = listAt(value, 'id').at(-1);
  if (name === 'Uint8Array') return bytesLabel(listAt(value, 'args', 0));
  // Python's messages have their kind in `type`.
  const kind = typeof name === 'string' ? /^(\w+)Message(Chunk)?$/.exec(name)?.[1] : undefined;
  return kind && isContainer(kwargs)
    ? { ...kwargs, type: kind.toLowerCase() }
    : (at(value, 'args', 0) ?? kwargs);
}
