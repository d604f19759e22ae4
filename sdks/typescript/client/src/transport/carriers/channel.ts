// A channel is a connection to a node that carries one request at a time in frames, which cost both sides less than HTTP.
// A frame has the length of its head, the length of its body (four bytes each), a head in JSON, and the body.
import { joinedBytes } from '../response-body.js';
import { bodyLimit, HeaderMap, type HttpRequest, type HttpResponse } from '../transport.js';
import { type NodeBuffer, nodeModule, type NodeSocket } from './runtime.js';

const PREFIX_BYTES = 8;
const MAX_FRAME_BYTES = 65_536;
const HEADER_NAME = /^[a-z\d-]+$/;
/** HTTP would trim or reject any other value. */
const HEADER_VALUE = /^(?![ \t])[ -~\x80-\xff]*(?<! )$/;

/** Returns `undefined` if the request needs HTTP. */
export function frameOf({ method, path, headers, body = '' }: HttpRequest): Uint8Array | undefined {
  if (body.length > MAX_FRAME_BYTES) return undefined;
  for (const name in headers) {
    const value: unknown = headers[name];
    if (typeof value !== 'string' || !HEADER_NAME.test(name) || !HEADER_VALUE.test(value)) return undefined;
  }
  const head = JSON.stringify([method, path, headers]);
  const { Buffer } = nodeModule('node:buffer');
  const bodyBytes = Buffer.byteLength(body);
  const bodyStart = PREFIX_BYTES + head.length;
  if (bodyStart + bodyBytes > MAX_FRAME_BYTES) return undefined;
  const frame = Buffer.allocUnsafe(bodyStart + bodyBytes);
  frame.writeUInt32BE(head.length, 0);
  frame.writeUInt32BE(bodyBytes, 4);
  frame.write(head, PREFIX_BYTES, 'latin1');
  if (typeof body === 'string') frame.write(body, bodyStart, 'utf8');
  else frame.set(body, bodyStart);
  return frame;
}

interface Waiting {
  readonly request: HttpRequest;
  readonly resolve: (response: HttpResponse) => void;
  readonly reject: (error: Error) => void;
}

export class Channel {
  usedMs = performance.now();
  private waiting: Waiting | undefined;
  private chunks: Uint8Array[] = [];
  private receivedBytes = 0;
  private neededBytes = PREFIX_BYTES;

  constructor(private readonly socket: NodeSocket) {
    // While a request waits, the timer of its deadline keeps the process alive.
    socket.unref();
    socket.on('data', (chunk) => this.receive(chunk));
    socket.on('error', (cause) => this.fail(cause));
    socket.on('end', () => this.fail(new Error('the node closed the connection')));
    socket.on('close', () => this.fail(new Error('the connection was closed')));
  }

  get isOpen(): boolean {
    return !this.socket.destroyed;
  }

  /** Sends a request and reads the whole response. After a failure, the channel is closed. */
  send(frame: Uint8Array, request: HttpRequest): Promise<HttpResponse> {
    return new Promise((resolve, reject) => {
      const waiting = (this.waiting = { request, resolve, reject });
      request.deadline.onEnd = (reason) => this.waiting === waiting && this.fail(reason);
      this.socket.write(frame);
    });
  }

  close(): void {
    this.socket.destroy();
  }

  private fail(cause: unknown): void {
    this.close();
    this.waiting?.reject(new Error('the request failed', { cause }));
    this.waiting = undefined;
  }

  private receive(chunk: NodeBuffer): void {
    const { waiting } = this;
    if (waiting === undefined) return this.close();
    this.chunks.push(chunk);
    this.receivedBytes += chunk.length;
    if (this.receivedBytes < this.neededBytes) return;
    const joined = joinedBytes(this.chunks);
    const { Buffer } = nodeModule('node:buffer');
    try {
      const response = this.read(
        Buffer.from(joined.buffer, joined.byteOffset, joined.length),
        waiting.request,
      );
      if (response === undefined) return;
      if (this.receivedBytes !== this.neededBytes) this.close();
      [this.waiting, this.chunks, this.receivedBytes, this.neededBytes] = [undefined, [], 0, PREFIX_BYTES];
      this.usedMs = performance.now();
      waiting.resolve(response);
    } catch (cause) {
      this.fail(cause);
    }
  }

  /** Returns `undefined` until `neededBytes` have arrived. Throws if the frame is malformed. */
  private read(frame: NodeBuffer, request: HttpRequest): HttpResponse | undefined {
    const bodyStart = PREFIX_BYTES + frame.readUInt32BE(0);
    if (bodyStart > MAX_FRAME_BYTES) throw new Error('the headers of the response are too long');
    this.neededBytes = bodyStart;
    if (frame.length < bodyStart) return undefined;
    const [status, given] = JSON.parse(frame.toString('latin1', PREFIX_BYTES, bodyStart)) as [
      unknown,
      object,
    ];
    if (typeof status !== 'number') throw new Error('the response has no status');
    const headers = new HeaderMap();
    for (const [name, value] of Object.entries(given)) headers.append(name, String(value));
    const bodyBytes = frame.readUInt32BE(4);
    this.neededBytes += bodyBytes;
    if (bodyBytes > bodyLimit(status, request)) return { status, headers, bytes: undefined };
    if (frame.length < this.neededBytes) return undefined;
    return { status, headers, bytes: new Uint8Array(frame.buffer, frame.byteOffset + bodyStart, bodyBytes) };
  }
}
