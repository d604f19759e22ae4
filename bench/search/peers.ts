import { execFile } from 'node:child_process';
import { pipeline } from 'node:stream/promises';
import { promisify } from 'node:util';
import { Latencies } from '../percentiles';
import { DIMENSIONS, memoryOf } from './memories';

interface Comparison {
  readonly objects: number;
  readonly queries: readonly (readonly number[])[];
  /** The ids of each query's ten exact results. */
  readonly nearest: readonly (readonly string[])[];
  readonly print: (line: string) => void;
}

/** Runs the same vector searches in the servers that the environment names, with default settings and no writes. */
export async function comparePeers(comparison: Comparison): Promise<void> {
  const { BENCH_POSTGRES_URL: postgres, BENCH_REDIS_URL: redis } = process.env;
  if (postgres) await comparePgvector(postgres, comparison);
  else comparison.print('pgvector left out: set BENCH_POSTGRES_URL to an empty database, and install psql');
  if (redis) await compareRedis(redis, comparison);
  else comparison.print('Redis left out: set BENCH_REDIS_URL to an empty Redis 8, and install redis-cli');
}

async function comparePgvector(url: string, comparison: Comparison): Promise<void> {
  const { objects, queries, print } = comparison;
  const psql = (command: string, input: Iterable<string> = []) =>
    run('psql', [url, '-qAt', '-v', 'ON_ERROR_STOP=1', '-c', command, '-f', '-'], input);
  const measure = async (name: string): Promise<void> => {
    const selects = queries.map(
      (query) => `select id from bench order by v <=> '[${query.join()}]' limit 10;\n`,
    );
    // The first pass is a warm-up.
    const output = await psql('\\timing on', [...selects, ...selects]);
    const results = [...output.matchAll(/([\d\n]+)Time: ([\d.]+).*/g)].slice(selects.length);
    const bytes = await psql("select pg_total_relation_size('bench')");
    report(
      name,
      bytes,
      results.map(([, ids = '', ms]) => ({ ids: ids.split('\n'), ms: Number(ms) })),
      comparison,
    );
  };
  await psql(`create extension if not exists vector; create table bench (id int, v vector(${DIMENSIONS}))`);
  await psql(
    'copy bench from stdin',
    rows(objects, (key, vector) => `${key}\t[${vector.join()}]\n`),
  );
  await psql('vacuum analyze bench');
  await measure('pgvector, exact');
  const startMs = performance.now();
  await psql("set maintenance_work_mem = '1GB'; create index on bench using hnsw (v vector_cosine_ops)");
  print(`pgvector: HNSW index built in ${((performance.now() - startMs) / 1_000).toFixed(1)} s`);
  await measure('pgvector, HNSW');
  await psql('drop table bench');
}

async function compareRedis(url: string, comparison: Comparison): Promise<void> {
  const { objects, queries, print } = comparison;
  const redis = (input: Iterable<string>) => run('redis-cli', ['-u', url, '--json'], input);
  const values = (vector: readonly number[]): string => `bench VALUES ${DIMENSIONS} ${vector.join(' ')}`;
  const startMs = performance.now();
  await redis(rows(objects, (key, vector) => `VADD ${values(vector)} ${key}\n`));
  print(`Redis: vector set loaded in ${((performance.now() - startMs) / 1_000).toFixed(1)} s`);
  const bytes = await redis(['MEMORY USAGE bench\n']);
  for (const [name, option] of Object.entries({ 'Redis, 8-bit scan': 'TRUTH', 'Redis, HNSW': '' })) {
    const results = [];
    for (const query of queries) {
      const output = await redis([`TIME\nVSIM ${values(query)} COUNT 10 ${option}\nTIME\n`]);
      const [start = [], ids = [], end = []] = JSON.parse(
        `[${output.trim().replaceAll('\n', ',')}]`,
      ) as string[][];
      const msOf = ([seconds, micros]: string[]): number => Number(seconds) * 1_000 + Number(micros) / 1_000;
      results.push({ ids, ms: msOf(end) - msOf(start) });
    }
    report(name, bytes, results, comparison);
  }
  await redis(['DEL bench\n']);
}

function report(
  name: string,
  bytes: string,
  results: readonly { readonly ids: readonly string[]; readonly ms: number }[],
  { nearest, print }: Comparison,
): void {
  const latencies = new Latencies();
  for (const { ms } of results) latencies.add(ms);
  const found = results.flatMap(({ ids }, at) => ids.filter((id) => nearest[at]?.includes(id)));
  const { p50, p95 } = latencies.summary();
  const recall = (found.length / nearest.flat().length).toFixed(3);
  const mib = (Number(bytes) / 2 ** 20).toFixed(0);
  print(`${name}: p50 ${p50.toFixed(1)} ms, p95 ${p95.toFixed(1)} ms, recall ${recall}, ${mib} MiB`);
}

function* rows(objects: number, lineOf: (key: number, vector: number[]) => string): Iterable<string> {
  for (let key = 0; key < objects; key++) yield lineOf(key, memoryOf(key).embedding);
}

async function run(program: string, args: readonly string[], input: Iterable<string>): Promise<string> {
  const running = promisify(execFile)(program, args, { maxBuffer: Infinity });
  const [{ stdout }] = await Promise.all([running, pipeline(input, running.child.stdin!)]);
  return stdout;
}
