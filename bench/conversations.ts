import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import type { Page } from 'playwright-core';
import { Client, type Namespace } from '#client';
import { launchChromium } from '../tools/browser/chromium';
import { longChat, threadPuts } from '../tools/browser/threads';
import { ServerProcess } from '../tools/launcher/server-process';
import { until } from '../tools/launcher/until';

const MESSAGES = 5_000;
const THREADS_PER_BATCH = 60;
/** At 60 frames per second, a longer interval means that a frame was skipped. */
const LATE_FRAME_MS = 25;
const PARALLEL_BATCHES = 8;
/** Scrolls up by 100 pixels in each of 300 frames, and returns the milliseconds between the frames. */
const SCROLL = `(async () => {
  const chat = document.querySelector('.chat');
  const times = [];
  while (times.push(await new Promise(requestAnimationFrame)) <= 300) chat.scrollTop -= 100;
  return times.slice(1).map((time, at) => time - times[at]);
})()`;

interface Settings {
  readonly rounds: number;
  readonly threads: number;
  readonly print: (line: string) => void;
}

/** Measures the time from a user's action until the Conversations view shows its result, and the frames of a long chat. */
export async function conversationsBench({ rounds, threads, print }: Settings): Promise<void> {
  const browser = await launchChromium();
  const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
  const server = await ServerProcess.start({ dataDir: folder });
  try {
    const objects = new Client(server.url).namespace('langgraph');
    await fill(objects, threads);
    print(`${threads} threads, one with ${MESSAGES} messages. The first search builds the index.`);
    for (let round = 0; round < rounds; round++) {
      const page = await browser.newPage();
      await objects.batch(threadPuts('long', longChat(MESSAGES), { step: 2 * round }));
      await page.goto(`${server.url}/ui`);
      await page.locator('td a').waitFor();
      for (const [name, act, isShown] of actions(page, objects, round)) {
        const startMs = performance.now();
        await act();
        await until(name, () => page.evaluate<boolean | undefined>(isShown), 120_000);
        print(`round ${round + 1}  ${name.padEnd(12)} ${(performance.now() - startMs).toFixed(0)} ms`);
        if (name !== 'new message') continue;
        const frames = await page.evaluate<number[]>(SCROLL);
        const late = frames.filter((ms) => ms > LATE_FRAME_MS).length;
        print(
          `round ${round + 1}  scrolling    ${late} of ${frames.length} frames late, longest ${Math.max(...frames).toFixed(0)} ms`,
        );
      }
      await page.close();
    }
  } finally {
    await Promise.all([browser.close(), server.kill()]);
    await rm(folder, { recursive: true, force: true });
  }
}

/** Each action has an expression that becomes true when the page shows its result. */
function actions(page: Page, objects: Namespace, round: number): [string, () => Promise<unknown>, string][] {
  const click = (name: string) => () =>
    page.locator(`a:text-is("${name}"), [aria-label="${name}"]`).dispatchEvent('click');
  const has = (selector: string, text: string): string =>
    `document.querySelector('${selector}')?.textContent.includes('${text}')`;
  const search = async (words: string): Promise<void> => {
    await page.getByLabel('Filter').fill(words);
    await page.keyboard.press('Enter');
  };
  const append = () => objects.batch(threadPuts('long', longChat(MESSAGES + 1), { step: 2 * round + 1 }));
  return [
    ['list', click('langgraph'), has('.conversations td', 'long')],
    ['open', click('long'), has('.chat', `Reply ${MESSAGES - 1}`)],
    ['new message', append, has('.chat', `Question ${MESSAGES}`)],
    ['next page', click('Next page'), has('.conversations td', 'thread-')],
    ['waiting', click('Waiting for input'), has('.conversations tr:nth-child(2) .status', 'Waiting')],
    ['search', () => search('invoice1000'), has('.conversations', 'invoice1000 ')],
  ];
}

/** One thread in a hundred waits for input. */
async function fill(objects: Namespace, threads: number): Promise<void> {
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < threads) {
      const numbers = Array.from({ length: Math.min(THREADS_PER_BATCH, threads - next) }, () => next++);
      await objects.batch(
        numbers.flatMap((n) =>
          threadPuts(`thread-${n}`, [{ role: 'user', content: `Is invoice${n} paid?` }], {
            status: n % 100 === 0 ? 'waiting' : 'idle',
          }),
        ),
      );
    }
  };
  await Promise.all(Array.from({ length: PARALLEL_BATCHES }, write));
}
