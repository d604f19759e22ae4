import { spawn } from 'node:child_process';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import type { Program } from '../tools/launcher/program';
import { ServerProcess } from '../tools/launcher/server-process';
import { residentMib } from '../tools/launcher/usage';
import { loadWhile } from './connection-load';
import { type LoadResult, row } from './load-result';
import { storeObjects } from './store-objects';
import { CONNECTIONS, forEachKey, putObject } from './workload';

const PROGRAM = path.join(__dirname, '../../bin/agentstate');
const BASELINE_SECONDS = 10;
const SAMPLE_MS = 20;

export interface SnapshotBenchOptions {
  /** Number of objects stored before the first snapshot. */
  readonly objects: number;
  readonly print: (line: string) => void;
}

/**
 * Measures the cost of a snapshot of many objects, the duration of a restore, and the speed of the log replay in it.
 * The log after the snapshot contains puts of half as many objects.
 */
export async function snapshotBench({ objects, print }: SnapshotBenchOptions): Promise<void> {
  const dataDir = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
  const server = await ServerProcess.start({ dataDir });
  try {
    const startMs = performance.now();
    await storeObjects(server.port, objects);
    print(`${objects} objects stored at ${perSecond(objects, performance.now() - startMs)}/s`);
    await takeIdle(server, print);
    const snapshotId = await takeUnderLoad(server, print);
    await storeObjects(server.port, Math.ceil(objects / 2));
    await server.stop();
    await restoreBoth({ dataDir, snapshotId }, print);
  } finally {
    await server.kill();
    await rm(dataDir, { recursive: true, force: true });
  }
}

/** Takes a snapshot of an idle node; prints its duration and the growth of memory. */
async function takeIdle(server: Program, print: (line: string) => void): Promise<void> {
  const beforeMib = residentMib(server);
  let peakMib = beforeMib;
  const sampling = setInterval(() => (peakMib = Math.max(peakMib, residentMib(server))), SAMPLE_MS);
  const { seconds, bytes } = await takeSnapshot(server);
  clearInterval(sampling);
  print(
    `snapshot, idle            ${seconds.toFixed(1)} s (goal < 60), ${(bytes / 1_000_000).toFixed(0)} MB, ` +
      `memory ${beforeMib.toFixed(0)} MiB + ${(peakMib - beforeMib).toFixed(0)} (goal < +200)`,
  );
}

/**
 * Takes a snapshot while {@link CONNECTIONS} connections write as fast as they can; compares with their rate before.
 */
async function takeUnderLoad(server: Program, print: (line: string) => void): Promise<string> {
  const run = { port: server.port, requests: forEachKey(putObject), connections: CONNECTIONS };
  const endMs = performance.now() + BASELINE_SECONDS * 1000;
  const before = await loadWhile(run, (nowMs) => nowMs < endMs);
  let isTaken = false;
  const load = loadWhile(run, () => !isTaken);
  const taken = await takeSnapshot(server).finally(() => (isTaken = true));
  const during = await load;
  const p95 = ({ latency }: LoadResult): number => latency.p95;
  print(row('PUT before', [before]));
  print(row('PUT during', [during]));
  print(
    `snapshot, under load      ${taken.seconds.toFixed(1)} s (goal < 60), ` +
      `PUT p95 ${(p95(during) / p95(before)).toFixed(2)} times the p95 before (goal <= 2)`,
  );
  return taken.snapshotId;
}

export async function takeSnapshot(
  server: Program,
): Promise<{ readonly snapshotId: string; readonly seconds: number; readonly bytes: number }> {
  const startMs = performance.now();
  const response = await fetch(`http://127.0.0.1:${server.port}/admin/snapshot`, { method: 'POST' });
  if (!response.ok)
    throw new Error(`POST /admin/snapshot returned ${response.status}: ${await response.text()}`);
  const taken = (await response.json()) as {
    readonly snapshot_id: string;
    readonly groups: readonly { readonly bytes: number }[];
  };
  return {
    snapshotId: taken.snapshot_id,
    seconds: (performance.now() - startMs) / 1000,
    bytes: taken.groups.reduce((sum, group) => sum + group.bytes, 0),
  };
}

/**
 * Restores to the end of the log, and then exactly to the snapshot. The difference is the time of the replay. The
 * replayed entries also include the puts made during the snapshot and the commands that remove old history.
 */
async function restoreBoth(
  what: { readonly dataDir: string; readonly snapshotId: string },
  print: (line: string) => void,
): Promise<void> {
  const { dataDir, snapshotId } = what;
  const args = ['restore', '--data-dir', dataDir, '--snapshot-id', snapshotId, '--yes'];
  const latest = await runCommand([...args, '--to', 'latest']);
  for (const name of await readdir(dataDir)) {
    if (name.startsWith('before-restore-')) await rm(path.join(dataDir, name), { recursive: true });
  }
  const exact = await runCommand(args);
  const figures = ({ seconds, peakMib }: CommandResult): string =>
    `${seconds.toFixed(1)} s (goal < 60), memory ${peakMib.toFixed(0)} MiB`;
  print(`restore, exactly          ${figures(exact)}`);
  print(`restore, to the log's end ${figures(latest)}`);
  const entries = [...latest.out.matchAll(/applied (\d+) log entries/g)].reduce(
    (sum, found) => sum + Number(found[1]),
    0,
  );
  const rate = perSecond(entries, (latest.seconds - exact.seconds) * 1000);
  print(`replay of ${entries} entries  ${rate}/s (goal >= 50000)`);
}

interface CommandResult {
  readonly seconds: number;
  readonly peakMib: number;
  readonly out: string;
}

/** Runs `agentstate` and waits for its end; throws if it fails. */
export async function runCommand(args: readonly string[]): Promise<CommandResult> {
  const startMs = performance.now();
  const child = spawn(process.execPath, [PROGRAM, ...args], { stdio: ['ignore', 'pipe', 'inherit'] });
  let out = '';
  child.stdout.on('data', (text: Buffer) => (out += text.toString()));
  let peakMib = 0;
  const sampling = setInterval(() => (peakMib = Math.max(peakMib, peakMemoryMib(child.pid))), SAMPLE_MS);
  const code = await new Promise((resolve) => child.once('close', resolve));
  clearInterval(sampling);
  if (code !== 0) throw new Error(`agentstate ${args.join(' ')} exited with code ${String(code)}`);
  return { seconds: (performance.now() - startMs) / 1000, peakMib, out };
}

function peakMemoryMib(processId = 0): number {
  try {
    return residentMib({ processId }, 'VmHWM') || 0;
  } catch {
    // The process has just ended.
    return 0;
  }
}

const perSecond = (count: number, ms: number): string => ((count * 1000) / ms).toFixed(0);
