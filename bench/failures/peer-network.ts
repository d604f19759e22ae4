import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import net from 'node:net';
import { pipeline } from 'node:stream/promises';
import { setTimeout as delay } from 'node:timers/promises';
import type { Program } from '../../tools/launcher/program';

/** A link between two nodes, by their indexes. */
type Link = readonly [from: number, to: number];

/**
 * Carries the traffic between the nodes of any system. All peers of an etcd node dial one address, so there is one proxy for
 * each node, which asks the kernel for the process that has dialed.
 */
export class PeerNetwork {
  nodes: readonly Program[] = [];
  /** A link with the rate 0 is cut: its data waits, and neither side is notified. */
  bytesPerSecond: (link: Link) => number = () => Infinity;
  private readonly servers: net.Server[] = [];
  private readonly sockets: net.Socket[] = [];
  private readonly busyUntilMs = new Map<string, number>();

  /** Returns the port that the peers of a node must dial. */
  readonly advertise = async (port: number, at: number): Promise<number> => {
    const server = net.createServer({ noDelay: true }, (dialer) => {
      const owner = execFileSync(
        'ss',
        ['-Htnp', `sport = :${dialer.remotePort ?? 0} and dport = :${dialer.localPort ?? 0}`],
        { encoding: 'utf8' },
      );
      const from = (): number => this.nodes.findIndex(({ processId }) => owner.includes(`pid=${processId},`));
      const target = net.connect({ host: '127.0.0.1', port, noDelay: true });
      this.sockets.push(dialer, target);
      void Promise.allSettled([
        pipeline(dialer, (chunks) => this.carry(chunks, () => [from(), at]), target),
        pipeline(target, (chunks) => this.carry(chunks, () => [at, from()]), dialer),
      ]);
    });
    this.servers.push(server);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return (server.address() as net.AddressInfo).port;
  };

  async stop(): Promise<void> {
    this.bytesPerSecond = () => Infinity;
    const closed = this.servers.map((server) => once(server.close(), 'close'));
    for (const socket of this.sockets) socket.destroy();
    await Promise.all(closed);
  }

  private async *carry(chunks: AsyncIterable<Buffer>, link: () => Link): AsyncIterable<Buffer> {
    for await (const chunk of chunks) {
      while (this.bytesPerSecond(link()) === 0) await delay(50);
      const nowMs = performance.now();
      const startMs = Math.max(nowMs, this.busyUntilMs.get(link().join()) ?? 0);
      this.busyUntilMs.set(link().join(), startMs + (1_000 * chunk.length) / this.bytesPerSecond(link()));
      if (startMs > nowMs) await delay(startMs - nowMs);
      yield chunk;
    }
  }
}
