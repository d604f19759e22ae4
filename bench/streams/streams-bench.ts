import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { Program } from '../../tools/launcher/program';
import { ServerProcess } from '../../tools/launcher/server-process';
import { cpuMsOf } from '../../tools/launcher/usage';
import { Latencies } from '../percentiles';
import { startRedis } from '../redis';
import { CONNECTIONS, WARM_UP_CALLS } from '../workload';
import { HttpStreams } from './http-streams';
import { RedisStreams } from './redis-streams';
import { SdkStreams } from './sdk-streams';
import type { StreamServer } from './stream-server';

const STREAMS = 1_000;
const TOKENS_PER_SECOND = 20;
const WARM_UP_SECONDS = 3;
const TICK_MS = 10;
const TICKS_PER_TOKEN = 1_000 / TICK_MS / TOKENS_PER_SECOND;
const REFERENCE = '@durable-streams/server@0.3.7';
/** Prints its port like the other servers. Its messages about each append would only cost time. */
const REFERENCE_SERVER = `
import { DurableStreamTestServer } from '@durable-streams/server';

const server = new DurableStreamTestServer({ port: 0, host: '127.0.0.1', dataDir: process.env.DATA_DIR });
await server.start();
console.log(JSON.stringify({ http_port: Number(new URL(server.url).port) }));
console.log = console.info = () => undefined;
`;

interface StreamsOptions {
  readonly rounds: number;
  readonly seconds: number;
  readonly print: (line: string) => void;
}

/**
 * Compares a node with the protocol's own Node server and with Redis. All three sync each append before they acknowledge
 * it. The servers run in turn, because each uses more than one core.
 */
export async function streamsBench({ rounds, seconds, print }: StreamsOptions): Promise<void> {
  const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
  try {
    const starts = [startNode, startReference, startRedisStreams];
    for (let round = 0; round < rounds; round++) {
      for (const start of starts) {
        const server = await start(path.join(folder, `${round}-${start.name}`));
        try {
          for (const measure of [measureAppends, measureTokens]) {
            const result = await measure(server, seconds).catch(
              (error: unknown) => `failed: ${String(error)}`,
            );
            print(`${server.name}: ${result}`);
          }
        } finally {
          server.close();
          await server.process.kill();
        }
      }
    }
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

/** Appends 100 bytes at a time, on as many connections as the other benchmarks use. */
async function measureAppends(server: StreamServer, seconds: number): Promise<string> {
  const text = 'x'.repeat(100);
  const latencies = new Latencies();
  await Promise.all(Array.from({ length: CONNECTIONS }, (_, at) => server.create(`full-${at}`)));
  let warmUpCalls = WARM_UP_CALLS;
  const warmUp = async (at: number): Promise<void> => {
    while (warmUpCalls-- > 0) await server.append(`full-${at}`, text);
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, (_, at) => warmUp(at)));
  const startCpuMs = cpuMsOf(server.process);
  const endMs = performance.now() + seconds * 1_000;
  const append = async (at: number): Promise<void> => {
    for (let startMs = performance.now(); startMs < endMs; startMs = performance.now()) {
      await server.append(`full-${at}`, text);
      latencies.add(performance.now() - startMs);
    }
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, (_, at) => append(at)));
  const { count, p50, p99 } = latencies.summary();
  const cpuMicros = ((cpuMsOf(server.process) - startCpuMs) * 1_000) / count;
  return `${(count / seconds).toFixed(0)} appends/s, ${cpuMicros.toFixed(0)} µs of CPU each, p50 ${p50.toFixed(1)} ms, p99 ${p99.toFixed(1)} ms`;
}

/**
 * Appends tokens to many streams at a steady rate, like models that answer. A stream with an append in progress sends its
 * next tokens together, as the SDKs do. Each stream has a reader.
 */
async function measureTokens(server: StreamServer, seconds: number): Promise<string> {
  let latencies = new Latencies();
  const pending = new Map<string, string>();
  const names = Array.from({ length: STREAMS }, (_, at) => `live-${at}`);
  let deliveries = 0;
  for (const name of names) {
    await server.create(name);
    await server.follow(name, (text) => {
      const nowMs = performance.now();
      deliveries++;
      for (const line of text.trimEnd().split('\n')) latencies.add(nowMs - Number(line));
    });
  }
  const write = async (name: string): Promise<void> => {
    for (let text = pending.get(name); text; text = pending.get(name)) {
      pending.set(name, '');
      await server.append(name, text);
    }
    pending.delete(name);
  };
  const gather = (name: string, token: string): Promise<void> | undefined => {
    const waiting = pending.get(name);
    pending.set(name, (waiting ?? '') + token);
    return waiting === undefined ? write(name) : undefined;
  };
  const measure = async (seconds: number): Promise<string> => {
    [latencies, deliveries] = [new Latencies(), 0];
    const startCpuMs = cpuMsOf(server.process);
    const writing = new Map<string, Promise<unknown>>();
    let failure: Error | undefined;
    const ticks = (seconds * 1_000) / TICK_MS;
    const startMs = performance.now();
    for (let tick = 0; tick < ticks; tick++) {
      while (performance.now() < startMs + tick * TICK_MS)
        await new Promise((resolve) => setTimeout(resolve, 1));
      const token = `${performance.now().toFixed(2)}\n`;
      for (let at = tick % TICKS_PER_TOKEN; at < STREAMS; at += TICKS_PER_TOKEN) {
        const name = names[at] as string;
        const written = server.combinesAppends ? server.append(name, token) : gather(name, token);
        if (written)
          writing.set(
            name,
            written.catch((error: Error) => (failure ??= error)),
          );
      }
    }
    await Promise.all(writing.values());
    if (failure !== undefined) throw failure;
    const sent = STREAMS * TOKENS_PER_SECOND * seconds;
    while (latencies.summary().count < sent) await new Promise((resolve) => setTimeout(resolve, 50));
    const { p50, p99 } = latencies.summary();
    const cpuMicros = ((cpuMsOf(server.process) - startCpuMs) * 1_000) / sent;
    const totalSeconds = (performance.now() - startMs) / 1_000;
    return `${sent} tokens in ${totalSeconds.toFixed(1)} s and ${deliveries} events, ${cpuMicros.toFixed(0)} µs of CPU each, delivered after p50 ${p50.toFixed(0)} ms, p99 ${p99.toFixed(0)} ms`;
  };
  await measure(WARM_UP_SECONDS);
  return measure(seconds);
}

async function startNode(folder: string): Promise<StreamServer> {
  const process = await ServerProcess.start({
    dataDir: folder,
    environment: { MAX_WATCHERS: String(2 * STREAMS) },
  });
  return new SdkStreams(process);
}

async function startReference(folder: string): Promise<StreamServer> {
  await mkdir(folder);
  const install = ['install', '--no-audit', '--no-fund', '--prefix', folder, REFERENCE];
  await promisify(execFile)('npm', install);
  const script = path.join(folder, 'server.mjs');
  await writeFile(script, REFERENCE_SERVER);
  const server = new Program(process.execPath, [script], {
    environment: { DATA_DIR: path.join(folder, 'data') },
  });
  return new HttpStreams('@durable-streams/server', await server.started(), '');
}

async function startRedisStreams(folder: string): Promise<StreamServer> {
  await mkdir(folder);
  return new RedisStreams(await startRedis(folder));
}
