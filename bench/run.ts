import { readFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { failoverBench } from './cluster/failover';
import { largeBench } from './cluster/large-bench';
import { moveBench } from './cluster/move-bench';
import { transferBench } from './cluster/transfer-bench';
import { failuresBench } from './failures/failures-bench';
import { FAULTS } from './failures/faults';
import { forksBench } from './forks';
import { nodeBench } from './many-objects';
import { langgraphBench } from './python';
import { queriesBench } from './queries';
import { runsBench } from './runs/runs-bench';
import { scaleBench } from './scale/scale-bench';
import { sdkBench } from './sdk/sdk-bench';
import { searchBench } from './search/search-bench';
import { stallsBench } from './stalls/stalls-bench';
import { storageBench } from './storage/storage-bench';
import { streamsBench } from './streams/streams-bench';
import { tenantsBench } from './tenants/tenants-bench';
import { triggersBench } from './triggers/triggers-bench';
import { distanceBench } from './watch/distance-bench';
import { watchBench } from './watch/watch-bench';
import { CONNECTIONS } from './workload';

interface Settings {
  readonly rounds: number;
  readonly seconds: number;
  /** `undefined` if `--objects` is missing; each benchmark has its own default. */
  readonly objects: number | undefined;
  readonly full: boolean;
  readonly rows: readonly string[] | undefined;
  readonly baseline: string | undefined;
  readonly connections: number;
  readonly divisor: number;
  readonly days: number;
  readonly tenants: number;
  readonly schedules: number;
  readonly print: (line: string) => void;
}

interface Bench {
  readonly about: string;
  /** Replaces the default. */
  readonly seconds?: number;
  readonly run: (settings: Settings) => Promise<void>;
}

const MANY_OBJECTS = 1_000_000;
const MOVED_OBJECTS = 100_000;
const TRANSFERRED_OBJECTS = 15_000;
const FORKED_OBJECTS = 100_000;
const MEMORIES = 100_000;

/** The benchmarks by their name on the command line. The default is `sdk`. */
const BENCHES: Readonly<Record<string, Bench>> = {
  sdk: {
    about:
      'the TypeScript SDK compared with the clients of etcd, and a Python agent compared with PostgreSQL (default)',
    seconds: 3,
    run: async (settings) => {
      await sdkBench(settings);
      await langgraphBench({ ...settings, rounds: 1 });
    },
  },
  node: {
    about: 'memory of a node with a million objects, and its restart after a crash',
    run: ({ objects = MANY_OBJECTS, print }) => nodeBench(objects, print),
  },
  cluster: {
    about: 'the pause of writes after the leader of three nodes is killed, compared with etcd',
    run: failoverBench,
  },
  failures: {
    about:
      'the time until puts, gets and watches are normal while one node of three is sick, compared with etcd',
    seconds: 21,
    run: failuresBench,
  },
  large: {
    about: 'three nodes with 50000 objects of 10 kB: storing, a new node, a snapshot and its restore',
    run: ({ objects = 50_000, print }) => largeBench(objects, print),
  },
  scale: {
    about: '1, 3 and 5 nodes with 1, 2 and 4 shards',
    seconds: 2,
    run: (settings) => scaleBench({ ...settings, objects: settings.objects ?? MANY_OBJECTS }),
  },
  move: {
    about: 'write latency while a namespace of 100000 objects moves',
    run: ({ rounds, objects = MOVED_OBJECTS, print }) => moveBench({ rounds, objects, print }),
  },
  transfers: {
    about: 'a new replica and a moving namespace on a link of 10 MB/s with a round trip of 80 ms',
    run: ({ objects = TRANSFERRED_OBJECTS, print }) => transferBench({ objects, print }),
  },
  queries: {
    about: 'indexed queries among a million objects, and the build of their indexes',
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
  langgraph: {
    about: 'the LangGraph checkpointer compared with those for Postgres and SQLite',
    run: langgraphBench,
  },
  runs: {
    about: 'throughput, latency and stored bytes of runs on one and three nodes, compared with Restate',
    seconds: 3,
    run: (settings) => runsBench({ ...settings, objects: settings.objects ?? 100_000 }),
  },
  search: {
    about: 'searches among 100000 memories during writes, compared with pgvector and Redis',
    run: (settings) => searchBench({ ...settings, objects: settings.objects ?? MEMORIES }),
  },
  storage: {
    about: 'a shortened month of overwrites and erasures on volumes of 10 GiB; needs root',
    seconds: 60,
    run: storageBench,
  },
  streams: {
    about: 'appends to streams, and 1000 streams with tokens, compared with the reference server and Redis',
    run: streamsBench,
  },
  tenants: {
    about:
      'idle CPU time, the start and puts of three nodes with 100000 namespaces, compared with 100; a pool of workers',
    seconds: 15,
    run: tenantsBench,
  },
  triggers: {
    about: 'a put until its handler, the cost of filters, and 100000 schedules that are due at once',
    run: triggersBench,
  },
  distance: {
    about: 'latency of watch events in a distant region, with and without NATS and a replica',
    run: distanceBench,
  },
  watch: {
    about: 'latency of watch events with and without NATS, and memory of idle watchers',
    run: ({ seconds, print }) => watchBench({ seconds: 2 * seconds, print }),
  },
};

const USAGE = `usage: npm run bench -- [BENCHMARK] [--rounds N] [--seconds N] [--objects N]

${Object.entries(BENCHES)
  .map(([name, { about }]) => `  ${name.padEnd(12)}  ${about}`)
  .join('\n')}

  --rounds N    rounds of each comparison (default 3)
  --seconds N   seconds of each run (default 5; sdk, runs: 3; scale: 2; failures: 21)
  --objects N   number of objects to store first, in benchmarks that do so

Options of scale:
  --rows A,B        only these rows, for example 1x1,3x1
  --connections N   connections in total (default ${CONNECTIONS})
  --full            also compares a node with a million objects to one with few

Options of failures:
  --rows A,B        only these of ${Object.keys(FAULTS).join(', ')}

Options of runs:
  --rows A,B        these of one (node), three (nodes), bytes, python (default one,three,bytes)
  --seconds N       scales the warm-up, the load (17 times as long), and the numbers of lone runs, sleeps and stored runs
  --objects N       number of old runs in python (default 100000)

Options of storage:
  --rows A,B        only these of three (nodes, with 3 GB), one (with 2 GB)
  --divisor N       divides the sizes of the data and the volumes (default 1)
  --days N          number of days (default 30)
  --seconds N       least length of a day (default 60)

Options of tenants:
  --rows A,B        only these of idle, pool
  --tenants N       number of namespaces (default 100000); the pool serves a tenth
  --seconds N       length of an idle period (default 15)

Options of triggers:
  --rows A,B        only these of latency, filters, schedules
  --schedules N     number of schedules (default 100000)
  --seconds N       scales the samples of latency, and the turns of filters

Options of stalls:
  --rows A,B        only these of tags, objects, large, json, operands, streams, calls
  --baseline PATH   measures bin/agentstate of another build instead
`;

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
        divisor: { type: 'string', default: '1' },
        days: { type: 'string', default: '30' },
        tenants: { type: 'string', default: '100000' },
        schedules: { type: 'string', default: '100000' },
        full: { type: 'boolean', default: false },
      },
    });
    const [name = 'sdk', ...more] = positionals;
    const bench = Object.hasOwn(BENCHES, name) ? BENCHES[name] : undefined;
    if (bench === undefined || more.length > 0) return undefined;
    const [rounds, connections] = [Number(values.rounds), Number(values.connections)];
    const seconds = Number(values.seconds ?? bench.seconds ?? 5);
    const objects = values.objects === undefined ? undefined : Number(values.objects);
    const divisor = Number(values.divisor);
    const days = Number(values.days);
    const tenants = Number(values.tenants);
    const schedules = Number(values.schedules);
    const isWhole = (value: number): boolean => Number.isSafeInteger(value) && value > 0;
    if (![rounds, seconds, connections, divisor, days, tenants, schedules, objects ?? 1].every(isWhole))
      return undefined;
    const print = (line: string): void => {
      process.stdout.write(`${line}\n`);
    };
    return async () => {
      const cpu = os.cpus()[0]?.model ?? 'unknown processor';
      print(`Node ${process.version}, ${os.cpus().length} x ${cpu}`);
      const recommended = readFileSync(path.join(__dirname, '../../.nvmrc'), 'utf8').trim();
      if (!process.version.startsWith(`v${recommended}.`))
        print(`Use Node ${recommended}, as the image does, to compare with bench/README.md.`);
      const { full, baseline } = values;
      const rows = values.rows?.split(',');
      await bench.run({
        rounds,
        seconds,
        objects,
        full,
        rows,
        baseline,
        connections,
        divisor,
        days,
        tenants,
        schedules,
        print,
      });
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
  void run()
    .catch((error: unknown) => {
      process.stderr.write(`benchmark failed: ${error instanceof Error ? error.message : String(error)}\n`);
      process.exitCode = 1;
    })
    // After a run against a sick etcd node, timers can keep the process alive although all clients are closed.
    .then(() => process.exit());
}
