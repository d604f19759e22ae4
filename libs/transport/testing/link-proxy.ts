import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';

/** A TCP relay between two transports that can stall, reset or corrupt their connections. */
export class LinkProxy {
  private readonly sockets = new Set<Socket>();
  private frozen = false;
  private refusing = false;
  private corrupting = false;
  private readonly outgoing = new Set<Socket>();

  private constructor(private readonly server: Server) {}

  static async open(target: { host: string; port: number }): Promise<LinkProxy> {
    const server = createServer();
    const proxy = new LinkProxy(server);
    server.on('connection', (fromDialer) => proxy.relay(fromDialer, connect(target.port, target.host)));
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    return proxy;
  }

  get port(): number {
    return (this.server.address() as AddressInfo).port;
  }

  /** Stops reading from both sides. The TCP windows fill up and neither peer gets an error. */
  freeze(): void {
    this.frozen = true;
    for (const socket of this.sockets) socket.pause();
  }

  /** Stops reading from the dialer only, as if its frames waited behind much data. */
  holdDialer(): void {
    for (const socket of this.sockets) if (!this.outgoing.has(socket)) socket.pause();
  }

  thaw(): void {
    this.frozen = false;
    for (const socket of this.sockets) socket.resume();
  }

  /** Resets every connection; new ones are reset as well until `restore`. */
  cut(): void {
    this.refusing = true;
    for (const socket of this.sockets) socket.resetAndDestroy();
  }

  /** Flips one bit of the next chunk that contains more than a ping. */
  corruptNext(): void {
    this.corrupting = true;
  }

  /** Sends bytes to the target on every connection, as if they came from the dialer. */
  inject(bytes: Buffer): void {
    for (const toTarget of this.outgoing) toTarget.write(bytes);
  }

  restore(): void {
    this.refusing = false;
  }

  async close(): Promise<void> {
    this.cut();
    await new Promise((resolve) => this.server.close(resolve));
  }

  private relay(fromDialer: Socket, toTarget: Socket): void {
    this.outgoing.add(toTarget);
    toTarget.on('close', () => this.outgoing.delete(toTarget));
    for (const [from, to] of [
      [fromDialer, toTarget],
      [toTarget, fromDialer],
    ] as const) {
      this.sockets.add(from);
      from.on('error', () => undefined);
      from.on('close', () => {
        this.sockets.delete(from);
        to.destroy();
      });
      from.on('data', (chunk: Buffer) => {
        if (this.corrupting && chunk.length > 100) {
          this.corrupting = false;
          chunk[90] = (chunk[90] as number) ^ 0x04;
        }
        to.write(chunk);
      });
      if (this.frozen) from.pause();
      if (this.refusing) from.resetAndDestroy();
    }
  }
}
