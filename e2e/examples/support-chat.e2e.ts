import { readFile } from 'node:fs/promises';
import path from 'node:path';
import type { Browser, BrowserContext, Locator, Page } from 'playwright-core';
import { expectAccessible } from '../../tools/browser/accessibility';
import { installedChromium, launchChromium } from '../../tools/browser/chromium';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { PausingModel, SupportChat } from '../launcher/support-chat';

const REFUND = 'My kettle leaks. Can I get a refund?';
const ASKING = [
  REFUND,
  'I am sorry to hear that. Let me look at your order.',
  'Your kettle is still under warranty, so I can refund the full price.',
];
const THANKS = 'Thank you for the photo. If the kettle leaks, ask me for a refund.';
const PAID = 'Done! The 40 euros will be back on your card within three days. You can keep the kettle.';

const button = (page: Page, name: string): Locator => page.getByRole('button', { name, exact: true });
const turn = (question: string): string[] => [question, `Before ${question}. After ${question}.`];

/** Waits until the page has exactly these texts, in this order. */
async function shows(page: Page, ...texts: string[]): Promise<void> {
  const read = (): Promise<string[]> => page.locator('article p').allTextContents();
  await until('the texts', async () => (await read()).join('\n') === texts.join('\n')).catch(
    async (error: unknown) => {
      expect(await read()).toEqual(texts);
      throw error;
    },
  );
}

/** Like `shows`, after the last answer has ended. */
async function endsWith(page: Page, ...texts: string[]): Promise<void> {
  await shows(page, ...texts);
  await button(page, 'Stop').waitFor({ state: 'detached' });
  await page.getByRole('alert').waitFor({ state: 'detached' });
  await shows(page, ...texts);
}

async function send(page: Page, text: string): Promise<void> {
  await page.getByLabel('Message', { exact: true }).fill(text);
  await button(page, 'Send').click();
}

if (installedChromium() === undefined)
  test.skip('left out: the support chat, because Chromium is not installed', () => undefined);
else describe('the support chat', chatTests);

/**
 * Goal: the example shows each text exactly once, whatever interrupts an answer. Method: install it outside the checkout, and
 * use its page in Chromium. The model pauses in the middle of its answer until the test has interrupted it.
 */
