import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { Client, type SearchQuery } from '#client';
import { ServerProcess } from '../../tools/launcher/server-process';
import { cpuMsOf, residentMib } from '../../tools/launcher/usage';
import { Latencies, median } from '../percentiles';
import { storeObjects } from '../store-objects';
import { steadyPuts } from '../watch/steady-puts';
import type { LoadRequest } from '../workload';
import { DIMENSIONS, memoryOf } from './memories';
import { comparePeers } from './peers';

interface SearchOptions {
  readonly objects: number;
  readonly rounds: number;
  readonly seconds: number;
  readonly print: (line: string) => void;
}

const NS = 'memories';
const PUTS_PER_SECOND = 500;
const QUERIES = 50;

const KINDS: Readonly<Record<string, (memory: ReturnType<typeof memoryOf>) => SearchQuery>> = {
  text: ({ text }) => ({ text }),
  vector: ({ embedding: vector }) => ({ vector }),
  hybrid: ({ text, embedding: vector }) => ({ text, vector }),
  'hybrid, 1% by tag': ({ text, embedding: vector, user }) => ({
    text,
    vector,
    filter: { tags: { user: `${user}` } },
  }),
  'hybrid, 1% by where': ({ text, embedding: vector, user }) => ({
    text,
    vector,
    filter: { where: { '$.user': user } },
  }),
};

function putOf(ns: string, key: number): LoadRequest {
  const body = memoryOf(key);
  const object = { body, tags: { user: `${body.user}` } };
  return { method: 'PUT', path: `/v1/${ns}/objects/${key}`, body: JSON.stringify(object) };
}

/** Measures the build of an index, searches during writes, and the CPU time that an index adds to a write. */
export async function searchBench({ objects, rounds, seconds, print }: SearchOptions): Promise<void> {
  const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
  const server = await ServerProcess.start({ dataDir: folder });
  const { port } = server;
  const client = new Client(`http://127.0.0.1:${port}`, { token: null, retry: { maxRetries: 100 } });
  const queries = Array.from({ length: QUERIES }, (_, at) => memoryOf(objects + at, 5));
  const nearest: string[][] = [];
  const metric = async (name: string): Promise<number> => {
    const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
    return Number(new RegExp(`^${name}(?:{.*})? (.*)$`, 'm').exec(text)?.[1]);
  };
  const write = (ns: string): Promise<Latencies> => {
    const requests = Array.from({ length: 2_000 }, (_, key) => putOf(ns, key % objects));
    const load = { port, seconds, putsPerSecond: PUTS_PER_SECOND, keys: 1, kinds: 1 };
    return steadyPuts({ requests, ...load });
  };
  const cpuMicros = async (ns: string): Promise<number> => {
    const startMs = cpuMsOf(server);
    const { count } = (await write(ns)).summary();
    await client.search(NS, 'the search waits for the index');
    return ((cpuMsOf(server) - startMs) * 1_000) / count;
  };
  try {
    print(`storing ${objects} memories with ${DIMENSIONS} dimensions`);
    await storeObjects(port, objects, (key) => putOf(NS, key));
    const [beforeMib, startMs] = [residentMib(server), performance.now()];
    await client.configureSearch(NS, {
      text: ['$.text'],
      vector: { path: '$.embedding', dimensions: DIMENSIONS },
    });
    await client.search(NS, { text: 'the search waits for both indexes', vector: queries[0]!.embedding });
    print(`index built in ${((performance.now() - startMs) / 1_000).toFixed(1)} s`);
    const indexMib = (await metric('search_index_bytes')) / 2 ** 20;
    print(
      `MiB: index ${indexMib.toFixed(0)}, node ${beforeMib.toFixed(0)} before, ${residentMib(server).toFixed(0)} after`,
    );
    for (const { embedding: vector } of queries)
      nearest.push((await client.search(NS, { vector })).map(({ object }) => object.id));
    // A warm-up of each kind of search, and of puts with an index.
    for (const queryOf of Object.values(KINDS))
      for (const query of queries) await client.search(NS, queryOf(query));
    await write(NS);
    await metric('event_loop_lag_seconds');
    for (const [kind, queryOf] of Object.entries(KINDS)) {
      const latencies = await timeDuring(write(NS), (at) =>
        client.search(NS, queryOf(queries[at % QUERIES]!)),
      );
      const { p50, p95 } = latencies.summary();
      print(
        `${kind} at ${PUTS_PER_SECOND} puts/s: p50 ${p50.toFixed(1)} ms, p95 ${p95.toFixed(1)} ms (goal: 50)`,
      );
    }
    print(
      `longest delay of the event loop: ${((await metric('event_loop_lag_seconds')) * 1_000).toFixed(0)} ms`,
    );
    const ratios: number[] = [];
    for (let round = 0; round < rounds; round++) {
      const [plain, indexed] = [await cpuMicros('plain'), await cpuMicros(NS)];
      print(`µs of CPU per put: ${plain.toFixed(0)} without an index, ${indexed.toFixed(0)} with one`);
      ratios.push(indexed / plain);
    }
    print(`median ratio ${median(ratios).toFixed(2)} (goal: at most 1.3)`);
  } finally {
    await server.kill();
    await rm(folder, { recursive: true, force: true });
  }
  await comparePeers({ objects, queries: queries.map(({ embedding }) => embedding), nearest, print });
}

/** Repeats a request until the load has ended. */
async function timeDuring(
  load: Promise<unknown>,
  request: (at: number) => Promise<unknown>,
): Promise<Latencies> {
  const latencies = new Latencies();
  let isLoaded = true;
  const repeat = async (): Promise<void> => {
    for (let at = 0; isLoaded; at++) {
      const startMs = performance.now();
      await request(at);
      latencies.add(performance.now() - startMs);
    }
  };
  await Promise.all([load.finally(() => (isLoaded = false)), repeat()]);
  return latencies;
}
