import { setTimeout as delay } from 'node:timers/promises';
import { Client, type RunContext, type Runs } from '#client';
import { Scratch } from '../tools/launcher/scratch';
import { until } from '../tools/launcher/until';
import { cpuMsOf } from '../tools/launcher/usage';
import { cell, markdownTable } from './markdown-table';
import { Latencies, median } from './percentiles';
import { WARM_UP_CALLS } from './workload';

const SAMPLES = 30;
const TURNS = 200;
/** A run with a timer and a child makes about ten calls. */
const WARM_UP_RUNS = WARM_UP_CALLS / 10;
const SENDERS = 64;
const IDLE_MS = 10_000;
const CHILDREN = 100;
const DEADLINE_MS = 3_600_000;

interface Input {
  /** The time until which the run sleeps. */
  readonly untilMs?: number;
  /** The number of its children, which take from 0 to 10 seconds. */
  readonly children?: number;
}

/** Measures timers and children on one node, with a worker in this process. A tenth of `sleeping` become due at once. */
export async function runWaitsBench(sleeping: number, print: (line: string) => void): Promise<void> {
  const scratch = new Scratch();
  const node = await scratch.start({ dataDir: await scratch.folder() });
  const client = new Client(node.url, { token: null });
  const runs = client.runs<Input, number>('waits');
  let parentStarts = 0;
  const handle = async ({
    input: { untilMs = 0, children = 0 },
    sleep,
    call,
  }: RunContext<Input>): Promise<number> => {
    if (untilMs > 0) await sleep('pause', (untilMs - Date.now()) / 1_000);
    if (children > 0) parentStarts += 1;
    await Promise.all(
      Array.from({ length: children }, (_, at) => call(`${at}`, { untilMs: Date.now() + 100 * at })),
    );
    return Date.now() - untilMs;
  };
  const serve = (suspendAfterSeconds?: number): (() => Promise<void>) => {
    const stop = new AbortController();
    const served = runs.serve(handle, { concurrency: 500, suspendAfterSeconds, signal: stop.signal });
    return () => {
      stop.abort();
      return served;
    };
  };
  let stopWorker = serve();
  const count = (tags: Record<string, string>): Promise<number> => client.count('waits', { tags });
  const turn = async (): Promise<unknown> => runs.wait((await runs.send('turn', {})).id);
  const idle = async (): Promise<{ readonly turn: string; readonly cpu: string }> => {
    // The node compacts the data of the earlier runs.
    await delay(IDLE_MS);
    const beforeMs = cpuMsOf(node);
    await delay(IDLE_MS);
    const share = (100 * (cpuMsOf(node) - beforeMs)) / IDLE_MS;
    const turnMs = median(await warmTimesOf(TURNS, turn));
    return { turn: `${cell(turnMs, 1)} ms`, cpu: `${cell(share, 1)}%` };
  };
  try {
    const warmUp = () => ({ untilMs: Date.now() + 1_000, children: 1 });
    for (const id of await sendAll(runs, 'warm-up', WARM_UP_RUNS, warmUp)) await runs.wait(id);
    parentStarts = 0;
    const timers = await sendAll(runs, 'timer', SAMPLES, (at) => ({
      untilMs: Date.now() + 1_000 + 100 * at,
    }));
    const late = await Promise.all(timers.map(async (id) => (await runs.wait(id)).output ?? NaN));
    await runs.wait((await runs.send('parent', { children: CHILDREN })).id);
    // So many handlers don't fit into one worker, so they are suspended at once.
    await stopWorker();
    stopWorker = serve(0);
    const empty = await idle();
    await sendAll(runs, 'sleeping', sleeping, () => ({ untilMs: Date.now() + 86_400_000 }));
    const isAsleep = async (): Promise<boolean> => (
      await delay(1_000),
      (await count({ state: 'ready' })) === 0
    );
    await until('the runs to sleep', isAsleep, DEADLINE_MS);
    const full = await idle();
    print(
      markdownTable([
        ['measured', 'result'],
        [
          `a handler continues after its timer: median and longest of ${SAMPLES}`,
          `${cell(median(late))} ms, ${cell(Math.max(...late))} ms`,
        ],
        [`starts of a parent whose ${CHILDREN} children finish over 10 s`, cell(parentStarts)],
        [
          `\`send\` to the end of a run, without and with ${cell(sleeping)} sleeping runs`,
          `${empty.turn}, ${full.turn}`,
        ],
        ['CPU time of the idle node, without them and 10 s after storing them', `${empty.cpu}, ${full.cpu}`],
        ...(await burst(client, sleeping / 10)),
      ]),
    );
  } finally {
    await stopWorker();
    await scratch.clear();
  }
}

/** Returns rows of the table. No worker serves these runs, so that the node alone competes with the puts. */
async function burst(client: Client, due: number): Promise<string[][]> {
  const runs = client.runs('burst');
  const put = (): Promise<unknown> => client.put('other', { id: 'a', body: 1 });
  const before = await warmTimesOf(1_000, put);
  // Long enough for all sends.
  const dueMs = Date.now() + 3 * due * Math.min(median(before), 1) + 5_000;
  await sendAll(runs, 'due', due, () => null, dueMs);
  await delay(dueMs - Date.now());
  const during: number[] = [];
  while ((await client.count('burst', { tags: { paused: 'delay' } })) > 0)
    during.push(...(await timesOf(50, put)));
  const seconds = ((Date.now() - dueMs) / 1_000).toFixed(1);
  return [
    [`time to queue ${cell(due)} runs that are due at once`, `${seconds} s`],
    ["p95 of another caller's puts, before and during that", `${p95(before)} ms, ${p95(during)} ms`],
  ];
}

function p95(times: readonly number[]): string {
  const latencies = new Latencies();
  for (const ms of times) latencies.add(ms);
  return latencies.summary().p95.toFixed(1);
}

async function timesOf(count: number, call: () => Promise<unknown>): Promise<number[]> {
  const times: number[] = [];
  while (times.length < count) {
    const startMs = performance.now();
    await call();
    times.push(performance.now() - startMs);
  }
  return times;
}

/** Omits the first three quarters of the calls as a warm-up. */
async function warmTimesOf(count: number, call: () => Promise<unknown>): Promise<number[]> {
  return (await timesOf(4 * count, call)).slice(-count);
}

async function sendAll<Value>(
  runs: Runs<Value>,
  prefix: string,
  count: number,
  inputOf: (at: number) => Value,
  dueMs = 0,
): Promise<string[]> {
  const ids: string[] = [];
  const sender = async (): Promise<void> => {
    for (let at = ids.length; at < count; at = ids.length) {
      const id = (ids[at] = `${prefix}-${at}`);
      await runs.send(id, inputOf(at), { id, delaySeconds: Math.max(0, dueMs - Date.now()) / 1_000 });
    }
  };
  await Promise.all(Array.from({ length: SENDERS }, sender));
  return ids;
}
