import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import type { Page } from 'playwright-core';
import { Client } from '#client';
import { launchChromium } from '../tools/browser/chromium';
import { ServerProcess } from '../tools/launcher/server-process';
import { cpuMsOf } from '../tools/launcher/usage';
import { median } from './percentiles';
import { storeObjects } from './store-objects';
import { steadyPuts } from './watch/steady-puts';
import { NAMESPACE, putObject, requestBody, WARM_UP_CALLS } from './workload';

const PUTS_PER_SECOND = 500;
const BATCH = 125;
/** With the newest objects first, every refresh replaces all rows of the table. */
const VIEWS = {
  closed: undefined,
  namespaces: 'namespaces',
  objects: `objects?ns=${NAMESPACE}&order=-commit_seq&id=object-1`,
  activity: `activity?ns=${NAMESPACE}`,
  playback: `time?ns=${NAMESPACE}`,
};
/** Browsers report tasks of 50 ms or more. */
const OBSERVE_TASKS = `window.longestMs = 0;
  new PerformanceObserver((list) => (longestMs = Math.max(longestMs, ...list.getEntries().map((task) => task.duration))))
    .observe({ type: 'longtask' })`;

interface Settings {
  readonly rounds: number;
  readonly seconds: number;
  readonly objects: number;
  readonly print: (line: string) => void;
}

/** Measures the page and the node during steady writes, with the console closed and with each view open in turn. */
export async function consoleBench({ rounds, seconds, objects, print }: Settings): Promise<void> {
  const browser = await launchChromium();
  const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
  const server = await ServerProcess.start({ dataDir: folder });
  const { port } = server;
  const url = `http://127.0.0.1:${port}`;
  const write = () => steadyPuts({ port, seconds, putsPerSecond: PUTS_PER_SECOND, keys: objects, kinds: 1 });
  try {
    await fill(new Client(url), objects);
    await storeObjects(port, WARM_UP_CALLS, (key) => putObject(key % objects));
    await write();
    const page = await browser.newPage();
    const runs = [];
    for (let round = 0; round < rounds; round++) {
      for (const [view, route] of Object.entries(VIEWS)) {
        await page.goto('about:blank');
        if (route) await open(page, url, route);
        await page.evaluate(OBSERVE_TASKS);
        const startCpuMs = cpuMsOf(server);
        const { count, p50, p99 } = (await write()).summary();
        const cpuMs = (cpuMsOf(server) - startCpuMs) / count;
        const [problem] = await page.getByRole('alert').allTextContents();
        if (problem) throw new Error(`the view ${view} failed: ${problem}`);
        runs.push({ view, p50, p99, cpuMs, longestMs: await page.evaluate<number>('longestMs') });
      }
    }
    print(`${objects} objects, ${PUTS_PER_SECOND} puts/s; medians of ${rounds} rounds of ${seconds} s`);
    for (const view of Object.keys(VIEWS)) {
      const own = runs.filter((run) => run.view === view);
      const ms = (field: 'p50' | 'p99' | 'cpuMs') => `${median(own.map((run) => run[field])).toFixed(2)} ms`;
      const longest = own.map(({ longestMs }) => longestMs || '<50').join(', ');
      print(
        `${view.padEnd(10)}  put p50 ${ms('p50')}, p99 ${ms('p99')}, CPU ${ms('cpuMs')}; longest task of each round: ${longest} ms`,
      );
    }
  } finally {
    await Promise.all([browser.close(), server.kill()]);
    await rm(folder, { recursive: true, force: true });
  }
}

async function open(page: Page, url: string, route: string): Promise<void> {
  await page.goto(`${url}/ui#/${route}`);
  await page.locator('td').first().waitFor();
  if (route === VIEWS.playback) await page.getByLabel('Play').click();
}

async function fill(client: Client, objects: number): Promise<void> {
  for (let first = 0; first < objects; first += BATCH) {
    const keys = Array.from({ length: Math.min(BATCH, objects - first) }, (_, index) => first + index);
    await client.batch(
      NAMESPACE,
      keys.map((key) => ({ op: 'put', id: `object-${key}`, ...(JSON.parse(requestBody(key)) as object) })),
    );
  }
}
