import { until } from '../../tools/launcher/until';
import type { Pace } from './pace';

export interface CountingWritersOptions {
  readonly writers: number;
  /** Stores a count as the body of an object. Resolves with its commit position, and rejects if the outcome is unknown. */
  readonly put: (id: string, count: number, writer: number) => Promise<number>;
  readonly pace?: Pace;
}

export interface Write {
  readonly id: string;
  readonly count: number;
  readonly sentMs: number;
  /** Both are absent while the outcome is unknown. */
  acknowledgedMs?: number;
  commitSeq?: number;
}

const OBJECTS_PER_WRITER = 4;

/**
 * Clients that write rising counts to objects of their own, one write at a time, and record when they sent each write and
 * when it was acknowledged. With this record, the state of any past moment can be checked.
 */
export class CountingWriters {
  readonly acknowledged: Write[] = [];
  /** The errors of the writes that were not acknowledged. */
  readonly failures: string[] = [];
  private readonly sent = new Map<string, Write[]>();
  private running: Promise<unknown> | undefined;
  private isStopping = false;

  constructor(private readonly options: CountingWritersOptions) {}

  /** Starts the writers. After a stop, they continue with their next counts. */
  start(): this {
    this.isStopping = false;
    this.running = Promise.all(Array.from({ length: this.options.writers }, (_, writer) => this.run(writer)));
    return this;
  }

  /** Resolves once no write is under way. */
  async stop(): Promise<void> {
    this.isStopping = true;
    await this.running;
  }

  async furtherWrites(count: number): Promise<void> {
    const target = this.acknowledged.length + count;
    const written = () => until(`${count} more writes`, () => this.acknowledged.length >= target);
    await (this.options.pace?.atFullSpeed(written) ?? written());
  }

  wasSent(id: string, count: number): boolean {
    return this.sent.get(id)?.[count - 1] !== undefined;
  }

  /**
   * Describes the objects that don't have their count of a moment: the last one that was acknowledged before it, or a
   * later one that was sent by `sentByMs`. `found` has the bodies by id.
   */
  wrongIn(
    found: Readonly<Record<string, unknown>>,
    momentMs = Infinity,
    sentByMs = momentMs,
  ): readonly string[] {
    return [...this.sent].flatMap(([id, writes]) => {
      const least = writes.findLast(({ acknowledgedMs = Infinity }) => acknowledgedMs < momentMs)?.count ?? 0;
      const most = writes.findLast(({ sentMs }) => sentMs <= sentByMs)?.count ?? 0;
      const count = Number(found[id] ?? 0);
      return count >= least && count <= most ? [] : [`${id} is ${count}, not ${least} to ${most}`];
    });
  }

  private async run(writer: number): Promise<void> {
    const { put, pace } = this.options;
    for (let turn = 0; !this.isStopping; turn++) {
      const id = `writer-${writer}-${turn % OBJECTS_PER_WRITER}`;
      const writes = this.sent.get(id) ?? [];
      const write: Write = { id, count: writes.length + 1, sentMs: Date.now() };
      writes.push(write);
      this.sent.set(id, writes);
      try {
        write.commitSeq = await put(id, write.count, writer);
        write.acknowledgedMs = Date.now();
        this.acknowledged.push(write);
      } catch (error) {
        this.failures.push(`${id}=${write.count}: ${String(error)}`);
      }
      await pace?.turn();
    }
  }
}
