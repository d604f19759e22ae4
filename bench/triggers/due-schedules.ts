import { setTimeout as delay } from 'node:timers/promises';
import { Client, type RunContext, type Runs } from '#client';
import { type ThreeNodes, urlsOf } from '../cluster/three-nodes';
import { cell } from '../markdown-table';
import { median } from '../percentiles';
import { storeObjects } from '../store-objects';

const NAMESPACE = 'assistant';
const CONCURRENCY = 64;
const CHAT_PAUSE_MS = 200;
/** The time to store all schedules is estimated from so many, and extended by a margin. */
const TRIAL_SCHEDULES = 5_000;
const MARGIN = { factor: 1.3, ms: 5_000 };
/** If no schedule starts its run for this long, the others count as lost. */
const PATIENCE_MS = 60_000;
const DAY_MS = 86_400_000;

/** The worker of the schedules' runs. */
class Briefings {
  /** By the id of a schedule, that of its run. */
  readonly started = new Map<string, string>();
  doubled = 0;
  lastStartMs = 0;

  readonly handle = ({ id, trigger }: RunContext): Promise<void> => {
    const schedule = trigger?.id ?? '';
    if ((this.started.get(schedule) ?? id) !== id) this.doubled++;
    this.started.set(schedule, id);
    this.lastStartMs = Date.now();
    return Promise.resolve();
  };
}

/** The worker of another agent, and its user. */
class Chats {
  readonly waitsMs: number[] = [];
  private onStart: (atMs: number) => void = () => undefined;

  readonly handle = (): Promise<void> => Promise.resolve(this.onStart(performance.now()));

  async send(runs: Runs): Promise<void> {
    const started = new Promise<number>((resolve) => (this.onStart = resolve));
    const sentMs = performance.now();
    await runs.send(`chat-${this.waitsMs.length}`, null, { agent: 'chat' });
    this.waitsMs.push((await started) - sentMs);
  }
}

/** Lets many schedules fire at the same time, and measures how long the chats of another agent wait during their runs. */
export async function dueSchedules(
  cluster: ThreeNodes,
  { schedules }: { readonly schedules: number },
): Promise<string[][]> {
  const trial = Math.min(schedules, TRIAL_SCHEDULES);
  await storeSchedules(cluster, 'warm-up', trial, Date.now() + DAY_MS / 2);
  const trialMs = await storeSchedules(cluster, 'trial', trial, Date.now() + DAY_MS / 2);
  const leadMs = (trialMs / trial) * schedules * MARGIN.factor + MARGIN.ms;
  const dueMs = Math.ceil((Date.now() + leadMs) / 1_000) * 1_000;
  const storingMs = await storeSchedules(cluster, NAMESPACE, schedules, dueMs);
  if (Date.now() > dueMs)
    throw new Error('the schedules were due before all were stored; try an idle machine');

  const connect = (): Runs => new Client(urlsOf(cluster), { token: null }).runs(NAMESPACE);
  const briefings = new Briefings();
  const chats = new Chats();
  const stopping = new AbortController();
  const { signal } = stopping;
  const serving = [
    connect().serve(briefings.handle, { agent: 'briefing', concurrency: CONCURRENCY, signal }),
    connect().serve(chats.handle, { agent: 'chat', signal }),
  ];
  const user = connect();
  try {
    await delay(dueMs - Date.now());
    const isStalled = (): boolean => Date.now() > Math.max(dueMs, briefings.lastStartMs) + PATIENCE_MS;
    while (briefings.started.size < schedules && !isStalled()) {
      await chats.send(user);
      await delay(CHAT_PAUSE_MS);
    }
  } finally {
    stopping.abort();
    await Promise.all(serving);
  }

  const lost = schedules - briefings.started.size;
  if (lost + briefings.doubled > 0)
    throw new Error(`${lost} schedules have started no run, and ${briefings.doubled} a second one`);
  return [
    [`${cell(schedules)} schedules`, 'result'],
    ['storing them, s', cell(storingMs / 1_000, 1)],
    ['from their time until the last run starts, s', cell((briefings.lastStartMs - dueMs) / 1_000, 1)],
    ['chats during that time', cell(chats.waitsMs.length)],
    ['send until the start of a chat: p50, ms', cell(median(chats.waitsMs))],
    ['send until the start of a chat: longest, ms', cell(Math.max(...chats.waitsMs))],
  ];
}

/** Stores daily schedules that are next due at `dueMs`. Returns the time that this has taken. */
async function storeSchedules(
  cluster: ThreeNodes,
  ns: string,
  count: number,
  dueMs: number,
): Promise<number> {
  const due = new Date(dueMs);
  const cron = `${due.getUTCSeconds()} ${due.getUTCMinutes()} ${due.getUTCHours()} * * *`;
  const body = JSON.stringify({ cron, agent: 'briefing' });
  const { port } = cluster.nodes[await cluster.leader()]!;
  const startMs = performance.now();
  await storeObjects(port, count, (user) => ({
    method: 'PUT',
    path: `/v1/${ns}/triggers/user-${user}`,
    body,
  }));
  return performance.now() - startMs;
}
