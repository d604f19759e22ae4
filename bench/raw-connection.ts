import net from 'node:net';
import type { LoadRequest } from './workload';

const HEAD_END = Buffer.from('\r\n\r\n');

/**
 * An HTTP/1.1 connection with one open request at a time. Parses only a status line, Content-Length and a body, which is
 * all that the measured servers send: the load generator takes CPU time from the server.
 */
export class RawConnection {
  private received: Buffer | undefined;
  private onResponse: ((status: number, head: string) => void) | undefined;
  private closing = false;

  private constructor(
    private readonly socket: net.Socket,
    onBroken: (error: Error) => void,
  ) {
    socket.on('data', (chunk) => this.take(chunk));
    socket.on('error', onBroken);
    socket.on('close', () => {
      if (!this.closing) onBroken(new Error('the server closed a connection'));
    });
  }

  /** `onBroken` runs if the connection ends for any reason other than `close`. */
  static open(port: number, onBroken: (error: Error) => void): Promise<RawConnection> {
    return new Promise((resolve, reject) => {
      const socket = net.connect({ host: '127.0.0.1', port, noDelay: true });
      socket.once('error', reject);
      socket.once('connect', () => {
        socket.off('error', reject);
        resolve(new RawConnection(socket, onBroken));
      });
    });
  }

  send(request: Buffer, onResponse: (status: number, head: string) => void): void {
    this.onResponse = onResponse;
    this.socket.write(request);
  }

  close(): void {
    this.closing = true;
    this.socket.destroy();
  }

  private take(chunk: Buffer): void {
    const received = this.received === undefined ? chunk : Buffer.concat([this.received, chunk]);
    this.received = received;
    const headEnd = received.indexOf(HEAD_END);
    if (headEnd < 0) return;
    const head = received.toString('latin1', 0, headEnd);
    const length = /\r\ncontent-length: ?(\d+)/i.exec(head)?.[1];
    if (length === undefined) throw new Error(`response without Content-Length:\n${head}`);
    if (received.length < headEnd + HEAD_END.length + Number(length)) return;
    this.received = undefined;
    const onResponse = this.onResponse;
    this.onResponse = undefined;
    onResponse?.(Number(head.slice(9, 12)), head);
  }
}

/** Encodes a request as HTTP/1.1. */
export function requestBytes({ method, path, body, contentType = 'application/json' }: LoadRequest): Buffer {
  const content =
    body === undefined
      ? ''
      : `Content-Type: ${contentType}\r\nContent-Length: ${Buffer.byteLength(body)}\r\n`;
  return Buffer.from(`${method} ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\n${content}\r\n${body ?? ''}`);
}
