import { randomBytes } from 'node:crypto';
import { createSigner } from 'fast-jwt';
import type { Browser, Locator } from 'playwright-core';
import { Client, type Run, RunFailed, type RunHandler } from '#client';
import { installedChromium, launchChromium } from '../../tools/browser/chromium';
import { ConsolePage } from '../../tools/browser/console-page';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';

const KEY = randomBytes(32);
const sign = createSigner({ key: KEY, kid: 'active', expiresIn: 3_600_000 });
const ALL = ['GET', 'WATCH', 'PUT', 'DELETE', 'LEASE'];
const FRAMES = '  File "/app/framework/middleware.py", line 7, in call\n    return layer()\n'.repeat(100);
const traceback = (cause: string): string => `Traceback (most recent call last):\n${FRAMES}${cause}\n`;

if (installedChromium() === undefined)
  test.skip('left out: the console, because Chromium is not installed', () => undefined);
else describe('the runs of many tenants in the console', poolTests);

/**
 * Goal: an operator finds the failures, backlogs and approvals of all tenants, and retries failures. Method: Chromium, one
 * node with keys, and a pool in this process.
 */
function poolTests(): void {
  const scratch = new Scratch();
  let browser: Browser;
  let url: string;
  let client: Client;
  let ui: ConsolePage;
  let prefix: string;
  let stop: AbortController;
  let pool: Promise<void>;
  let isDown: boolean;
  let payments: number;
  let tests = 0;
  const dialog = (): Locator => ui.page.getByRole('dialog');
  const causes = (): Locator => ui.named('Failures by cause').getByRole('listitem');
  const rows = (): Locator => ui.named('Runs').locator('tbody tr');

  /** Pays, and then does what its input names. */
  const chat: RunHandler = async ({ input, once, call, ask, sleep }) => {
    await once('pay', () => ++payments);
    if (input === 'call') return call('lookup', 'LookupError: no index', { agent: 'lookup' });
    if (input === 'ask') return ask('approve', 'Refund?');
    if (input === 'clean up')
      return once('ship', () => (isDown ? Promise.reject(new Error('503')) : 'Shipped.')).finally(() =>
        once('release', () => null),
      );
    if (input === 'sleep') return sleep('nap', 7_200);
    if (input === 'reply' || !isDown) return 'Paid.';
    throw new RunFailed(traceback(String(input)));
  };
  const lookup: RunHandler = ({ input }) =>
    isDown ? Promise.reject(new RunFailed(String(input))) : 'Found.';

  async function settle(tenant: string, id: string, input: string, thread = id): Promise<Run> {
    const runs = client.runs(prefix + tenant);
    await runs.send(thread, input, { id, agent: 'chat' });
    return runs.wait(id);
  }

  async function signIn(route: string, ops = ALL, ns = [`${prefix}*`]): Promise<void> {
    await ui.enter('Token', sign({ sub: 'olga', ns, ops }));
    await ui.shows('olga');
    await ui.go(route);
  }

  beforeAll(async () => {
    browser = await launchChromium();
    const environment = { CAP_KEY_ACTIVE: KEY.toString('base64') };
    ({ url } = await scratch.start({ dataDir: await scratch.folder(), environment }));
    client = new Client(url, {
      token: sign({ sub: 'web', ns: ['*', 'admin://global'], ops: [...ALL, 'ADMIN'] }),
    });
  });
  beforeEach(async () => {
    prefix = `t${++tests}/`;
    isDown = true;
    payments = 0;
    stop = new AbortController();
    const options = { concurrency: 8, onError: () => undefined, signal: stop.signal };
    pool = client.runs(`${prefix}*`).serve({ chat, lookup }, options);
    ui = await ConsolePage.open(browser, url);
  });
  afterEach(async () => {
    stop.abort();
    await Promise.all([ui.page.close(), pool]);
    expect(ui.errors).toEqual([]);
  });
  afterAll(() => Promise.all([browser.close(), scratch.clear()]));

  it('groups failures by their cause, retries a group, and reports the refused run', async () => {
    for (const n of [1, 2, 3]) await settle(`n${n}`, `m${n}`, `BankError: <img src=x> order ${n} is locked`);
    await settle('n3', 'later', 'reply', 'm3');
    await settle('n1', 'other', 'KeyError: plan');
    await signIn('runs');
    await ui.shows(/^3BankError: <img src=x> order \d is lockedIn 3 namespaces/, causes().first());
    await ui.shows(/^Failed4Queued0.*Done1/, ui.page.locator('.stats'));
    expect(await ui.page.locator('img[src=x]').count()).toBe(0);
    await ui.expectAccessible();

    isDown = false;
    await causes().first().getByRole('button').click();
    await ui.shows('3 runs in 3 namespaces will continue', dialog());
    expect(await client.runs(`${prefix}*`).list()).toHaveLength(5);
    await ui.click('button', 'Retry 3 runs');
    await ui.shows('Retried 2 of 3 runs.', dialog());
    await ui.shows(new RegExp(`${prefix}n3 · m3.*later run`), ui.named('Refused'));
    await ui.expectAccessible();
    await ui.click('button', 'Close');
    await ui.shows(/^Failed2Queued0.*Done3/, ui.page.locator('.stats'));
    await ui.shows(/^m1.*Retried/, rows());
    expect(await ui.named(`Select run m1 of ${prefix}n1`).count()).toBe(0);
    expect(payments).toBe(5);
  });

  it('retries a selected child through its root', async () => {
    await settle('a', 'root', 'call');
    await signIn('runs');
    await ui.shows(/^1.*LookupError: no index/, causes());
    await ui.named('Agent').selectOption('lookup');
    await until('only the child', async () => (await rows().count()) === 1);
    await ui.named('Select the failed runs of this page').check();
    isDown = false;
    await ui.click('button', 'Retry 1 selected…');
    await ui.shows('the roots of 1 selected child run', dialog());
    await ui.click('button', 'Retry 1 run');
    await ui.shows('Retried 1 of 1 run.', dialog());
    const runs = client.runs(`${prefix}a`);
    expect(await runs.wait((await runs.get('root')).successor!)).toMatchObject({ output: 'Found.' });
  });

  it('offers to retry from the step whose stored error has failed a run', async () => {
    await settle('a', 'one', 'clean up');
    await signIn('runs?status=failed');
    await ui.click('link', 'one');
    isDown = false;
    await ui.click('button', 'Retry…');
    await ui.click('button', 'Retry 1 run');
    await ui.click('button', 'Retry 1 run from the failed step');
    await ui.shows('Retried 1 of 1 run.', dialog());
    const runs = client.runs(`${prefix}a`);
    const { output } = await runs.wait((await runs.get('one')).successor!);
    expect([output, payments]).toEqual(['Shipped.', 1]);
  });

  it('counts failures that it has not read, and reads them on request', async () => {
    for (const n of [1, 2, 3]) await settle('a', `m${n}`, 'KeyError: plan');
    await client.runs(`${prefix}a`).wait((await client.runs(`${prefix}a`).retry('m3')).id);
    await ui.page.route(/status=failed/, (route) =>
      route.continue({ url: route.request().url().replace('limit=1000', 'limit=3') }),
    );
    await signIn('runs');
    await ui.shows(/^Failed≤ 3Queued/, ui.page.locator('.stats'));
    await ui.shows(/^2KeyError/, causes());
    await ui.click('button', 'Read older ones');
    await ui.shows(/^Failed3Queued/, ui.page.locator('.stats'));
    await ui.shows(/^3KeyError/, causes());
  });

  it('shows the cause of a long traceback, and links a run with its successor', async () => {
    await settle('a', 'one', 'ValueError: the model was retired');
    await signIn('runs?status=failed');
    await ui.click('link', 'one');
    await ui.shows(/^ValueError: the model was retired$/, ui.named('Error').locator('pre:visible'));
    isDown = false;
    await ui.click('button', 'Retry…');
    await ui.click('button', 'Retry 1 run');
    await ui.shows('Retried 1 of 1 run.', dialog());
    await dialog().getByRole('button', { name: 'Close' }).click();
    await ui.shows(/Retried.*Continued by run/, ui.named('Run one'));
    expect(await ui.named('Run one').getByRole('button').count()).toBe(0);
    await ui.page.getByRole('link', { name: 'Continued by run' }).click();
    await ui.shows(/^Done.*Continues run one/, ui.page.locator('.run[aria-current=true]'));
    expect(await ui.named('Messages').getByText('User', { exact: true }).count()).toBe(1);
    await ui.expectAccessible();
  });

  it('begins with the failures, backlogs, approvals and quotas that need attention', async () => {
    await client.request('PUT', `/admin/namespaces/${encodeURIComponent(`${prefix}full*`)}`, {
      body: { quota: { objects: 1 } },
    });
    await client.put(`${prefix}full`, {});
    await Promise.all([settle('a', 'one', 'KeyError: plan'), settle('b', 'two', 'ask')]);
    await client.runs(`${prefix}c`).send('t', null, { agent: 'absent' });
    await client.runs(`${prefix}c`).send('nap', 'sleep', { agent: 'chat' });
    await ui.page.clock.setFixedTime(Date.now() + 600_000);
    await signIn(`namespaces?q=${prefix}`, [...ALL, 'ADMIN'], ['*', 'admin://global']);
    const attention = ui.named('Needs attention');
    await ui.shows(/^Failed runs1Oldest backlog\d+ minOpen approvals1/, attention);
    await ui.shows(/c has waited \d+ min for a worker of agent absent, with 1 queued run/, attention);
    await ui.shows(`${prefix}full uses 1 of 1 object`, attention);
    await ui.shows(/a1 failed/, ui.page.getByRole('row'));
    await ui.expectAccessible();

    await attention.getByRole('link', { name: 'KeyError: plan' }).click();
    await ui.shows(/^one.*FailedKeyError: plan/, rows());
    await ui.go(`runs?q=${prefix}c`);
    await ui.shows(/SleepingSleeps \(nap\) until/, rows());
    await ui.shows(/cabsent1\d+ min/, ui.named('Backlog'));
    await ui.click('link', 'nap');
    await ui.shows(/^Sleeping/, ui.named('Messages').locator('.run'));
  });

  it('reads the runs and approvals of 60 tenants without a request for any of them', async () => {
    await Promise.all(Array.from({ length: 60 }, (_, n) => settle(`n${n}`, `m${n}`, 'ask')));
    await signIn('runs');
    await ui.shows('Waiting for input60');
    await ui.go('cluster');
    const paths = new Set<string>();
    ui.page.on('request', (request) => paths.add(decodeURIComponent(new URL(request.url()).pathname)));
    await ui.go('approvals');
    await ui.shows('60 waiting');
    await ui.go('runs?status=waiting');
    await until('a full page', async () => (await rows().count()) === 50);
    await ui.page.getByRole('button', { name: 'Next page' }).last().click();
    await until('the rest', async () => (await rows().count()) === 10);
    expect([...paths].filter((path) => path.includes('/v1/') && path !== '/v1/token').sort()).toEqual([
      '/v1/*/runs',
      '/v1/*/runs-summary',
    ]);
  });

  it('names the limits of a narrow token', async () => {
    await Promise.all([settle('a', 'mine', 'KeyError: plan'), settle('b', 'theirs', 'KeyError: plan')]);
    await signIn('runs', ['GET'], [`${prefix}a`]);
    await ui.shows(`The token covers only ${prefix}a.`);
    await ui.shows(`1KeyError: planIn ${prefix}a`, causes());
    expect(await causes().getByRole('button').isDisabled()).toBe(true);
    await ui.enter('Filter', `${prefix}b*`);
    await ui.shows(`The token can’t read the runs of ${prefix}b*`, ui.page.getByRole('alert'));
  });

  it.each([
    [{ status: 451, code: 'region_not_allowed', allowed_regions: ['eu'] }, 'the console of a node in eu'],
    [{ status: 503, code: 'no_leader' }, 'A group that stores runs of * is unavailable'],
    [{ status: 503, code: 'not_ready', detail: 'Finish the upgrade.' }, 'at the moment. Finish the upgrade.'],
  ])('explains %j instead of reporting that all is well', async (problem, text) => {
    await client.put(`${prefix}a`, {});
    await ui.page.route(/\/runs(-summary)?\?/, (route) =>
      route.fulfill({ status: problem.status, json: problem }),
    );
    await signIn('namespaces');
    for (const view of ['Namespaces', 'Runs', 'Approvals']) {
      await ui.click('link', view);
      await ui.shows(view, ui.page.locator('h1'));
      await ui.shows(text, ui.page.getByRole('alert'));
      expect(await ui.page.getByText(/^\s*No(thing)? /).count()).toBe(0);
    }
  });
}
