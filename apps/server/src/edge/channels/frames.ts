// A frame has the length of its head, the length of its body (four bytes each, big-endian), the head and the body. The
// head is JSON: [method, path, headers] in a request, and [status, headers] in a response. Both can end with the number
// of the request. The head [number] cancels it.
import type { IncomingHttpHeaders } from 'node:http';

export const PREFIX_BYTES = 8;

export interface RequestFrame {
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
  readonly number?: number | undefined;
}

interface Cancellation {
  readonly cancelled: number;
}

const HEADER_NAME = /^[a-z\d-]+$/;
/** As in HTTP. Each character stands for one byte, because the head is read as Latin-1. */
const HEADER_VALUE = /^[\t\x20-\x7e\x80-\xff]*$/;
const PATH = /^[!-~]+$/;

/** Returns the length of the frame whose prefix is at `start`. */
export function frameLength(bytes: Buffer, start: number): number {
  return PREFIX_BYTES + bytes.readUInt32BE(start) + bytes.readUInt32BE(start + 4);
}

/** Returns `undefined` if the head of a complete frame is malformed. */
export function decodeRequest(frame: Buffer): RequestFrame | Cancellation | undefined {
  const bodyStart = PREFIX_BYTES + frame.readUInt32BE(0);
  const head = parsed(frame.toString('latin1', PREFIX_BYTES, bodyStart));
  if (!Array.isArray(head)) return undefined;
  if (head.length === 1 && Number.isSafeInteger(head[0])) return { cancelled: head[0] as number };
  if (head.length === 3 || (head.length === 4 && Number.isSafeInteger(head[3]))) {
    const method: unknown = head[0];
    const url: unknown = head[1];
    const headers: unknown = head[2];
    if (typeof method === 'string' && typeof url === 'string' && PATH.test(url) && areHeaders(headers))
      return { method, url, headers, body: frame.subarray(bodyStart), number: head[3] as number | undefined };
  }
  return undefined;
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

function areHeaders(headers: unknown): headers is IncomingHttpHeaders {
  if (typeof headers !== 'object' || headers === null || Array.isArray(headers)) return false;
  for (const name in headers) {
    const value = (headers as Record<string, unknown>)[name];
    if (typeof value !== 'string' || !HEADER_NAME.test(name) || !HEADER_VALUE.test(value)) return false;
  }
  return true;
}

export function encodeResponse(
  status: number,
  headers: object,
  body: Uint8Array,
  number: number | undefined,
): Buffer {
  const head = JSON.stringify(number === undefined ? [status, headers] : [status, headers, number]);
  const frame = Buffer.allocUnsafe(PREFIX_BYTES + head.length + body.length);
  frame.writeUInt32BE(head.length, 0);
  frame.writeUInt32BE(body.length, 4);
  frame.write(head, PREFIX_BYTES, 'latin1');
  frame.set(body, PREFIX_BYTES + head.length);
  return frame;
}
