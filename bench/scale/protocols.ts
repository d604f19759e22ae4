import type { Socket } from 'node:net';
import type { Protocol } from '../raw-connection';

// Minimal clients for Redis and for etcd's gRPC API. With them, one generator loads every system at about the same cost.

export function redisCommand(...words: readonly string[]): Buffer {
  return Buffer.from(`*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`);
}

/** Expects `+OK`, or a string without line breaks. */
export function redis(socket: Socket): Protocol {
  let received = '';
  return {
    send: (request) => void socket.write(request),
    take: (chunk) => {
      received += chunk.toString('latin1');
      if (/^\$?-/.test(received)) return 500;
      if (!/^(?:\+|\$\d+\r\n).*\r\n$/.test(received)) return undefined;
      received = '';
      return 200;
    },
  };
}

/** Encodes a gRPC message whose Protobuf fields 1, 2, … are ASCII strings of less than 16 KiB. */
export function grpcMessage(...fields: readonly string[]): Buffer {
  const encoded = fields.flatMap((text, at) => {
    const length = text.length < 0x80 ? [text.length] : [0x80 | (text.length & 0x7f), text.length >> 7];
    return [Buffer.from([((at + 1) << 3) | 2, ...length]), Buffer.from(text)];
  });
  const message = Buffer.concat([Buffer.alloc(5), ...encoded]);
  message.writeUInt32BE(message.length - 5, 1);
  return message;
}

/** RFC 9113, sections 4 and 6. */
const Frame = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, windowUpdate: 8 } as const;
const Flag = { endStream: 1, ack: 1, endHeaders: 4 } as const;
const FRAME_HEAD_BYTES = 9;
const PREFACE = Buffer.concat([
  Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'),
  frame(Frame.settings, 0, 0, Buffer.alloc(0)),
  // More than a connection receives in one run.
  frame(Frame.windowUpdate, 0, 0, Buffer.from([0x7f, 0, 0, 0])),
]);

function frame(type: number, flags: number, stream: number, payload: Buffer): Buffer {
  const bytes = Buffer.allocUnsafe(FRAME_HEAD_BYTES + payload.length);
  bytes.writeUIntBE(payload.length, 0, 3);
  bytes.writeUInt8(type, 3);
  bytes.writeUInt8(flags, 4);
  bytes.writeUInt32BE(stream, 5);
  payload.copy(bytes, FRAME_HEAD_BYTES);
  return bytes;
}

/** Calls one unary method. A call has succeeded if its response contains a message. */
export class Grpc implements Protocol {
  private readonly literalHeaders: Buffer;
  private readonly indexedHeaders: Buffer;
  private received: Buffer = Buffer.alloc(0);
  private stream = -1;
  private hasMessage = false;

  constructor(
    private readonly socket: Socket,
    path: string,
  ) {
    const headers = Object.entries({
      ...{ ':method': 'POST', ':scheme': 'http', ':path': path, ':authority': '127.0.0.1' },
      ...{ 'content-type': 'application/grpc', te: 'trailers' },
    });
    // The first call adds the headers to the dynamic table, whose newest entry has the index 62 (RFC 7541).
    const sized = (text: string): string => String.fromCharCode(text.length) + text;
    this.literalHeaders = Buffer.from(
      headers.map(([name, value]) => `\x40${sized(name)}${sized(value)}`).join(''),
    );
    this.indexedHeaders = Buffer.from(headers.map((_, at) => 0x80 | (61 + headers.length - at)));
    socket.write(PREFACE);
  }

  send(message: Buffer): void {
    this.stream += 2;
    this.hasMessage = false;
    const headers = this.stream === 1 ? this.literalHeaders : this.indexedHeaders;
    const head = frame(Frame.headers, Flag.endHeaders, this.stream, headers);
    this.socket.write(Buffer.concat([head, frame(Frame.data, Flag.endStream, this.stream, message)]));
  }

  take(chunk: Buffer): number | undefined {
    let rest = this.received.length === 0 ? chunk : Buffer.concat([this.received, chunk]);
    let status: number | undefined;
    while (rest.length >= FRAME_HEAD_BYTES) {
      const end = FRAME_HEAD_BYTES + rest.readUIntBE(0, 3);
      if (rest.length < end) break;
      status =
        this.onFrame(rest.readUInt8(3), rest.readUInt8(4), rest.subarray(FRAME_HEAD_BYTES, end)) ?? status;
      rest = rest.subarray(end);
    }
    this.received = rest;
    return status;
  }

  private onFrame(type: number, flags: number, payload: Buffer): number | undefined {
    if (type === Frame.reset) return 500;
    if (type === Frame.headers && flags & Flag.endStream) return this.hasMessage ? 200 : 500;
    if (type === Frame.data) this.hasMessage = true;
    if ((type === Frame.settings || type === Frame.ping) && !(flags & Flag.ack))
      this.socket.write(frame(type, Flag.ack, 0, type === Frame.ping ? payload : Buffer.alloc(0)));
    return undefined;
  }
}
