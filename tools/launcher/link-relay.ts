import net from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { type AnnouncedVersions, HelloRewriter } from './hello-rewriter';

interface Pair {
  readonly dialer: net.Socket;
  readonly target: net.Socket;
}

/**
 * A TCP relay through which one node reaches another. A node sends all its own messages (Raft messages, forwarded
 * requests) on the links that it dials. Cutting this relay therefore cuts one direction, and cutting the relays of both
 * nodes disconnects them.
 */
export class LinkRelay {
  private readonly pairs = new Set<Pair>();
  private cutOff = false;
  private delayMs = 0;
  private bytesPerSecond = Infinity;
  private readonly busyUntilMs = { dialer: 0, target: 0 };
  /** Number of earlier bytes that are searched again together with the next ones. */
  private keptBytes = 0;
  private readonly announced: { dialer?: AnnouncedVersions; target?: AnnouncedVersions } = {};
  private readonly searches: ((bytes: Buffer) => void)[] = [];

  private constructor(
    private readonly server: net.Server,
    private readonly targetPort: number,
  ) {
    server.on('connection', (dialer) => this.accept(dialer));
  }

  static async open(targetPort: number): Promise<LinkRelay> {
    const server = net.createServer({ noDelay: true });
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject);
      server.listen(0, '127.0.0.1', resolve);
    });
    return new LinkRelay(server, targetPort);
  }

  get port(): number {
    return (this.server.address() as net.AddressInfo).port;
  }

  /** Calls `listener` with the bytes that pass in either direction. */
  observe(listener: (bytes: Buffer) => void): void {
    this.searches.push(listener);
  }

  /** Calls `found` when these bytes pass in either direction, also when they are split over several chunks. */
  searchFor(wanted: Buffer, found: () => void): void {
    this.searches.push((bytes) => {
      if (bytes.includes(wanted)) found();
    });
    this.keptBytes = Math.max(this.keptBytes, wanted.length - 1);
  }

  /**
   * Drops all traffic, like an unplugged cable: data in flight is lost, and neither side is notified. With `reset`,
   * both sides receive a reset, as from a firewall that rejects.
   */
  cut({ reset = false } = {}): void {
    this.cutOff = true;
    for (const pair of [...this.pairs]) {
      if (reset) this.drop(pair);
      else for (const socket of [pair.dialer, pair.target]) socket.pause();
    }
  }

  /** Delays all following data in both directions of a connection. All connections share the rate of a direction. */
  slowDown(delayMs: number, bytesPerSecond = Infinity): void {
    this.bytesPerSecond = bytesPerSecond;
    this.delayMs = delayMs;
  }

  /** Accepts new connections again. Closes the ones that were cut, because they have lost data. */
  heal(): void {
    this.slowDown(0);
    if (!this.cutOff) return;
    this.cutOff = false;
    for (const pair of [...this.pairs]) this.drop(pair);
  }

  /** Makes one side appear to support these protocol versions; `undefined` restores its real ones. */
  announce(side: 'dialer' | 'target', versions: AnnouncedVersions | undefined): void {
    this.announced[side] = versions;
    for (const pair of [...this.pairs]) this.drop(pair);
  }

  async close(): Promise<void> {
    for (const pair of [...this.pairs]) this.drop(pair);
    await new Promise<void>((resolve) => this.server.close(() => resolve()));
  }

  private accept(dialer: net.Socket): void {
    dialer.on('error', () => undefined);
    if (this.cutOff) {
      dialer.pause();
      // Never responds, so that the dialer runs into its timeout.
      const waiting = { dialer, target: new net.Socket() };
      this.pairs.add(waiting);
      dialer.on('close', () => this.drop(waiting));
      return;
    }
    const target = net.connect({ host: '127.0.0.1', port: this.targetPort, noDelay: true });
    const pair = { dialer, target };
    this.pairs.add(pair);
    this.forward(pair, dialer, target, this.announced.dialer);
    this.forward(pair, target, dialer, this.announced.target);
  }

  private forward(pair: Pair, from: net.Socket, to: net.Socket, versions?: AnnouncedVersions): void {
    const rewriter = versions && new HelloRewriter(versions);
    from.on('error', () => undefined);
    from.on('close', () => {
      if (!this.cutOff) this.drop(pair);
    });
    let before: Buffer = Buffer.alloc(0);
    let late = Promise.resolve();
    let lateChunks = 0;
    from.on('data', (sent) => {
      if (this.cutOff) return;
      const bytes = rewriter?.pass(sent) ?? sent;
      if (this.searches.length > 0) {
        const seen = Buffer.concat([before, bytes]);
        for (const search of this.searches) search(seen);
        before = seen.subarray(Math.max(0, seen.length - this.keptBytes));
      }
      // Keeps the order of the bytes, also when the delay ends while some are still waiting.
      if (this.delayMs > 0 || lateChunks > 0) {
        const dueMs = this.passedMs(from === pair.dialer ? 'dialer' : 'target', bytes) + this.delayMs;
        lateChunks++;
        late = late.then(async () => {
          const leftMs = dueMs - performance.now();
          if (leftMs > 0) await delay(leftMs);
          lateChunks--;
          if (!this.cutOff && !to.destroyed) to.write(bytes);
        });
        return;
      }
      if (!to.write(bytes)) {
        from.pause();
        to.once('drain', () => this.cutOff || from.resume());
      }
    });
  }

  private passedMs(sender: 'dialer' | 'target', bytes: Buffer): number {
    const startMs = Math.max(performance.now(), this.busyUntilMs[sender]);
    this.busyUntilMs[sender] = startMs + (1_000 * bytes.length) / this.bytesPerSecond;
    return this.busyUntilMs[sender];
  }

  private drop(pair: Pair): void {
    this.pairs.delete(pair);
    pair.dialer.destroy();
    pair.target.destroy();
  }
}
