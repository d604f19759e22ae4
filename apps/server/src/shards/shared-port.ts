import type { Server } from 'node:http';
import { createServer, type Server as TcpServer, type Socket } from 'node:net';
import { Server as TlsServer } from 'node:tls';
import type { Shards } from './shards';

/** The API port of a node with several shards. The first one accepts the connections, and all serve them in turn. */
export class SharedPort {
  /** Listens in the first shard only. */
  readonly listener: TcpServer;
  private readonly open = new Set<Socket>();

  constructor(shards: Shards, api: Server) {
    this.listener = createServer({ pauseOnConnect: true, noDelay: true }, (socket) =>
      shards.passClient(socket.on('error', () => undefined)),
    );
    shards.acceptors.api = (socket) => {
      if (!api.listening) return void socket.destroy();
      this.open.add(socket.once('close', () => this.open.delete(socket)));
      // The setting that each kind of server uses for its own connections.
      socket.allowHalfOpen = !(api instanceof TlsServer);
      api.emit('connection', socket);
      if (socket.allowHalfOpen) socket.resume();
    };
  }

  /** Stops accepting connections, and resolves once those of this shard have ended. */
  async close(): Promise<void> {
    this.listener.close();
    await Promise.all(
      [...this.open].map((socket) => new Promise((resolve) => socket.once('close', resolve))),
    );
  }
}
