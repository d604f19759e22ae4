import { randomBytes } from 'node:crypto';
import { createSigner } from 'fast-jwt';
import type { Browser, Locator } from 'playwright-core';
import { Client, type RunHandler, type Runs } from '#client';
import { installedChromium, launchChromium } from '../../tools/browser/chromium';
import { ConsolePage } from '../../tools/browser/console-page';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { whileServing } from '../launcher/served-run';

const KEY = randomBytes(32);
const sign = createSigner({ key: KEY, kid: 'active', expiresIn: 3_600_000 });
const ALL = ['GET', 'WATCH', 'PUT', 'DELETE', 'LEASE'];

if (installedChromium() === undefined)
  test.skip('left out: the console, because Chromium is not installed', () => undefined);
else describe('messages and triggers in the console', wakeTests);

/** Goal: an operator sees the cause of a run, and controls triggers. Method: Chromium, and one node with keys. */
function wakeTests(): void {
  const scratch = new Scratch();
  let browser: Browser;
  let url: string;
  let ui: ConsolePage;
  let ns: string;
  let client: Client;
  let runs: Runs;
  let tests = 0;
  const tokenOf = (sub: string, ops = ALL): string => sign({ sub, ns: [ns], ops });
  const run = (id: string): Locator => ui.named(`Run ${id}`);
  const row = (id: string): Locator => ui.page.getByRole('row').filter({ hasText: id });

  async function signIn(route: string, ops = ALL): Promise<void> {
    await ui.enter('Token', tokenOf('olga', ops));
    await ui.shows('olga');
    await ui.go(route);
  }

  beforeAll(async () => {
    browser = await launchChromium();
    const environment = { CAP_KEY_ACTIVE: KEY.toString('base64') };
    ({ url } = await scratch.start({ dataDir: await scratch.folder(), environment }));
  });
  beforeEach(async () => {
    ns = `support-${++tests}`;
    client = new Client(url, { token: tokenOf('web') });
    runs = client.runs(ns);
    ui = await ConsolePage.open(browser, url);
  });
  afterEach(async () => {
    await ui.page.close();
    expect(ui.errors).toEqual([]);
  });
  afterAll(() => Promise.all([browser.close(), scratch.clear()]));

  it('shows a wait for a message, and links the message and its taker', async () => {
    const handler: RunHandler = async ({ receive }) => (await receive('answer', { topic: 'reply' })).length;
    await whileServing(runs, handler, { suspendAfterSeconds: 0 }, async () => {
      await runs.send('mail', 'Ask Ada', { id: 'taker' });
      await signIn(`runs?q=${ns}`);
      await ui.shows(/Waiting for a messageWaits for a message \(answer/, row('mail'));
      await ui.click('link', 'mail');
      await ui.shows(/Waiting for a message.*Waits for a message with topic reply/, run('taker'));
      await runs.send('mail', '<b>Yes</b>', { id: 'yes', ifBusy: 'join', topic: 'reply' });
      await ui.shows(/Done.*Took<b>Yes<\/b>reply/, run('taker'));
    });
    await ui.shows(/^TakenRun yes.*Topic replyTaken by run taker/, run('yes'));
    await ui.expectAccessible();
    await ui.click('link', '<b>Yes</b>');
    await run('yes').and(ui.page.locator('[aria-current=true]')).waitFor();
    await ui.click('link', 'Taken by run taker');
    await run('taker').and(ui.page.locator('[aria-current=true]')).waitFor();
    await ui.go(`runs?q=${ns}`);
    await ui.shows(/TakenTaken by run taker/, row('Topic reply'));
  });

  it('lists triggers, and pauses, resumes and deletes one', async () => {
    const definition = { cron: '0 7 1 1 *', timeZone: 'Asia/Tokyo', input: { order: 2n ** 60n + 1n } };
    await runs.triggers.put('<i>yearly</i>', definition);
    await runs.triggers.put('sync', { everySeconds: 90, agent: 'crm', paused: true });
    await signIn(`namespace?ns=${ns}`);
    await ui.lists('<i>yearly</i>', 'sync');
    await ui.shows(/0 7 1 1 \* \(Asia\/Tokyo\)–Active in \d/, row('yearly'));
    await ui.shows('Every 90 scrmPaused', row('sync'));
    await ui.click('link', '<i>yearly</i>');
    await ui.click('button', 'Pause');
    await ui.shows('Paused', row('yearly'));
    await ui.expectAccessible();
    await ui.click('button', 'Resume');
    await ui.shows('Active', row('yearly'));
    expect(await runs.triggers.get('<i>yearly</i>')).toMatchObject({ ...definition, state: 'active' });
    await ui.click('button', 'Delete…');
    await ui.click('button', 'Delete the trigger');
    await ui.lists('sync');

    const body = { format: 1, definition: { cron: 'never' }, progress: { last_run: {} } };
    await client.put(ns, { id: 'runs/trigger/written', type: 'runs.trigger', body });
    await ui.click('link', 'written');
    await ui.shows(/Paused.*Resume.*cron/, ui.named('Details'));
  });

  it('shows a reader why a trigger is throttled, and links it with its last run', async () => {
    await runs.triggers.put('triage', { changes: { prefix: 'tickets/' }, maxRunsPerHour: 1 });
    for (const id of ['tickets/1', 'tickets/2']) await client.put(ns, { id });
    await until('the limit', async () => (await runs.triggers.get('triage')).state === 'throttled');
    await signIn(`triggers?ns=${ns}&id=triage`, ['GET']);
    await ui.shows(/On changes .*tickets\/.*Throttled Has reached its runs per hour/, row('triage'));
    for (const name of ['Pause', 'Delete…'])
      expect(await ui.page.getByRole('button', { name }).isDisabled()).toBe(true);
    await ui.page.getByRole('link', { name: /^Last run/ }).click();
    await ui.shows('Trigger triageObject tickets/1');
    await ui.click('link', 'Trigger triage');
    await ui.lists('triage');
  });
}
