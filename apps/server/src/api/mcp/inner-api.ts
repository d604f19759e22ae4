import { createServer, type IncomingMessage, request, type RequestListener, type Server } from 'node:http';
import { type Duplex, duplexPair } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { TLSSocket } from 'node:tls';
import { SERVER_LIMITS } from '../../config/server-limits';
import type { HttpRequest } from '../../pipeline';

const LARGE_BYTES = 65_536;

/**
 * The node's own HTTP API, over connections in memory. MCP has no other access to data, so every check and limit of
 * `/v1` applies to it. A connection to the node's port would need a client certificate, and hide the caller's address.
 */
export class InnerApi {
  private readonly server: Server;
  private lastTurn: Promise<void> = Promise.resolve();

  constructor(route: RequestListener) {
    this.server = createServer({ maxHeaderSize: SERVER_LIMITS.headerBytes }, route);
  }

  /** Returns a `fetch` for the SDK that has the credentials and the trace of a request. */
  fetchAs({ headers: { authorization, traceparent }, raw }: HttpRequest): typeof fetch {
    const { remoteAddress, authorized } = raw.socket as TLSSocket;
    return (url, { method, headers, body, signal } = {}) =>
      new Promise((resolve, reject) => {
        const options = {
          method,
          headers: {
            ...(headers as Record<string, string>),
            ...(authorization && { authorization }),
            ...(traceparent && { traceparent }),
          },
          signal: signal ?? undefined,
          createConnection: () => this.connect({ remoteAddress, authorized }),
        };
        request(url as string, options, (response) => resolve(this.responseOf(response)))
          .on('error', reject)
          .end(body === undefined ? undefined : Buffer.from(body as string));
      });
  }

  private async responseOf(response: IncomingMessage): Promise<Response> {
    const init = { status: response.statusCode, headers: response.headers as Record<string, string> };
    if (response.headers['content-type']?.startsWith('text/event-stream'))
      return new Response(response, init);
    const body = Buffer.concat((await response.toArray()) as Buffer[]);
    // The caller parses the body. With one for each turn of the event loop, other requests run in between.
    if (body.length > LARGE_BYTES) await (this.lastTurn = this.lastTurn.then(() => nextTurn()));
    return new Response(body.length === 0 ? null : body, init);
  }

  private connect(caller: Pick<TLSSocket, 'remoteAddress' | 'authorized'>): Duplex {
    const [clientEnd, serverEnd] = duplexPair();
    clientEnd.once('close', () => serverEnd.destroy());
    // The client can still read the data that it has received.
    serverEnd.once('close', () => clientEnd.push(null));
    this.server.emit('connection', Object.assign(serverEnd, caller));
    return clientEnd;
  }
}
