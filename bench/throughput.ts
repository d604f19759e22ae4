import type { Program } from '../tools/launcher/program';
import type { LoadGenerator, LoadResult } from './load-generator';
import { median } from './percentiles';
import { storeObjects } from './store-objects';
import { CONNECTIONS, KEYS, forEachKey, getObject, putObject } from './workload';

export interface ThroughputOptions {
  readonly generator: LoadGenerator;
  readonly bare: Program;
  readonly server: Program;
  readonly rounds: number;
  readonly secondsPerRun: number;
}

/**
 * Compares the server with the bare handler in alternating runs. The machine's speed drifts, so only ratios within one
 * round are meaningful. Reports the medians of the rounds.
 */
export async function measureThroughput(options: ThroughputOptions): Promise<readonly string[]> {
  const { generator, bare, server, rounds, secondsPerRun } = options;
  // The reads need all objects, even if the PUT runs are too short to store them.
  await storeObjects(server.port, KEYS);
  const lines: string[] = [];
  for (const [method, request] of [
    ['PUT', putObject],
    ['GET', getObject],
  ] as const) {
    const requests = forEachKey(request);
    const load = (target: Program, seconds = secondsPerRun): Promise<LoadResult> =>
      generator.run({ port: target.port, requests, connections: CONNECTIONS, seconds });
    // Warm-up: in the first seconds V8 is still compiling.
    await load(bare, 2);
    await load(server, 2);
    const pairs: { bare: LoadResult; server: LoadResult }[] = [];
    for (let round = 0; round < rounds; round++) {
      if (round % 2 === 0) pairs.push({ bare: await load(bare), server: await load(server) });
      else pairs.push(await reversed(load, bare, server));
    }
    lines.push(
      row(
        `${method} bare handler`,
        pairs.map((pair) => pair.bare),
      ),
      row(
        `${method} server`,
        pairs.map((pair) => pair.server),
      ),
      `${`${method} ratio`.padEnd(20)}${median(pairs.map((pair) => pair.server.perSecond / pair.bare.perSecond)).toFixed(2)} of the bare handler`,
    );
  }
  return lines;
}

async function reversed(
  load: (target: Program) => Promise<LoadResult>,
  bare: Program,
  server: Program,
): Promise<{ bare: LoadResult; server: LoadResult }> {
  const serverResult = await load(server);
  return { bare: await load(bare), server: serverResult };
}

export function row(name: string, results: readonly LoadResult[]): string {
  const of = (pick: (result: LoadResult) => number, digits: number): string =>
    median(results.map(pick)).toFixed(digits);
  const rate = of((result) => result.perSecond, 0).padStart(7);
  const times = (['p50', 'p95', 'p99'] as const).map(
    (at) => `${at} ${of(({ latency }) => latency[at], 1)} ms`,
  );
  return `${name.padEnd(20)}${rate}/s  ${times.join('  ')}`;
}
