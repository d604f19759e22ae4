import { ProtocolError } from '../errors.js';

const DECODER = new TextDecoder();

export const textOf = (bytes: Uint8Array): string => DECODER.decode(bytes);

export const tooLargeError = (maxBytes: number): ProtocolError =>
  new ProtocolError(`the response exceeds ${maxBytes} bytes; raise maxResponseBytes to accept it`);

/**
 * Reads the whole body, or returns `undefined` if it exceeds `maxBytes`. `Content-Length` is no bound for the size,
 * because it is the size before decompression.
 */
export async function bodyBytes(
  body: ReadableStream<Uint8Array> | null,
  maxBytes: number,
): Promise<Uint8Array | undefined> {
  const reader = body?.getReader();
  const chunks: Uint8Array[] = [];
  for (let bytes = 0; reader !== undefined;) {
    const { done, value } = await reader.read();
    if (done) break;
    bytes += value.byteLength;
    if (bytes > maxBytes) {
      void reader.cancel().catch(() => undefined);
      return undefined;
    }
    chunks.push(value);
  }
  return joinedBytes(chunks);
}

/** Returns one array with the content of all, without a copy if there is only one. */
export function joinedBytes(parts: readonly Uint8Array[]): Uint8Array {
  const [first] = parts;
  if (first !== undefined && parts.length === 1) return first;
  const joined = new Uint8Array(parts.reduce((bytes, part) => bytes + part.length, 0));
  let at = 0;
  for (const part of parts) {
    joined.set(part, at);
    at += part.length;
  }
  return joined;
}

/** Parses a `Retry-After` header, a number of seconds or a date (RFC 9110, section 10.2.3). */
export function retryAfterSeconds(header: string | null): number | undefined {
  if (header === null) return undefined;
  if (/^\d{1,9}$/.test(header.trim())) return Number(header);
  const atMs = Date.parse(header);
  return Number.isNaN(atMs) ? undefined : Math.max(0, (atMs - Date.now()) / 1_000);
}
