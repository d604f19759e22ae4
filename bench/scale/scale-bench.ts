import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { KEYS } from '../workload';
import { type Figures, type RoundOptions, measureRounds, medianOf } from './rounds';
import { filledNode } from './filled-node';
import { type Method, type System, clusterOf } from './systems';

export interface ScaleBenchOptions extends RoundOptions {
  /** Names of the rows to run; `undefined` for all. */
  readonly rows: readonly string[] | undefined;
  readonly full: boolean;
  readonly objects: number;
  readonly print: (line: string) => void;
}

type Start = (folder: string) => Promise<System>;

/** Rows whose servers run at the same time, and get their load in turns. */
interface Comparison {
  readonly rows: Readonly<Record<string, Start>>;
  readonly methods: readonly Method[];
}

function comparisons({ full, objects }: ScaleBenchOptions): readonly Comparison[] {
  const layouts = [1, 3, 5].flatMap((count) =>
    [1, 2, 4].map((shards): Comparison => ({
      rows: { [`${count}x${shards}`]: (folder) => clusterOf(folder, count, shards) },
      methods: ['PUT'],
    })),
  );
  const sizes: Comparison['rows'] = {
    few: (folder) => filledNode(folder, KEYS),
    many: (folder) => filledNode(folder, objects),
  };
  return [...layouts, { rows: full ? sizes : {}, methods: ['PUT', 'GET'] }];
}

/** Measures how the work of a put spreads over nodes and shards; bench/README.md explains the rows and columns. */
export async function scaleBench(options: ScaleBenchOptions): Promise<void> {
  const { print } = options;
  const all = comparisons(options);
  const names = all.flatMap(({ rows }) => Object.keys(rows));
  const chosen = options.rows ?? names;
  const unknown = chosen.find((name) => !names.includes(name));
  if (unknown !== undefined) throw new Error(`there is no row ${unknown}; choose from ${names.join()}`);
  const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
  try {
    print(
      `${options.connections} connections. CPU: all processes, per request. loop: the busiest event loop, per request.`,
    );
    print('"limit/s" is one second divided by "loop": it predicts the rate on machines with enough cores.');
    print(line('nodes x shards', ['rate/s', 'p50 ms', 'p99 ms', 'CPU µs', 'loop µs', 'limit/s', 'ports']));
    for (const { rows, methods } of all) {
      const starts = Object.entries(rows).filter(([name]) => chosen.includes(name));
      await withSystems(folder, starts, async (systems) => {
        for (const method of methods) {
          for (const [name, rounds] of await measureRounds(systems, method, options))
            print(line(`${method} ${name}`, cells(rounds)));
        }
      });
    }
  } finally {
    await rm(folder, { recursive: true, force: true, maxRetries: 5 });
  }
}

async function withSystems(
  folder: string,
  starts: readonly (readonly [string, Start])[],
  use: (systems: ReadonlyMap<string, System>) => Promise<void>,
): Promise<void> {
  const systems = new Map<string, System>();
  try {
    for (const [name, start] of starts)
      systems.set(name, await start(await mkdtemp(path.join(folder, name))));
    await use(systems);
  } finally {
    await Promise.all([...systems.values()].flatMap(({ nodes }) => nodes.map((node) => node.kill())));
  }
}

const line = (name: string, texts: readonly string[]): string =>
  name.padEnd(16) + texts.map((text) => text.padStart(9)).join('');

function cells(rounds: readonly Figures[]): readonly string[] {
  const of = (figure: keyof Figures, digits = 0): string => medianOf(rounds, figure).toFixed(digits);
  const limit = (1e6 / medianOf(rounds, 'loop')).toFixed(0);
  return [of('rate'), of('p50', 1), of('p99', 1), of('cpu'), of('loop', 1), limit, of('ports')];
}