function chatTests(): void {
  const scratch = new Scratch();
  let browser: Browser;
  let context: BrowserContext;
  let example: string;
  let chat: SupportChat;
  let page: Page;
  let errors: string[];

  async function open(url: string): Promise<Page> {
    const opened = await context.newPage();
    opened.on('pageerror', ({ message }) => errors.push(message));
    await opened.goto(url);
    return opened;
  }

  async function openChat(): Promise<void> {
    errors = [];
    context = await browser.newContext({ reducedMotion: 'reduce' });
    context.setDefaultTimeout(60_000);
    page = await open(chat.url);
  }

  beforeAll(async () => {
    [browser, example] = await Promise.all([launchChromium(), SupportChat.install(await scratch.folder())]);
  });
  afterEach(async () => {
    await context.close();
    expect(errors).toEqual([]);
  });
  afterAll(() => Promise.all([browser.close(), scratch.clear()]));

  describe('with a key', () => {
    const model = scratch.keep(new PausingModel());
    beforeAll(async () => {
      chat = scratch.keep(await SupportChat.start(example, await model.listen()));
    });
    beforeEach(async () => {
      model.opening = 'Before';
      await openChat();
    });
    afterAll(() => chat.stop());

    async function begin(question: string): Promise<void> {
      await send(page, question);
      await shows(page, question, `Before ${question}.`);
    }

    test('a reload in the middle of an answer', async () => {
      await begin('reload');
      await page.reload();
      await shows(page, 'reload', 'Before reload.');
      model.release('reload');
      await endsWith(page, ...turn('reload'));
    });

    test('a second tab', async () => {
      await begin('tab');
      const second = await open(page.url());
      await shows(second, 'tab', 'Before tab.');
      for (const question of ['tab', 'back']) model.release(question);
      await endsWith(second, ...turn('tab'));
      await send(second, 'back');
      for (const one of [page, second]) await endsWith(one, ...turn('tab'), ...turn('back'));
    });

    test('a killed worker', async () => {
      await begin('worker');
      const label = page.locator('article small');
      const killed = (await label.innerText()).replace('Answered by ', '');
      // A real model also uses other words in a repeated call.
      model.opening = 'Again';
      await button(page, 'Kill the worker').click();
      await until('the kill', () => chat.output.includes(`${killed} is killed`));
      await shows(page, 'worker', 'Again worker.');
      model.release('worker');
      await endsWith(page, 'worker', 'Again worker. After worker.');
    });

    test('a killed web server', async () => {
      await begin('server');
      await button(page, 'Kill the web server').click();
      await until('the kill', () => chat.output.includes('web-server is killed'));
      await send(page, 'outage');
      for (const question of ['server', 'outage']) model.release(question);
      await endsWith(page, ...turn('server'), ...turn('outage'));
    });

    test('a second message during an answer', async () => {
      await begin('first');
      await Promise.all([page.waitForResponse('**/api/chat'), send(page, 'second')]);
      await shows(page, 'first', 'Before first.', 'second');
      model.release('first');
      await shows(page, ...turn('first'), 'second', 'Before second.');
      model.release('second');
      await endsWith(page, ...turn('first'), ...turn('second'));
    });

    test('a stop', async () => {
      await begin('stop');
      await button(page, 'Stop').click();
      await endsWith(page, 'stop', 'Before stop.');
      for (const question of ['stop', 'next']) model.release(question);
      await page.reload();
      await shows(page, 'stop', 'Before stop.');
      await send(page, 'next');
      await endsWith(page, 'stop', 'Before stop.', ...turn('next'));
    });
  });

  describe('without a key', () => {
    const payments = (): number => chat.output.split('pays 40 euros for order 4211').length - 1;
    let paidBefore: number;
    beforeAll(async () => {
      chat = scratch.keep(await SupportChat.start(example));
    });
    beforeEach(async () => {
      paidBefore = payments();
      await openChat();
    });

    test('a double click on approve', async () => {
      await expectAccessible(page);
      await button(page, REFUND).click();
      await button(page, 'Approve').waitFor();
      await endsWith(page, ...ASKING);
      await expectAccessible(page);
      await button(page, 'Approve').dblclick();
      await endsWith(page, ...ASKING, PAID);
      expect(payments() - paidBefore).toBe(1);
    });

    test('an approval from the console', async () => {
      await button(page, REFUND).click();
      await button(page, 'Approve').waitFor();
      const operator = await open(`${chat.url}/console`);
      await operator.getByRole('link', { name: new URL(page.url()).searchParams.get('chat') ?? '' }).click();
      const messages = operator.getByLabel('Messages', { exact: true });
      await messages.filter({ hasText: /look_up_order.*kettle/ }).waitFor();
      await messages.getByRole('button', { name: 'Approve', exact: true }).click();
      await endsWith(page, ...ASKING, PAID);
      expect(payments() - paidBefore).toBe(1);
      await messages.filter({ hasText: PAID }).waitFor();
      const shown = await messages.innerText();
      expect([...ASKING, PAID].map((text) => shown.split(text).length - 1)).toEqual([1, 1, 1, 1]);
    });

    test('a photo, and the list of chats', async () => {
      const photo = await readFile(path.join(__dirname, '../../docs/images/support-chat.png'));
      await page
        .getByLabel('Photo')
        .setInputFiles({ name: 'leak.png', mimeType: 'image/png', buffer: photo });
      await endsWith(page, THANKS);
      await page.getByRole('link', { name: 'New chat' }).click();
      await button(page, REFUND).click();
      const chats = page.getByRole('navigation', { name: 'Chats' });
      const lists = (...titles: string[]): Promise<unknown> =>
        until('the list', async () => (await chats.locator('b').allTextContents()).join() === titles.join());
      await lists(REFUND, 'Photo');
      await expectAccessible(page);
      await chats.getByLabel('Search chats').fill('thank');
      await lists('Photo');
      await chats.getByRole('link').click();
      await page.waitForFunction('document.querySelector("article img[src^=\'/api\']")?.naturalWidth > 0');
      await button(page, 'Delete Photo').click();
      await Promise.all([lists(REFUND), shows(page)]);
    });

    test('another customer cannot read the chat', async () => {
      const id = new URL(page.url()).searchParams.get('chat');
      const response = await fetch(`${chat.url}/api/chat/${id}`, { headers: { cookie: 'customer=other' } });
      expect(response.status).toBe(403);
    });
  });
}
