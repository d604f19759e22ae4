import { ConfigurationError } from '../errors.js';
import { stringifyJson } from '../json.js';

/** The form in which the content of a stream is written and read. */
export type ContentKind = 'json' | 'text' | 'bytes';

const ENCODER = new TextEncoder();
/** Keeps a byte order mark, which is content. */
const DECODER = new TextDecoder('utf-8', { ignoreBOM: true });

export function contentKind(contentType: string): ContentKind {
  const mediaType = (contentType.split(';', 1)[0] as string).trim().toLowerCase();
  if (mediaType === 'application/json') return 'json';
  return mediaType.startsWith('text/') ? 'text' : 'bytes';
}

export function jsonBytes(data: unknown): Uint8Array {
  const text = stringifyJson(data) as string | undefined;
  if (text !== undefined) return ENCODER.encode(text);
  throw new ConfigurationError('the value has no JSON representation; append null, for example');
}

/** Converts a value to the bytes that a stream of this kind stores. Text stays text: it may end inside a character. */
export function encoded(data: unknown, kind: ContentKind): Uint8Array | string {
  if (kind === 'json') return jsonBytes(data);
  if (typeof data === 'string') return data;
  if (ArrayBuffer.isView(data)) return new Uint8Array(data.buffer, data.byteOffset, data.byteLength);
  throw new ConfigurationError(
    'the stream takes strings and bytes; create it with the content type application/json for other values',
  );
}

export const decoded = (bytes: Uint8Array): string => DECODER.decode(bytes);

/** Returns the length of the complete characters at the beginning of UTF-8 text: at most three bytes less than all. */
export function completeLength(bytes: Uint8Array): number {
  for (let back = 1; back <= 3 && back <= bytes.length; back++) {
    const byte = bytes[bytes.length - back] as number;
    if (byte < 0x80) break;
    if (byte < 0xc0) continue;
    const needed = byte >= 0xf0 ? 4 : byte >= 0xe0 ? 3 : 2;
    return needed > back ? bytes.length - back : bytes.length;
  }
  return bytes.length;
}

/** Makes a ReadableStream usable in a loop, which some browsers don't support. */
export function loopable<Item>(
  source: AsyncIterable<Item> | Iterable<Item> | ReadableStream<Item>,
): AsyncIterable<Item> | Iterable<Item> {
  return Symbol.asyncIterator in source || Symbol.iterator in source ? source : itemsOf(source);
}

async function* itemsOf<Item>(source: ReadableStream<Item>): AsyncGenerator<Item, void, undefined> {
  const reader = source.getReader();
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      yield value;
    }
  } finally {
    await reader.cancel();
  }
}
