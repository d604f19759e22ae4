import { cpuTimes } from '../../tools/launcher/usage';
import { loadAll } from '../connection-load';
import { median } from '../percentiles';
import type { Method, System } from './systems';

/** The figures of one run. CPU times are microseconds per request. */
export interface Figures {
  readonly rate: number;
  readonly p50: number;
  readonly p99: number;
  /** All threads of all processes. */
  readonly cpu: number;
  /** The busiest main thread. */
  readonly loop: number;
  readonly ports: number;
}

/** The figures of each round, by the name of the system. */
export type Rounds = Map<string, readonly Figures[]>;

export interface RoundOptions {
  readonly rounds: number;
  readonly seconds: number;
  readonly connections: number;
}

/** V8 optimizes the code of each process during its first thousands of requests, however long they take. */
const WARM_UP_REQUESTS_PER_PROCESS = 10_000;

/** Loads the systems in alternating order, after a warm-up that sends every request at least once. */
export async function measureRounds(
  systems: ReadonlyMap<string, System>,
  method: Method,
  options: RoundOptions,
): Promise<Rounds> {
  const order = [...systems];
  for (const [, system] of order) {
    let requests = WARM_UP_REQUESTS_PER_PROCESS * (1 + systemTimes(system).length);
    const destinations = await system.destinations(method);
    await loadAll(destinations, options.connections, (_, hasUnsent) => requests-- > 0 || hasUnsent);
  }
  const results: Rounds = new Map();
  for (let round = 0; round < options.rounds; round++, order.reverse()) {
    for (const [name, system] of order)
      results.set(name, [...(results.get(name) ?? []), await measure(system, method, options)]);
  }
  return results;
}

const systemTimes = ({ nodes }: System) => nodes.flatMap((node) => cpuTimes(node));

async function measure(
  system: System,
  method: Method,
  { seconds, connections }: RoundOptions,
): Promise<Figures> {
  const destinations = await system.destinations(method);
  const before = new Map(systemTimes(system).map((times) => [times.processId, times]));
  const endMs = performance.now() + seconds * 1_000;
  const { perSecond: rate, latency } = await loadAll(destinations, connections, (nowMs) => nowMs < endMs);
  const after = systemTimes(system);
  const spent = (field: 'allMs' | 'mainMs'): number[] =>
    after.map(
      (times) => ((times[field] - (before.get(times.processId)?.[field] ?? 0)) * 1_000) / latency.count,
    );
  const cpu = spent('allMs').reduce((sum, micros) => sum + micros);
  return { rate, cpu, loop: Math.max(...spent('mainMs')), ports: destinations.length, ...latency };
}

export const medianOf = (rounds: readonly Figures[], figure: keyof Figures): number =>
  median(rounds.map((figures) => figures[figure]));
