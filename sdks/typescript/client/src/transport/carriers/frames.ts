// A frame of a channel has the length of its head, the length of its body (four bytes each), a head in JSON, and the body.
import { joinedBytes } from '../response-body.js';
import { HeaderMap, type HttpRequest, type HttpResponse } from '../transport.js';
import { type NodeBuffer, nodeModule } from './runtime.js';

const PREFIX_BYTES = 8;
export const MAX_FRAME_BYTES = 65_536;
const HEADER_NAME = /^[a-z\d-]+$/;
/** HTTP would trim or reject any other value. */
const HEADER_VALUE = /^(?![ \t])[ -~\x80-\xff]*(?<! )$/;

/** Returns `undefined` if the request needs HTTP. */
export function frameOf(
  { method, path, headers, body = '' }: HttpRequest,
  number: number | undefined,
): Uint8Array | undefined {
  if (body.length > MAX_FRAME_BYTES) return undefined;
  for (const name in headers) {
    const value: unknown = headers[name];
    if (typeof value !== 'string' || !HEADER_NAME.test(name) || !HEADER_VALUE.test(value)) return undefined;
  }
  const frame = encoded(
    number === undefined ? [method, path, headers] : [method, path, headers, number],
    body,
  );
  return frame.length > MAX_FRAME_BYTES ? undefined : frame;
}

export const cancellationOf = (number: number): Uint8Array => encoded([number], '');

function encoded(fields: readonly unknown[], body: string | Uint8Array): Uint8Array {
  const head = JSON.stringify(fields);
  const { Buffer } = nodeModule('node:buffer');
  const bodyBytes = Buffer.byteLength(body);
  const bodyStart = PREFIX_BYTES + head.length;
  const frame = Buffer.allocUnsafe(bodyStart + bodyBytes);
  frame.writeUInt32BE(head.length, 0);
  frame.writeUInt32BE(bodyBytes, 4);
  frame.write(head, PREFIX_BYTES, 'latin1');
  if (typeof body === 'string') frame.write(body, bodyStart, 'utf8');
  else frame.set(body, bodyStart);
  return frame;
}

/** The head of a response. */
export interface ResponseHead extends Pick<HttpResponse, 'status' | 'headers'> {
  readonly number: number | undefined;
  readonly bodyBytes: number;
}

export interface ResponseHandler {
  /** Returns whether the body is wanted. Otherwise it is skipped without being kept. */
  onHead(head: ResponseHead): boolean;
  onBody(head: ResponseHead, bytes: Uint8Array): void;
}

/** Reads the frames of responses from the chunks of a connection. */
export class ResponseReader {
  /** The beginning of a prefix and its head. */
  private unread: Uint8Array | undefined;
  private body:
    { readonly head: ResponseHead; readonly parts: Uint8Array[] | undefined; left: number } | undefined;

  constructor(private readonly handler: ResponseHandler) {}

  /** The rest of the body that is arriving. */
  get missingBytes(): number {
    return this.body?.left ?? 0;
  }

  /** Throws if a frame is malformed. */
  add(received: NodeBuffer): void {
    const chunk = this.unread ? bufferOf(joinedBytes([this.unread, received])) : received;
    this.unread = undefined;
    for (let at = 0; at < chunk.length;) {
      const bodyStart = this.body ? at : this.readHead(chunk, at);
      if (bodyStart === undefined) return void (this.unread = chunk.subarray(at));
      at = this.readBody(chunk, bodyStart);
    }
  }

  /** Returns the position behind the head; `undefined` if it is incomplete. */
  private readHead(chunk: NodeBuffer, start: number): number | undefined {
    if (chunk.length - start < PREFIX_BYTES) return undefined;
    const end = start + PREFIX_BYTES + chunk.readUInt32BE(start);
    if (end - start > MAX_FRAME_BYTES) throw new Error('the headers of the response are too long');
    if (chunk.length < end) return undefined;
    const text = chunk.toString('latin1', start + PREFIX_BYTES, end);
    const [status, given, number] = JSON.parse(text) as [unknown, Record<string, unknown>, number?];
    if (typeof status !== 'number') throw new Error('the response has no status');
    const headers = new HeaderMap();
    for (const name of Object.keys(given)) headers.append(name, String(given[name]));
    const head = { status, headers, number, bodyBytes: chunk.readUInt32BE(start + 4) };
    this.body = { head, parts: this.handler.onHead(head) ? [] : undefined, left: head.bodyBytes };
    return end;
  }

  private readBody(chunk: NodeBuffer, start: number): number {
    const body = this.body as NonNullable<typeof this.body>;
    const length = Math.min(body.left, chunk.length - start);
    body.parts?.push(new Uint8Array(chunk.buffer, chunk.byteOffset + start, length));
    body.left -= length;
    if (body.left > 0) return start + length;
    this.body = undefined;
    if (body.parts) this.handler.onBody(body.head, joinedBytes(body.parts));
    return start + length;
  }
}

const bufferOf = ({ buffer, byteOffset, length }: Uint8Array): NodeBuffer =>
  nodeModule('node:buffer').Buffer.from(buffer, byteOffset, length);
