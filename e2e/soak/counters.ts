import { until } from '../../tools/launcher/until';
import { CountingWriters } from '../launcher/counting-writers';
import { Pace } from '../launcher/pace';
import { PATIENCE_MS } from './ledger';
import type { Load } from './workloads';

export const COUNTERS = 'counters';

/** Positions that a watch has covered. A watch that falls behind the history reports it, and a new span begins. */
interface Span {
  readonly after: number;
  upTo: number;
}

/**
 * Overwrites objects until the end. Each must have its last acknowledged count before the next write, and a watch must
 * yield every acknowledged write, once and in order. Returns the writers, which can check any copy of the objects.
 */
export async function runCounters({
  packages: { sdk },
  client,
  ledger,
  end,
}: Load): Promise<CountingWriters> {
  const counters = client.namespace<number>(COUNTERS);
  const spans: Span[] = [];
  const seen = new Map<string, number>();
  const stop = new AbortController();

  const watch = async (): Promise<void> => {
    let span: Span | undefined;
    for await (const event of counters.watch({ bookmarks: true, signal: stop.signal })) {
      if (span === undefined) spans.push((span = { after: event.commit_seq, upTo: event.commit_seq }));
      const write = `${event.id}=${event.body}`;
      if (event.commit_seq < span.upTo || seen.has(write))
        ledger.fault(`watch: ${write} at ${event.commit_seq} is repeated or follows ${span.upTo}`);
      if (event.type === 'PUT') seen.set(write, event.commit_seq);
      span.upTo = event.commit_seq;
    }
  };
  const watching = (async () => {
    while (!stop.signal.aborted)
      await watch().catch((error: unknown) => {
        if (error instanceof sdk.ResyncRequired) console.log(`the watch starts again: ${error.message}`);
        else if (!stop.signal.aborted && !ledger.tolerate('watch', error)) stop.abort();
      });
  })();

  const acknowledged = new Map<string, number>();
  const put = async (id: string, count: number): Promise<number> => {
    try {
      const least = acknowledged.get(id);
      if (least !== undefined) {
        const { body } = await counters.get(id);
        if (body < least) ledger.fault(`objects: ${id} is ${body} after ${least} was acknowledged`);
        else ledger.count('objects');
      }
      const { commit_seq: position } = await counters.put({ id, body: count });
      acknowledged.set(id, count);
      return position;
    } catch (error) {
      ledger.tolerate('objects', error);
      throw error;
    }
  };
  for (const kind of ['objects', 'events']) ledger.count(kind, 0);
  const writers = new CountingWriters({ writers: 2, put, pace: new Pace() }).start();
  await until('the end', () => end.aborted, Infinity);
  await writers.stop();

  const last = writers.acknowledged.reduce((most, { commitSeq = 0 }) => Math.max(most, commitSeq), 0);
  const hasEnded = (): boolean => stop.signal.aborted || (spans.at(-1)?.upTo ?? 0) >= last;
  await until(`the watch to reach position ${last}`, hasEnded, PATIENCE_MS).finally(() => stop.abort());
  await watching;
  for (const { id, count, commitSeq = 0 } of writers.acknowledged) {
    if (seen.get(`${id}=${count}`) === commitSeq) ledger.count('events');
    else if (spans.some(({ after, upTo }) => after < commitSeq && commitSeq <= upTo))
      ledger.fault(`watch: no event for ${id}=${count} at ${commitSeq}`);
  }
  return writers;
}
