import { spawnSync } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { KEYS } from '../workload';
import { type Figures, type RoundOptions, type Rounds, measureRounds, medianOf, ratioOf } from './rounds';
import { filledNode, measureStarts } from './single-node';
import { type Layout, type Method, type System, agentstateSystem, etcdSystem, redisSystem } from './systems';

export interface ScaleBenchOptions extends RoundOptions {
  /** Names of the rows to run; `undefined` for all. */
  readonly rows: readonly string[] | undefined;
  /** `bin/agentstate` of another build, which must keep all namespaces in one group. */
  readonly baseline: string | undefined;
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

const ours =
  (layout: Layout): Start =>
  (folder) =>
    agentstateSystem(folder, layout);

/** Has the default number of groups. Moves of namespaces would add work that depends on the length of the run. */
const spread = (count: number, shards: number): Start =>
  ours({
    count,
    route: 'hints',
    environment: { SHARDS: `${shards}`, RAFT_GROUPS: undefined, BALANCER: 'leaders' },
  });

const oneGroup = ours({ count: 3, route: 'leader' });

const isInstalled = (program: string): boolean => spawnSync(program, ['--version']).error === undefined;

function comparisons({ baseline, full, objects }: ScaleBenchOptions): readonly Comparison[] {
  const paired: Record<string, Start> = {
    '3x1': spread(3, 1),
    'one-group': oneGroup,
  };
  if (baseline !== undefined)
    paired['baseline'] = ours({
      count: 3,
      route: 'leader',
      program: baseline,
      environment: { RAFT_GROUPS: undefined },
    });
  if (isInstalled('etcd'))
    for (const api of ['grpc', 'json'] as const) paired[`etcd-${api}`] = (folder) => etcdSystem(folder, api);
  if (isInstalled('redis-server')) paired['redis'] = redisSystem;
  const alone = [3, 1, 5]
    .flatMap((count) => [1, 2, 4].map((shards) => ({ [`${count}x${shards}`]: spread(count, shards) })))
    .filter((rows) => !('3x1' in rows));
  alone.push({ workers: ours({ count: 1, route: 'leader', environment: { SHARDS: '4' } }) });
  // Each of twelve leaders gets as many connections as the single one.
  const busy: Comparison['rows'] = {
    '3x4-busy': async (folder) => ({ ...(await spread(3, 4)(folder)), loadFactor: 12 }),
    'one-leader': paired['baseline'] ?? oneGroup,
  };
  const sizes: Comparison['rows'] = {
    few: (folder) => filledNode(folder, KEYS),
    many: (folder) => filledNode(folder, objects),
  };
  return [
    { rows: paired, methods: ['PUT', 'GET'] },
    { rows: busy, methods: ['PUT'] },
    ...alone.map((rows): Comparison => ({ rows, methods: ['PUT'] })),
    { rows: full ? sizes : {}, methods: ['PUT', 'GET'] },
  ];
}

/** Measures how the work of a put spreads over nodes and shards; bench/README.md explains the rows and columns. */
export async function scaleBench(options: ScaleBenchOptions): Promise<void> {
  const { print } = options;
  const all = comparisons(options);
  const names = ['start', ...all.flatMap(({ rows }) => Object.keys(rows))];
  const chosen = options.rows ?? names;
  const unknown = chosen.find((name) => !names.includes(name));
  if (unknown !== undefined) throw new Error(`there is no row ${unknown}; choose from ${names.join()}`);
  if (!names.includes('etcd-grpc') || !names.includes('redis'))
    print('some rows are missing (apt-get install etcd-server redis-server)');
  const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
  try {
    if (chosen.includes('start')) for (const start of await measureStarts(folder)) print(start);
    print(
      `${options.connections} connections. CPU: all processes, per request. loop: the busiest event loop, per request.`,
    );
    print('"limit/s" is one second divided by "loop": it predicts the rate on machines with enough cores.');
    print(line('nodes x shards', ['rate/s', 'p50 ms', 'p99 ms', 'CPU µs', 'loop µs', 'limit/s', 'ports']));
    const results: Rounds = new Map();
    for (const { rows, methods } of all) {
      const starts = Object.entries(rows).filter(([name]) => chosen.includes(name));
      await withSystems(folder, starts, async (systems) => {
        for (const method of methods) {
          for (const [name, rounds] of await measureRounds(systems, method, options)) {
            results.set(`${method} ${name}`, rounds);
            print(line(`${method} ${name}`, cells(name, rounds)));
          }
        }
      });
    }
    for (const goal of goalLines(results)) print(goal);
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

function cells(name: string, rounds: readonly Figures[]): readonly string[] {
  const of = (figure: keyof Figures, digits = 0): string => medianOf(rounds, figure).toFixed(digits);
  // etcd has no event loop.
  const loop = name.startsWith('etcd')
    ? ['', '']
    : [of('loop', 1), (1e6 / medianOf(rounds, 'loop')).toFixed(0)];
  return [of('rate'), of('p50', 1), of('p99', 1), of('cpu'), ...loop, of('ports')];
}

function goalLines(results: Rounds): readonly string[] {
  const oneLeader = results.has('PUT baseline') ? 'baseline' : 'one-group';
  const goals: readonly (readonly [Method, keyof Figures, row: string, other: string, goal: string])[] = [
    ['PUT', 'loop', '3x1', oneLeader, '<= 0.65'],
    ['PUT', 'loop', '3x4', oneLeader, '<= 0.2'],
    ['PUT', 'loop', '3x4-busy', 'one-leader', '<= 0.2'],
    ...['3x1', 'one-group'].flatMap((row): typeof goals => [
      ['PUT', 'cpu', row, 'etcd-grpc', '<= 1'],
      ['PUT', 'rate', row, 'etcd-grpc', '>= 1'],
      ['PUT', 'p99', row, 'etcd-grpc', '<= 1'],
      ['GET', 'rate', row, 'etcd-grpc', '> 1'],
    ]),
    ['PUT', 'cpu', 'one-group', 'baseline', '<= 1'],
    ['GET', 'cpu', 'one-group', 'baseline', '<= 1'],
    ['PUT', 'rate', 'many', 'few', '> 0.85'],
    ['GET', 'rate', 'many', 'few', '> 0.85'],
  ];
  return goals.flatMap(([method, figure, row, other, goal]) => {
    const [left, right] = [results.get(`${method} ${row}`), results.get(`${method} ${other}`)];
    if (left === undefined || right === undefined) return [];
    return `${method} ${figure}, ${row} / ${other}: ${ratioOf(left, right, figure).toFixed(2)} (goal ${goal})`;
  });
}
