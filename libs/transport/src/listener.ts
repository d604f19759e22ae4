import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';

import type { TransportContext } from './context';
import { FrameSocket } from './frame-socket';
import { Handshake, type HandshakeOutcome } from './handshake';
import type { PeerHello, TransportOptions } from './options';
import { markedShard } from './shard-mark';

/** An accepted socket whose peer is not authenticated yet. */
interface Attempt {
  readonly handshake: Handshake;
  readonly remote: string;
  frames: FrameSocket | undefined;
}

export type AuthenticatedSink = (frames: FrameSocket, hello: PeerHello, member: boolean) => void;

/**
 * Accepts peers. Unauthenticated connections are limited in number, bytes and time. Above the limit the listener closes
 * the oldest one of the address that has the most, so that strangers can't lock peers out.
 */
export class Listener {
  private readonly server: Server;
  /** Maps each socket to its remote address, oldest first. */
  private readonly unauthenticated = new Map<Socket, string>();
  /** Keyed by remote address and port, the only link between a TCP socket and the TLS socket that wraps it. */
  private readonly tlsHandshakes = new Map<string, Attempt>();

  private constructor(
    private readonly context: TransportContext,
    private readonly onAuthenticated: AuthenticatedSink,
    private readonly passToShard: TransportOptions['passToShard'],
  ) {
    this.server = createServer({ noDelay: true }, (socket) => this.accept(socket));
    context.tls?.server.on('secureConnection', (socket) => {
      const attempt = this.tlsHandshakes.get(remoteOf(socket));
      if (attempt === undefined) {
        socket.destroy();
        return;
      }
      this.begin(attempt, socket);
      if (!socket.authorized) {
        attempt.handshake.refuse('tls', "the peer has no certificate signed by this cluster's authority");
      }
    });
    context.tls?.server.on('tlsClientError', (error, socket) => {
      this.tlsHandshakes.get(remoteOf(socket))?.handshake.refuse('tls', error.message);
    });
  }

  /** Rejects with the system's error if it cannot listen at the address. */
  static async open(
    context: TransportContext,
    { listen: address, passToShard }: Pick<TransportOptions, 'listen' | 'passToShard'>,
    onAuthenticated: AuthenticatedSink,
  ): Promise<Listener> {
    const listener = new Listener(context, onAuthenticated, passToShard);
    if (address === undefined) return listener;
    await new Promise<void>((resolve, reject) => {
      listener.server.once('error', reject);
      listener.server.listen(address.port, address.host, () => {
        listener.server.off('error', reject);
        resolve();
      });
    });
    listener.server.on('error', (error) =>
      context.logger.warn('accepting a peer connection failed', { error: error.message }),
    );
    return listener;
  }

  get address(): { readonly host: string; readonly port: number } {
    const { address, port } = this.server.address() as AddressInfo;
    return { host: address, port };
  }

  /** Stops accepting and drops unauthenticated connections. Resolves once those are closed. */
  async close(): Promise<void> {
    // Node never calls back here if a process that got one of the sockets has ended.
    this.server.close();
    const sockets = [...this.unauthenticated.keys()];
    await Promise.all(
      sockets.map((socket) => new Promise((resolve) => socket.destroy().once('close', resolve))),
    );
  }

  accept(socket: Socket): void {
    const { clock, limits, observer } = this.context;
    this.unauthenticated.set(socket, socket.remoteAddress ?? 'gone');
    if (this.unauthenticated.size > limits.unauthenticatedConnections) {
      observer.onRefused?.('too_many', 'us');
      const evicted = this.chooseEvicted();
      this.unauthenticated.delete(evicted);
      evicted.destroy();
    }
    const remote = remoteOf(socket);
    const attempt: Attempt = {
      remote,
      frames: undefined,
      handshake: new Handshake(this.context, { kind: 'acceptor' }, (outcome) => {
        cancelTimer();
        if (attempt.frames === undefined) socket.destroy();
        this.settle(attempt, socket, outcome);
      }),
    };
    const cancelTimer = clock.after(limits.handshakeTimeoutMs, () =>
      attempt.handshake.refuse('timeout', 'the handshake took too long'),
    );
    socket.on('error', () => undefined);
    socket.once('close', () => {
      cancelTimer();
      this.unauthenticated.delete(socket);
      if (this.tlsHandshakes.get(remote) === attempt) this.tlsHandshakes.delete(remote);
    });
    const { passToShard } = this;
    if (passToShard === undefined) return this.secure(attempt, socket);
    socket.once('data', (bytes: Buffer) => {
      const shard = markedShard(bytes);
      if (shard === 0) return this.secure(attempt, socket, bytes);
      cancelTimer();
      this.unauthenticated.delete(socket);
      passToShard(shard, socket);
    });
  }

  /** Starts TLS, or the handshake without it. Both need the bytes that were already `read`. */
  private secure(attempt: Attempt, socket: Socket, read?: Buffer): void {
    const { tls } = this.context;
    if (read !== undefined) socket.pause().unshift(read);
    if (tls === undefined) return this.begin(attempt, socket.resume());
    this.tlsHandshakes.set(attempt.remote, attempt);
    tls.server.emit('connection', socket);
  }

  /** Prefers addresses from which no peer has authenticated yet. */
  private chooseEvicted(): Socket {
    const counts = new Map<string, number>();
    for (const address of this.unauthenticated.values()) {
      if (!this.context.authenticatedAddresses.has(address))
        counts.set(address, (counts.get(address) ?? 0) + 1);
    }
    const most = Math.max(0, ...counts.values());
    for (const [socket, address] of this.unauthenticated)
      if ((counts.get(address) ?? 0) === most) return socket;
    throw new Error('there is no unauthenticated connection');
  }

  private begin(attempt: Attempt, socket: Socket): void {
    attempt.frames = new FrameSocket(socket, this.context, attempt.handshake);
    attempt.handshake.start(attempt.frames);
  }

  private settle(attempt: Attempt, socket: Socket, outcome: HandshakeOutcome): void {
    const { observer, logger } = this.context;
    if (outcome.kind === 'refused') {
      observer.onRefused?.(outcome.reason, outcome.by);
      const { reason, by, detail } = outcome;
      logger.warn('refused a peer connection', { reason, by, detail, remote: attempt.remote });
    } else if (outcome.kind === 'authenticated' && attempt.frames !== undefined) {
      this.unauthenticated.delete(socket);
      this.onAuthenticated(attempt.frames, outcome.hello, outcome.member);
    }
  }
}

function remoteOf(socket: Socket): string {
  return `${socket.remoteAddress ?? 'gone'} ${socket.remotePort ?? 0}`;
}
