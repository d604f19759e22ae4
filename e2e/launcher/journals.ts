import { until } from '../../tools/launcher/until';
import { Client } from './client';
import type { Cluster } from './cluster';

interface Write {
  readonly value: number;
  readonly sentMs: number;
  /** `undefined` while the outcome is unknown. */
  acknowledgedMs: number | undefined;
}

/**
 * Clients that each write consecutive numbers to an object of their own, and record when they sent each write and when
 * it was acknowledged. With these journals, the state of any past moment can be checked.
 */
export class Journals {
  private readonly writes = new Map<string, Write[]>();
  private readonly running: Promise<unknown>;
  private isStopping = false;

  constructor(
    private readonly cluster: Cluster,
    private readonly ns: string,
    clients: number,
  ) {
    const ids = Array.from({ length: clients }, (_, client) => `journal-${client}`);
    this.running = Promise.all(ids.map((id, client) => this.run(id, client)));
    cluster.atEnd(() => (this.isStopping = true));
  }

  get acknowledged(): number {
    return [...this.writes.values()].flat().filter(({ acknowledgedMs }) => acknowledgedMs !== undefined)
      .length;
  }

  async furtherWrites(count: number): Promise<void> {
    const target = this.acknowledged + count;
    await until(`${count} more writes`, () => this.acknowledged >= target);
  }

  async stop(): Promise<void> {
    this.isStopping = true;
    await this.running;
  }

  /**
   * Returns the objects that don't have their value of a moment: the last one acknowledged before it, or a later one
   * that was sent before `sentBeforeMs`.
   */
  wrongAt(
    momentMs: number,
    sentBeforeMs: number,
    found: Readonly<Record<string, unknown>>,
  ): readonly string[] {
    return [...this.writes].flatMap(([id, writes]) => {
      const least = writes.findLast(({ acknowledgedMs = Infinity }) => acknowledgedMs < momentMs)?.value ?? 0;
      const most = writes.findLast(({ sentMs }) => sentMs <= sentBeforeMs)?.value ?? 0;
      const value = Number(found[id] ?? 0);
      return value >= least && value <= most ? [] : [`${id} is ${value}, not ${least} to ${most}`];
    });
  }

  private async run(id: string, client: number): Promise<void> {
    const writes: Write[] = [];
    this.writes.set(id, writes);
    const { nodes } = this.cluster;
    for (let value = 1; !this.isStopping; value++) {
      const write: Write = { value, sentMs: Date.now(), acknowledgedMs: undefined };
      writes.push(write);
      const node = nodes[(client + value) % nodes.length];
      const response = await new Client(node?.url ?? '', this.ns)
        .put(id, { body: value })
        .catch(() => undefined);
      if (response?.status === 200) write.acknowledgedMs = Date.now();
    }
  }
}
