import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { Program } from '../tools/launcher/program';
import { AGENTSTATE, ServerProcess } from '../tools/launcher/server-process';
import { residentMib } from '../tools/launcher/usage';
import { clusterBench } from './cluster/cluster-bench';
import { moveBench } from './cluster/move-bench';
import { connectionLoad } from './connection-load';
import { consoleBench } from './console';
import { conversationsBench } from './conversations';
import { forksBench } from './forks';
import { langgraphBench } from './langgraph';
import type { LoadGenerator } from './load-generator';
import { measureManyObjects } from './many-objects';
import { queriesBench } from './queries/queries-bench';
import { scaleBench } from './scale/scale-bench';
import { sdkBench } from './sdk/sdk-bench';
import { searchBench } from './search/search-bench';
import { snapshotBench } from './snapshots';
import { stallsBench } from './stalls/stalls-bench';
import { streamsBench } from './streams/streams-bench';
import { measureThroughput } from './throughput';
import { distanceBench } from './watch/distance-bench';
import { natsBench } from './watch/nats-bench';
import { watchBench } from './watch/watch-bench';
import { measureWatchLag } from './watch/watch-lag';
import { CONNECTIONS } from './workload';
import { wrkLoad } from './wrk-load';

interface Settings {
  readonly generator: LoadGenerator;
  readonly rounds: number;
  readonly seconds: number;
  /** `undefined` if `--objects` is missing; each benchmark has its own default. */
  readonly objects: number | undefined;
  readonly full: boolean;
  readonly rows: readonly string[] | undefined;
  readonly baseline: string | undefined;
  readonly connections: number;
  readonly print: (line: string) => void;
}

interface Bench {
  readonly about: string;
  /** Replace the defaults. */
  readonly seconds?: number;
  readonly generator?: LoadGenerator;
  readonly run: (settings: Settings) => Promise<void>;
}

const MANY_OBJECTS = 1_000_000;
const MOVED_OBJECTS = 100_000;
const FORKED_OBJECTS = 100_000;
const MEMORIES = 100_000;

/** The benchmarks by their name on the command line. The default is `node`. */
const BENCHES: Readonly<Record<string, Bench>> = {
  node: {
    about: 'one node compared with a handler without storage (default)',
    run: singleNodeBench,
  },
  sdk: {
    about:
      'the TypeScript SDK compared with the clients of etcd, and a Python agent compared with PostgreSQL',
    seconds: 3,
    run: async (settings) => {
      await sdkBench(settings);
      await langgraphBench({ ...settings, rounds: 1 });
    },
  },
  cluster: {
    about: 'three nodes compared with three etcd nodes',
    run: clusterBench,
  },
  scale: {
    about: '1, 3 and 5 nodes with 1, 2 and 4 shards',
    seconds: 2,
    generator: { name: 'raw sockets', run: connectionLoad },
    run: (settings) => scaleBench({ ...settings, objects: settings.objects ?? MANY_OBJECTS }),
  },
  move: {
    about: 'write latency while a namespace of 100000 objects moves',
    run: ({ rounds, objects = MOVED_OBJECTS, print }) => moveBench({ rounds, objects, print }),
  },
  queries: {
    about: 'indexed queries among a million objects, patches, batches, disk space of history',
    run: (settings) => queriesBench({ ...settings, objects: settings.objects ?? MANY_OBJECTS }),
  },
  forks: {
    about: 'write pauses while a namespace of 100000 objects is forked',
    run: (settings) => forksBench({ ...settings, objects: settings.objects ?? FORKED_OBJECTS }),
  },
  stalls: {
    about: 'the longest hold of the event loop by the largest requests',
    run: stallsBench,
  },
  console: {
    about: 'long tasks of the console among 100000 objects, and write latency with and without it',
    run: (settings) => consoleBench({ ...settings, objects: settings.objects ?? 100_000 }),
  },
  conversations: {
    about: 'the console with 100000 threads, and a chat of 5000 messages',
    run: (settings) => conversationsBench({ ...settings, threads: settings.objects ?? 100_000 }),
  },
  langgraph: {
    about: 'the LangGraph checkpointer compared with those for Postgres and SQLite',
    run: langgraphBench,
  },
  search: {
    about: 'searches among 100000 memories during writes, compared with pgvector and Redis',
    run: (settings) => searchBench({ ...settings, objects: settings.objects ?? MEMORIES }),
  },
  snapshots: {
    about: 'snapshots of many objects, idle and under load, and their restores',
    run: ({ objects = MANY_OBJECTS, print }) => snapshotBench({ objects, print }),
  },
  streams: {
    about: 'appends to streams, and 1000 streams with tokens, compared with the reference server and Redis',
    run: streamsBench,
  },
  distance: {
    about: 'latency of watch events in a distant region, with and without NATS and a replica',
    run: distanceBench,
  },
  nats: {
    about: 'writes with and without a NATS server, without watchers',
    run: natsBench,
  },
  watch: {
    about: 'latency of watch events with and without NATS, and memory of idle watchers',
    run: ({ seconds, print }) => watchBench({ seconds: 2 * seconds, print }),
  },
};

