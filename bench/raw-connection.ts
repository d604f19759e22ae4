import net from 'node:net';
import type { LoadRequest } from './workload';

const HEAD_END = Buffer.from('\r\n\r\n');

/** The client's side of a protocol on one socket. */
export interface Protocol {
  send(request: Buffer): void;
  /** Receives bytes. Returns the HTTP status, or its equivalent, once the response is complete. */
  take(chunk: Buffer): number | undefined;
  /** The headers of the last response. */
  head?(): string;
}

/**
 * HTTP/1.1. Parses only a status line, Content-Length and a body, which is all that the measured servers send: the load
 * generator takes CPU time from the server.
 */
function http(socket: net.Socket): Protocol {
  let received: Buffer | undefined;
  let head = '';
  return {
    head: () => head,
    send: (request) => void socket.write(request),
    take: (chunk) => {
      received = received === undefined ? chunk : Buffer.concat([received, chunk]);
      const headEnd = received.indexOf(HEAD_END);
      if (headEnd < 0) return undefined;
      head = received.toString('latin1', 0, headEnd);
      const length = /\r\ncontent-length: ?(\d+)/i.exec(head)?.[1];
      if (length === undefined) throw new Error(`response without Content-Length:\n${head}`);
      if (received.length < headEnd + HEAD_END.length + Number(length)) return undefined;
      received = undefined;
      return Number(head.slice(9, 12));
    },
  };
}

/** A connection with one open request at a time. */
export class RawConnection {
  private onResponse: ((status: number, head: string) => void) | undefined;
  private closing = false;

  private constructor(
    private readonly socket: net.Socket,
    private readonly protocol: Protocol,
    onBroken: (error: Error) => void,
  ) {
    socket.on('data', (chunk) => this.take(chunk));
    socket.on('error', onBroken);
    socket.on('close', () => {
      if (!this.closing) onBroken(new Error('the server closed a connection'));
    });
  }

  /** `onBroken` runs if the connection ends for any reason other than `close`. */
  static open(port: number, onBroken: (error: Error) => void, protocol = http): Promise<RawConnection> {
    return new Promise((resolve, reject) => {
      const socket = net.connect({ host: '127.0.0.1', port, noDelay: true });
      socket.once('error', reject);
      socket.once('connect', () => {
        socket.off('error', reject);
        resolve(new RawConnection(socket, protocol(socket), onBroken));
      });
    });
  }

  send(request: Buffer, onResponse: (status: number, head: string) => void): void {
    this.onResponse = onResponse;
    this.protocol.send(request);
  }

  close(): void {
    this.closing = true;
    this.socket.destroy();
  }

  private take(chunk: Buffer): void {
    const status = this.protocol.take(chunk);
    if (status === undefined) return;
    const onResponse = this.onResponse;
    this.onResponse = undefined;
    onResponse?.(status, this.protocol.head?.() ?? '');
  }
}

/** Encodes a request as HTTP/1.1. */
export function requestBytes({
  method,
  path,
  body,
  token,
  contentType = 'application/json',
}: LoadRequest): Buffer {
  const content =
    body === undefined
      ? ''
      : `Content-Type: ${contentType}\r\nContent-Length: ${Buffer.byteLength(body)}\r\n`;
  const authorization = token === undefined ? '' : `Authorization: Bearer ${token}\r\n`;
  return Buffer.from(
    `${method} ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\n${authorization}${content}\r\n${body ?? ''}`,
  );
}
