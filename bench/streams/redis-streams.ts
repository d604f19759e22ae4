import net from 'node:net';
import type { Program } from '../../tools/launcher/program';
import { CONNECTIONS } from '../workload';
import type { StreamServer } from './stream-server';

/** Redis Streams. Appends are spread over as many connections as the HTTP clients have. */
export class RedisStreams implements StreamServer {
  readonly name = 'Redis, appendfsync always';
  private readonly appending: RedisConnection[];
  private readonly following: RedisConnection[] = [];
  private next = 0;

  constructor(readonly process: Program) {
    this.appending = Array.from({ length: CONNECTIONS }, () => new RedisConnection(process.port));
  }

  create(): Promise<void> {
    return Promise.resolve();
  }

  async append(stream: string, text: string): Promise<void> {
    await this.appending[this.next++ % CONNECTIONS]?.send('XADD', stream, '*', 't', text);
  }

  follow(stream: string, onText: (text: string) => void): Promise<void> {
    const connection = new RedisConnection(this.process.port);
    this.following.push(connection);
    const read = async (after: string): Promise<void> => {
      for (let last = after; ;) {
        const reply = await connection.send('XREAD', 'BLOCK', '0', 'STREAMS', stream, last);
        const [[, entries = []] = []] = reply as readonly (readonly [string, readonly Entry[]])[];
        for (const [id, [, text]] of entries) {
          last = id;
          onText(text);
        }
      }
    };
    void read('0');
    return Promise.resolve();
  }

  close(): void {
    for (const connection of [...this.appending, ...this.following]) connection.close();
  }
}

type Entry = readonly [id: string, fields: readonly [name: string, text: string]];
type Reply = string | null | readonly Reply[];

/** Speaks the part of RESP that streams need. Replies arrive in the order of the commands. */
class RedisConnection {
  private readonly socket: net.Socket;
  private readonly waiting: ((reply: Reply) => void)[] = [];
  private received = '';

  constructor(port: number) {
    this.socket = net.connect({ host: '127.0.0.1', port, noDelay: true }).setEncoding('latin1');
    this.socket.on('data', (chunk: string) => {
      this.received += chunk;
      for (let parsed = parse(this.received, 0); parsed; parsed = parse(this.received, 0)) {
        this.received = this.received.slice(parsed.end);
        this.waiting.shift()?.(parsed.reply);
      }
    });
  }

  send(...parts: readonly string[]): Promise<Reply> {
    this.socket.write(
      `*${parts.length}\r\n${parts.map((part) => `$${part.length}\r\n${part}\r\n`).join('')}`,
    );
    return new Promise((resolve) => this.waiting.push(resolve));
  }

  close(): void {
    this.socket.destroy();
  }
}

/** Parses the reply at `start`; returns `undefined` if it is incomplete. */
function parse(text: string, start: number): { readonly reply: Reply; readonly end: number } | undefined {
  const lineEnd = text.indexOf('\r\n', start);
  if (lineEnd === -1) return undefined;
  const line = text.slice(start + 1, lineEnd);
  let end = lineEnd + 2;
  if (text[start] === '-') throw new Error(`Redis: ${line}`);
  const length = Number(line);
  if (text[start] === '$' && length >= 0) {
    const next = end + length + 2;
    return text.length < next ? undefined : { reply: text.slice(end, end + length), end: next };
  }
  if (text[start] !== '*') return { reply: line, end };
  const items: Reply[] = [];
  for (let left = length; left > 0; left--) {
    const item = parse(text, end);
    if (item === undefined) return undefined;
    items.push(item.reply);
    end = item.end;
  }
  return { reply: items, end };
}