const USAGE = `usage: npm run bench -- [BENCHMARK] [--rounds N] [--seconds N] [--full] [--objects N]

${Object.entries(BENCHES)
  .map(([name, { about }]) => `  ${name.padEnd(12)}  ${about}`)
  .join('\n')}

  --rounds N    rounds of each comparison (default 3)
  --seconds N   seconds of each run (default 5; sdk: 3; scale: 2)
  --full        node and scale: also measure a node with a million objects (minutes)
  --objects N   number of objects to store first, in benchmarks that do so

Options of scale:
  --rows A,B        only these rows, for example 1x1,3x1
  --connections N   connections in total (default ${CONNECTIONS})

Options of stalls:
  --rows A,B        only these of tags, objects, large, json, operands, streams
  --baseline PATH   measures bin/agentstate of another build instead
`;

/** The bare handler runs with the Node flags in the second line of bin/agentstate. */
function startBareHandler(): Promise<Program> {
  const flags = readFileSync(AGENTSTATE, 'utf8').split('\n')[1]?.match(/--\S+/g) ?? [];
  return new Program(process.execPath, [...flags, path.join(__dirname, 'bare-handler.js')], {}).started();
}

async function singleNodeBench({
  generator,
  rounds,
  seconds,
  objects,
  full,
  print,
}: Settings): Promise<void> {
  const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
  const bare = await startBareHandler();
  const server = await ServerProcess.start({ dataDir: path.join(folder, 'first') });
  try {
    print(
      `memory idle: bare handler ${residentMib(bare).toFixed(0)} MiB, server ${residentMib(server).toFixed(0)} MiB`,
    );
    for (const line of await measureThroughput({ generator, bare, server, rounds, secondsPerRun: seconds }))
      print(line);
    for (const line of await measureWatchLag(server, 2 * seconds)) print(line);
    await server.stop();
    if (!full) return;
    const many = await measureManyObjects(path.join(folder, 'many'), objects ?? MANY_OBJECTS);
    for (const line of many) print(line);
  } finally {
    await Promise.all([bare.stop(), server.kill()]);
    await rm(folder, { recursive: true, force: true });
  }
}

/** Prefers wrk, which takes the least CPU from the server under test, and falls back to raw sockets. */
function chooseLoadGenerator(): LoadGenerator {
  const installed = spawnSync('wrk', ['--version']).error === undefined;
  return installed
    ? { name: 'wrk', run: wrkLoad }
    : { name: 'raw sockets (install wrk for a cheaper generator)', run: connectionLoad };
}

/** Parses the command line into a benchmark run; returns `undefined` if it is invalid. */
function parseRun(args: readonly string[]): (() => Promise<void>) | undefined {
  try {
    const { values, positionals } = parseArgs({
      args: [...args],
      allowPositionals: true,
      options: {
        rounds: { type: 'string', default: '3' },
        seconds: { type: 'string' },
        rows: { type: 'string' },
        baseline: { type: 'string' },
        connections: { type: 'string', default: `${CONNECTIONS}` },
        objects: { type: 'string' },
        full: { type: 'boolean', default: false },
      },
    });
    const [name = 'node', ...more] = positionals;
    const bench = Object.hasOwn(BENCHES, name) ? BENCHES[name] : undefined;
    if (bench === undefined || more.length > 0) return undefined;
    const [rounds, connections] = [Number(values.rounds), Number(values.connections)];
    const seconds = Number(values.seconds ?? bench.seconds ?? 5);
    const objects = values.objects === undefined ? undefined : Number(values.objects);
    const isWhole = (value: number): boolean => Number.isSafeInteger(value) && value > 0;
    if (![rounds, seconds, connections, objects ?? 1].every(isWhole)) return undefined;
    const print = (line: string): void => {
      process.stdout.write(`${line}\n`);
    };
    return async () => {
      const generator = bench.generator ?? chooseLoadGenerator();
      const cpu = os.cpus()[0]?.model ?? 'unknown processor';
      print(`Node ${process.version}, ${os.cpus().length} x ${cpu}, load from ${generator.name}`);
      const { full, baseline } = values;
      const rows = values.rows?.split(',');
      await bench.run({ generator, rounds, seconds, objects, full, rows, baseline, connections, print });
    };
  } catch {
    return undefined;
  }
}

const run = parseRun(process.argv.slice(2));
if (run === undefined) {
  process.stderr.write(USAGE);
  process.exitCode = 2;
} else {
  run().catch((error: unknown) => {
    process.stderr.write(`benchmark failed: ${error instanceof Error ? error.message : String(error)}\n`);
    process.exitCode = 1;
  });
}
