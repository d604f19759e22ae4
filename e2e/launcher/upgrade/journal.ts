import type { Client } from '../../../sdks/typescript/client/src';
import { until } from '../../../tools/launcher/until';
import { CountingWriters } from '../counting-writers';
import { Pace } from '../pace';

/** The first writer pads its counts with zeros, so that its values exceed 2 KiB. */
const LARGE_DIGITS = 2_500;

const lineOf = (commitSeq: number | undefined, id: string, body: unknown): string =>
  `${commitSeq}: ${id}=${Number(body)}`;

/** Writers and a watch in one namespace, and the record of the writes that were acknowledged and watched. */
export class Journal {
  readonly writers: CountingWriters;
  private readonly watched: string[] = [];
  private readonly stopping = new AbortController();
  private readonly watching: Promise<void>;

  /** Starts the writers and the watch. */
  constructor(
    client: Client,
    readonly ns: string,
  ) {
    const put = async (id: string, count: number, writer: number): Promise<number> => {
      const body = writer === 0 ? `${count}`.padStart(LARGE_DIGITS, '0') : count;
      return (await client.put(ns, { id, body })).commit_seq;
    };
    this.writers = new CountingWriters({ writers: 4, put, pace: new Pace() }).start();
    this.watching = this.watch(client).catch((error: unknown) => void this.watched.push(String(error)));
  }

  async stop(): Promise<void> {
    this.stopping.abort();
    await Promise.all([this.writers.stop(), this.watching]);
  }

  /** Stops. Checks that no write has failed, and that the watch has received each once, in order. */
  async finish(): Promise<void> {
    await this.writers.stop();
    expect(this.writers.failures).toEqual([]);
    const { acknowledged } = this;
    let hasEnded = false;
    void this.watching.then(() => (hasEnded = true));
    await until('the last event of the watch', () => hasEnded || this.watched.includes(acknowledged.at(-1)!));
    await this.stop();
    expect(this.watched).toEqual(acknowledged);
  }

  /** Checks that the history has exactly the acknowledged writes. */
  async expectIn(client: Client): Promise<void> {
    const stored: string[] = [];
    for (const id of new Set(this.writers.acknowledged.map((write) => write.id))) {
      for await (const version of client.history(this.ns, id))
        stored.push(lineOf(version.commit_seq, id, version.deleted ? NaN : version.body));
    }
    expect(stored.sort()).toEqual(this.acknowledged.sort());
  }

  private get acknowledged(): string[] {
    return this.writers.acknowledged
      .toSorted((left, right) => left.commitSeq! - right.commitSeq!)
      .map(({ commitSeq, id, count }) => lineOf(commitSeq, id, count));
  }

  private async watch(client: Client): Promise<void> {
    for await (const event of client.watch(this.ns, { fromCommit: 1, signal: this.stopping.signal }))
      this.watched.push(lineOf(event.commit_seq, event.id, event.type === 'PUT' ? event.body : NaN));
  }
}
