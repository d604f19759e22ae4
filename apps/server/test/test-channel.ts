import { once } from 'node:events';
import { connect, type Socket } from 'node:net';

export interface FrameResponse {
  readonly status: number;
  readonly headers: Record<string, string>;
  readonly text: string;
  readonly number?: number | undefined;
}

export const OPENING = 'CONNECT agentstate-channel:1 HTTP/1.1\r\nhost: agentstate-channel:1\r\n';

export function frameOf(head: unknown, body: string | Buffer = ''): Buffer {
  const headBytes = Buffer.from(typeof head === 'string' ? head : JSON.stringify(head));
  const prefix = Buffer.alloc(8);
  prefix.writeUInt32BE(headBytes.length, 0);
  prefix.writeUInt32BE(Buffer.byteLength(body), 4);
  return Buffer.concat([prefix, headBytes, Buffer.from(body)]);
}

/** The client's end of a channel. */
export class TestChannel {
  readonly closed: Promise<unknown>;
  private received = Buffer.alloc(0);

  private constructor(readonly socket: Socket) {
    socket.on('data', (chunk: Buffer) => (this.received = Buffer.concat([this.received, chunk])));
    this.closed = new Promise((resolve) => socket.on('error', () => undefined).on('close', resolve));
  }

  /** Throws the response of a server that refuses the channel. */
  static async open(target: number | Socket, opening = OPENING): Promise<TestChannel> {
    const socket = typeof target === 'number' ? connect(target, '127.0.0.1').setNoDelay() : target;
    socket.write(`${opening}\r\n`);
    const [response] = (await Promise.race([once(socket, 'data'), once(socket, 'close')])) as [unknown];
    if (String(response).startsWith('HTTP/1.1 200 OK\r\nx-agentstate-channel: 1\r\n'))
      return new TestChannel(socket);
    socket.destroy();
    throw new Error(`refused: ${String(response)}`);
  }

  send(frame: Buffer): Promise<FrameResponse> {
    this.socket.write(frame);
    return this.response();
  }

  async response(): Promise<FrameResponse> {
    const endOf = (bytes: Buffer): number =>
      bytes.length < 8 ? Infinity : 8 + bytes.readUInt32BE(0) + bytes.readUInt32BE(4);
    while (this.received.length < endOf(this.received)) {
      if (this.socket.destroyed) throw new Error('the channel is closed');
      await Promise.race([once(this.socket, 'data'), this.closed]);
    }
    const frame = this.received.subarray(0, endOf(this.received));
    this.received = this.received.subarray(frame.length);
    const bodyStart = 8 + frame.readUInt32BE(0);
    const [status, headers, number] = JSON.parse(frame.toString('utf8', 8, bodyStart)) as [
      number,
      FrameResponse['headers'],
      number?,
    ];
    return { status, headers, number, text: frame.toString('utf8', bodyStart) };
  }
}
