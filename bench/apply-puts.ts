/**
 * Measures the CPU time that a replica needs to apply a put and to read an object, with RocksDB's threads and the write
 * thread: `node dist/bench/apply-puts.js [puts] [batch] [folder]`. Each put is a command of its own, and has a body of
 * 300 bytes, a type and a tag. The first round replaces 10,000 objects in turn, the second creates objects.
 */
import { hash } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { encodeCommand } from '#codec';
import type { GroupId, LogIndex, Term } from '#contracts';
import { ApplyBatch, evaluateRead, readApplied, RowCache } from '#state-machine';
import { RocksStateStores } from '#storage';

const NS = 'agent://bench';
const REPLACED_OBJECTS = 10_000;
/** As on a node with 1 GiB. */
const ROW_CACHE_BYTES = 32 * 1_048_576;

const count = Number(process.argv[2] ?? 200_000);
const batchSize = Number(process.argv[3] ?? 30);
const folder = process.argv[4] ?? mkdtempSync(join(tmpdir(), 'apply-puts-'));
const digest = (bytes: Uint8Array): string => hash('sha256', bytes, 'hex');
const bodyJson = JSON.stringify({ status: 'running', note: 'x'.repeat(260) });

function command(id: string, tsMs: number): Uint8Array {
  const put = { op: 'put', id, type: 'task', bodyJson, tags: { type: 'task' }, parents: [] } as const;
  return encodeCommand({ kind: 'write', ns: NS, operations: [put], withCreatedAt: true }, tsMs);
}

/** Calls `run` for each batch. On a shared machine, CPU time is more reliable than elapsed time. */
async function measure(name: string, run: (from: number, to: number) => void): Promise<void> {
  const [startMs, cpu] = [performance.now(), process.cpuUsage()];
  for (let from = 0; from < count; from += batchSize) {
    run(from, Math.min(count, from + batchSize));
    await nextTurn();
  }
  const { user, system } = process.cpuUsage(cpu);
  const rate = Math.round((count * 1_000) / (performance.now() - startMs));
  const memory = Math.round(process.memoryUsage().rss / 1e6);
  const micros = ((user + system) / count).toFixed(1);
  console.log(`${name}: ${micros} µs of CPU time each, ${rate} per second, ${memory} MB resident`);
}

async function main(): Promise<void> {
  mkdirSync(folder, { recursive: true });
  const store = await new RocksStateStores({ folder }).open(1 as GroupId);
  const rows = new RowCache(store, ROW_CACHE_BYTES);
  let index = readApplied(store).appliedIndex as number;
  const put = (name: string, prefix: string, objects: number): Promise<void> => {
    const commands = Array.from({ length: objects }, (_, at) => command(`${prefix}-${at}`, Date.now()));
    return measure(name, (from, to) => {
      const batch = new ApplyBatch(rows, digest);
      for (let at = from; at < to; at++)
        batch.apply(++index as LogIndex, 1 as Term, commands[at % objects] as Uint8Array);
      const writes = batch.finish();
      store.write(writes);
      rows.wrote(writes);
    });
  };
  const get = (name: string, prefix: string, objects: number): Promise<void> =>
    measure(name, (from, to) => {
      for (let at = from; at < to; at++) {
        const id = `${prefix}-${(at * 7_919) % objects}`;
        const outcome = evaluateRead(rows, { kind: 'get', ns: NS, id });
        if (outcome.kind !== 'object') throw new Error(`${id} is ${outcome.kind}`);
      }
    });
  const replaced = Math.min(count, REPLACED_OBJECTS);
  await put('put that replaces an object', 'task', replaced);
  await get('get of an object in the row cache', 'task', replaced);
  await put('put that creates an object', 'new', count);
  await get('get of any object', 'new', count);
  console.log(`bytes on disk: ${Math.round(store.bytes() / 1e6)} MB`);
  await store.close();
  if (!process.argv[4]) rmSync(folder, { recursive: true });
}

void main();
