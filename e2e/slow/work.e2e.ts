import { type ChildProcess, spawn } from 'node:child_process';
import path from 'node:path';
import { Client } from '../../sdks/typescript/client/src';
import { until } from '../../tools/launcher/until';
import { Cluster } from '../launcher/cluster';
import { random } from '../launcher/random';

const NS = 'agent://factory';
const TASKS = 5_000;
const TASKS_PER_BATCH = 125;
const PROCESSES = 10;
const WORKERS_PER_PROCESS = 20;
const KILLS = 12;
const CLAIM_WAIT_MS = 50_000;
const PATIENCE_MS = 300_000;
const WORKERS = path.join(__dirname, 'workers.mjs');

/**
 * Goal: every task is completed once, although workers and nodes are killed. Method: 200 workers in ten processes. Each
 * time some tasks are done, a random process of workers is killed and replaced, and after every third time also the
 * leader. Each completion puts a receipt; one that was put twice has different `created_seq` and `commit_seq`.
 */
test('200 workers complete 5,000 tasks once while workers and nodes are killed', async () => {
  await Cluster.with({ nodes: 3, environment: { MAX_WATCHERS: '1000' } }, async (cluster) => {
    await cluster.ready();
    const endpoints = cluster.nodes.map(({ url }) => url);
    const client = new Client({ endpoints, token: null });
    const tasks = client.namespace<string>(NS);
    const processes: ChildProcess[] = [];
    let started = 0;
    const startWorkers = (): void => {
      const args = [WORKERS, endpoints.join(), NS, `${WORKERS_PER_PROCESS}`, `process-${++started}`];
      processes.push(spawn(process.execPath, args, { stdio: 'inherit' }));
    };
    cluster.atEnd(() => processes.forEach((one) => one.kill('SIGKILL')));
    while (processes.length < PROCESSES) startWorkers();
    for (let at = 0; at < TASKS; at += TASKS_PER_BATCH) {
      const ids = Array.from({ length: TASKS_PER_BATCH }, (_, next) => `task-${at + next}`);
      await tasks.batch(ids.map((id) => ({ op: 'put', id, type: 'task' })));
    }

    const done = new Set<string>();
    const stop = new AbortController();
    cluster.atEnd(() => stop.abort());
    const watching = (async () => {
      for await (const { id } of tasks.watch({ type: 'receipt', initial: true, signal: stop.signal }))
        done.add(id);
    })();
    for (let kill = 1; kill <= KILLS; kill++) {
      await until('more tasks to be done', () => done.size >= (kill * TASKS) / (KILLS + 2), PATIENCE_MS);
      processes.splice(Math.floor(random() * processes.length), 1)[0]?.kill('SIGKILL');
      startWorkers();
      if (kill % 3 === 0) await (await cluster.leader()).restart();
    }
    await until('all tasks to be done', () => done.size === TASKS, PATIENCE_MS);
    stop.abort();
    await watching.catch(() => undefined);
    const receipts = await tasks.list({ prefix: 'receipt-' }).all();
    const repeated = receipts.filter(({ created_seq: first, commit_seq: last }) => first !== last);
    expect(repeated).toEqual([]);
    expect(await tasks.query({ type: 'task' }).all()).toEqual([]);

    // Writes don't wake idle workers: each claims again only when its wait has ended.
    const startMs = performance.now();
    const before = await claims(endpoints);
    for (let write = 0; write < 1_000; write++) await client.put('agent://other', { id: 'x', body: write });
    const claimed = (await claims(endpoints)) - before;
    const waits = Math.ceil((performance.now() - startMs) / CLAIM_WAIT_MS);
    expect(claimed).toBeLessThanOrEqual(waits * PROCESSES * WORKERS_PER_PROCESS);
  });
}, 900_000);

/** Returns the number of claims that all nodes have completed. */
async function claims(endpoints: readonly string[]): Promise<number> {
  const texts = await Promise.all(endpoints.map(async (url) => (await fetch(`${url}/metrics`)).text()));
  const counts = texts.flatMap((text) => [
    ...text.matchAll(/^agentstate_ops_total\{op="claim".*\} (\d+)$/gm),
  ]);
  return counts.reduce((sum, [, count]) => sum + Number(count), 0);
}
