// The steady load. All its data expires, and each round leaves a check of its acknowledged writes in the ledger.
import { setTimeout as delay } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import type { Client } from '#client';
import type { SeededStream } from '#testkit';
import { until } from '../../tools/launcher/until';
import { type Check, type Ledger, PATIENCE_MS } from './ledger';
import { chatGraph, type Graph, type Packages } from './packages';

const PAUSE_MS = 1_500;
const WORDS = 'order parcel refund invoice carrier kettle address delay receipt warranty'.split(' ');
const DIMENSIONS = 64;

export interface Load {
  readonly packages: Packages;
  readonly client: Client;
  readonly ledger: Ledger;
  readonly random: SeededStream;
  /** Aborted when the load must stop. */
  readonly end: AbortSignal;
  readonly print: (line: string) => void;
}

/** Writes under a new id, and returns the check. A round that fails leaves no check. */
type Round = (id: string, random: SeededStream) => Promise<Check>;

const sentence = (random: SeededStream): string =>
  Array.from({ length: 5 + random.below(40) }, () => random.pick(WORDS)).join(' ');

export const difference = (id: string, found: unknown, wanted: unknown): string | undefined =>
  isDeepStrictEqual(found, wanted)
    ? undefined
    : `${id} has ${JSON.stringify(found)}, not ${JSON.stringify(wanted)}`;

/** Waits, but not beyond the end of the load. */
export const pause = (ms: number, end: AbortSignal): Promise<void> =>
  delay(ms, undefined, { signal: end }).catch(() => undefined);

export async function collected<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = [];
  for await (const item of items) all.push(item);
  return all;
}

function threads({ packages, client, ledger }: Load): Round {
  const compile = (): Graph =>
    chatGraph(packages, new packages.adapter.AgentStateSaver(client, { ttlMinutes: ledger.ttlSeconds / 60 }));
  const graph = compile();
  return async (id, random) => {
    const config = { configurable: { thread_id: id } };
    const texts: string[] = [];
    const checkpoints: string[][] = [];
    for (let turns = 1 + random.below(3); turns > 0; turns--) {
      const question = sentence(random);
      await graph.invoke({ messages: [question] }, config);
      // A turn has three checkpoints: before its input, after it, and after the model.
      checkpoints.push([...texts], [...texts, question]);
      texts.push(question, `${texts.length + 1}`);
      checkpoints.push([...texts]);
    }
    return async () => {
      // A new saver has no cached values.
      const history = await collected(compile().getStateHistory(config));
      const found = history.map(({ values: { messages = [] } }) => messages.map(({ text }) => text));
      return difference(id, found.reverse(), checkpoints);
    };
  };
}

function streams({ packages: { sdk }, client, ledger }: Load): Round {
  return async (id, random) => {
    const stop = new AbortController();
    const open = (signal?: AbortSignal) => client.stream<string>('streams', id, { signal });
    const messages = Array.from({ length: 1 + random.below(12) }, () => sentence(random));
    const stream = await open().create({ contentType: 'application/json', ttlSeconds: ledger.ttlSeconds });
    const write = async (): Promise<void> => {
      for (const message of messages) await stream.append(message);
      await stream.close();
    };
    const [live] = await Promise.all([collected(open(stop.signal)), write()]).finally(() => stop.abort());
    return async () => {
      const stored = await collected(open().read({ live: false })).catch((error: unknown) => {
        if (!(error instanceof sdk.NotFoundError)) throw error;
      });
      return difference(id, { live, stored }, { live: messages, stored: messages });
    };
  };
}

function claims({ client, ledger }: Load, workEnd: AbortSignal): Round {
  const tasks = client.namespace('tasks');
  const onError = (error: unknown): void => void ledger.tolerate('claims', error);
  tasks
    .work(
      ({ id }) =>
        Promise.resolve([
          { op: 'delete', id },
          { op: 'put', id: `receipt-${id}`, type: 'receipt', ttl_seconds: ledger.ttlSeconds },
        ]),
      { filter: { type: 'task' }, concurrency: 2, signal: workEnd, onError },
    )
    .catch(onError);
  return async (id, random) => {
    const ids = Array.from({ length: 1 + random.below(4) }, (_, at) => `${id}-${at}`);
    await tasks.batch(ids.map((id) => ({ op: 'put', id, type: 'task', body: sentence(random) })));
    const areDone = async (): Promise<boolean> => {
      await delay(PAUSE_MS / 5);
      return (await tasks.count({ prefix: `${id}-` })) === 0;
    };
    await until(`the tasks of round ${id} to be done`, areDone, PATIENCE_MS);
    return async () => {
      const receipts = await tasks.list({ prefix: `receipt-${id}-` }).all();
      // A task that was completed twice has replaced its receipt.
      const found = receipts.map((receipt) => [receipt.id, receipt.created_seq === receipt.commit_seq]);
      return difference(
        id,
        found,
        ids.map((id) => [`receipt-${id}`, true]),
      );
    };
  };
}

function searches({ client, ledger }: Load): Round {
  const memories = client.namespace('memories');
  return async (id, random) => {
    const vector = Array.from({ length: DIMENSIONS }, () => random.between(-1, 1));
    const body = { text: `${sentence(random)} ${id}`, vector };
    await memories.put({ id, body, ttl_seconds: ledger.ttlSeconds });
    return async () => {
      // Without the space, the id would also match as a prefix.
      const byText = await memories.search({ text: `${id} `, limit: 1 });
      const byVector = await memories.search({ vector, vector_field: { path: '$.vector' }, limit: 1 });
      return difference(
        id,
        [...byText, ...byVector].map(({ object }) => object.id),
        [id, id],
      );
    };
  };
}

/** Runs all workloads until the end, and checks their writes. */
export async function runWorkloads(load: Load): Promise<void> {
  const { ledger, end } = load;
  const finished = new AbortController();
  const audit = ledger.audit(finished.signal);
  const repeat = async (kind: string, round: Round): Promise<void> => {
    ledger.count(kind, 0);
    for (let id = 1; !end.aborted; id++) {
      const random = load.random.fork(`${kind} ${id}`);
      const startMs = Date.now();
      await round(`${id}`, random).then(
        (check) => ledger.add({ kind, startMs, check }),
        (error) => ledger.tolerate(kind, error),
      );
      await delay(random.below(2 * PAUSE_MS));
    }
  };
  await Promise.all(
    Object.entries({ threads, streams, claims, searches }).map(([kind, start]) =>
      repeat(kind, start(load, finished.signal)),
    ),
  );
  finished.abort();
  await audit;
}
