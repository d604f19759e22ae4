import type { IncomingMessage, Server } from 'node:http';
import type { Socket } from 'node:net';

/** Tracks the open TCP connections and their number per address. */
export class ConnectionLimiter {
  private readonly open = new Set<Socket>();
  private readonly perAddress = new Map<string, number>();

  /**
   * `maxPerAddress` 0 disables the limit, for servers behind a proxy, where all connections come from a few
   * addresses.
   */
  constructor(
    private readonly maxPerAddress: number,
    private readonly onRefused: (reason: string) => void,
  ) {}

  /**
   * Limits the connections of a server. Past the limit, a new connection replaces the oldest one that has not sent a
   * request, so silent connections never lock out clients or health checks.
   */
  watch(server: Server, maxConnections: number): void {
    let count = 0;
    const silent = new Map<string, Socket>();
    const active = new WeakSet<Socket>();
    server.on('connection', (socket: Socket) => {
      if (!this.add(socket)) return;
      const remoteEnd = remoteEndOf(socket);
      silent.set(remoteEnd, socket);
      count++;
      socket.once('close', () => {
        count--;
        if (silent.get(remoteEnd) === socket) silent.delete(remoteEnd);
      });
      if (count <= maxConnections) return;
      this.onRefused('server');
      // If no other connection is silent, this closes the new one and frees idle connections for the next.
      const [oldest = socket] = silent.values();
      if (oldest === socket) server.closeIdleConnections();
      silent.delete(remoteEndOf(oldest));
      oldest.destroy();
    });
    // With TLS, the request's socket wraps the connection's socket; both have the same remote address and port.
    const onRequest = ({ socket }: IncomingMessage): void => {
      if (active.has(socket)) return;
      active.add(socket);
      silent.delete(remoteEndOf(socket));
    };
    server.on('request', onRequest);
    // Node closes the connection of a `CONNECT` only if that event has no listener.
    if (server.listenerCount('connect') > 0) server.on('connect', onRequest);
  }

  destroyAll(): void {
    for (const socket of this.open) socket.destroy();
  }

  /**
   * Returns `false` if it closes the connection because of the limit. This happens before TLS and HTTP, so without a
   * response.
   */
  private add(socket: Socket): boolean {
    const address = socket.remoteAddress ?? '';
    const count = (this.perAddress.get(address) ?? 0) + 1;
    if (this.maxPerAddress > 0 && count > this.maxPerAddress) {
      this.onRefused('address');
      socket.destroy();
      return false;
    }
    this.open.add(socket);
    this.perAddress.set(address, count);
    socket.once('close', () => {
      this.open.delete(socket);
      const left = (this.perAddress.get(address) ?? 1) - 1;
      if (left > 0) this.perAddress.set(address, left);
      else this.perAddress.delete(address);
    });
    return true;
  }
}

function remoteEndOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`;
}
