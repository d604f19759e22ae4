import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { createSigner } from 'fast-jwt';
import type { Browser, Request } from 'playwright-core';
import { Client } from '#client';
import { installedChromium, launchChromium } from '../../tools/browser/chromium';
import { ConsolePage } from '../../tools/browser/console-page';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { Cluster } from '../launcher/cluster';

const KEY = randomBytes(32);
const sign = createSigner({ key: KEY, kid: 'active', expiresIn: 3_600_000 });
const tokenOf = (sub: string, ops = ['GET', 'WATCH', 'PUT', 'DELETE', 'LEASE', 'ADMIN']): string =>
  sign({ sub, ns: ['*', 'admin://global'], ops });
const OPTIONS = {
  nodes: 3,
  regions: ['us-west-2', 'us-east-1', 'eu-west-1'],
  environment: { CAP_KEY_ACTIVE: KEY.toString('base64'), RAFT_GROUPS: '3' },
};
const TRACE = '4bf92f3577b34da6a3ce929d0e0e4736';

if (installedChromium() === undefined)
  test.skip('left out: the console, because Chromium is not installed', () => undefined);
else describe('the console', consoleTests);

/**
 * Goal: every view shows the cluster's state and follows its changes. Method: Chromium with the page of one of three
 * nodes, while a client writes all the time.
 */
function consoleTests(): void {
  const scratch = new Scratch();
  let browser: Browser;
  let cluster: Cluster;
  let ui: ConsolePage;
  let load: Promise<void>;
  let isRunning = true;
  const as = (author: string) =>
    new Client(
      cluster.nodes.map(({ url }) => url),
      { token: tokenOf(author) },
    );

  beforeAll(async () => {
    browser = await launchChromium();
    await new Promise<void>((started, failed) => {
      load = Cluster.with(OPTIONS, async (created) => {
        cluster = created;
        await cluster.ready();
        started();
        const writer = as('load');
        for (let step = 0; isRunning; step++)
          await Promise.all([writer.put('busy', { id: `item-${step % 10}`, body: { step } }), delay(25)]);
      });
      load.catch(failed);
    });
  });
  beforeEach(async () => {
    ui = await ConsolePage.open(browser, cluster.node('node-1').url);
    await ui.enter('Token', tokenOf('operator'));
    await ui.shows('operator');
  });
  afterEach(async () => {
    await Promise.all([ui.page.close(), scratch.clear()]);
    // A failed test must not leave the next one without a quorum.
    for (const node of cluster.nodes) if (!node.isUp) await node.start();
    expect(ui.errors).toEqual([]);
  });
  afterAll(async () => {
    isRunning = false;
    await Promise.all([browser.close(), load]);
  });

  it('opens without a token in dev mode, with less than 300 kB, and shows the first command', async () => {
    const { url } = await scratch.start({ dataDir: await scratch.folder() });
    const response = await ui.page.goto(`${url}/ui`);
    expect(response?.headers()['content-security-policy']).toMatch(/^default-src 'none'(?!.*unsafe)/);
    await ui.shows('bin/agentstate put agent://demo');
    const bytes = await ui.page.evaluate<number>(
      'document.fonts.ready.then(() => performance.getEntries().reduce((sum, one) => sum + (one.transferSize ?? 0), 0))',
    );
    expect(bytes).toBeGreaterThan(100_000);
    expect(bytes).toBeLessThan(300_000);
    await new Client(url).put('agent://demo', {});
    await ui.lists('agent://demo');
  });

  it('lists namespaces with their rates over one connection', async () => {
    const watches = new Set<Request>();
    ui.page.on('request', (request) => request.url().includes('/watch') && watches.add(request));
    ui.page.on('requestfailed', (request) => watches.delete(request));
    for (const ns of ['new-1', 'new-2']) await as('ada').put(ns, {});
    await ui.shows(/^new-2Any1\d+ B/, ui.page.getByRole('row'));
    await ui.shows(/[1-9]/, ui.page.getByRole('row', { name: 'busy' }).locator('.rate'));
    await until(
      'a single watch request',
      () => watches.size === 1 && /busy.*new-2/.test([...watches][0]!.postData()!),
    );
    await ui.expectAccessible();
  });

  it('filters, searches and pages objects, and follows their changes', async () => {
    const tasks = as('ada').namespace('tasks');
    await tasks.batch(
      Array.from({ length: 52 }, (_, n) => ({
        op: 'put',
        id: `t${n + 10}`,
        tags: { odd: `${n % 2}` },
        body: { n },
      })),
    );
    await ui.go('objects?ns=tasks');
    await ui.shows('50 of 52 objects');
    await ui.click('button', 'Next page');
    await ui.lists('t60', 't61');
    await ui.enter('Filter', 'tag.odd:1 n>=3 n<7');
    await ui.lists('t13', 't15');
    await tasks.patch('t13', { body: { n: 99, note: 'late deliveries' } });
    await ui.lists('t15');
    await ui.enter('Filter', 'delivery');
    await ui.lists('t13');
    await ui.shows('note', ui.page.locator('th'));
    await ui.expectAccessible();
  });

  it('finds the author of an overwrite and restores the old version in four clicks', async () => {
    const content = { type: 'plan', tags: { state: 'approved' }, body: { budget: 500 }, ttl_seconds: 3_600 };
    await as('planner').put('trip', { id: 'plan', ...content });
    await as('rogue').put('trip', { id: 'plan', body: { budget: 9 } });
    await ui.page.evaluate(`window.clicks = 0; addEventListener('click', () => clicks++, true)`);
    await ui.click('link', 'trip');
    await ui.click('link', 'plan');
    const newest = ui.named('History').getByRole('listitem').first();
    await ui.shows(/^rogue.*body\.budget500 → 9/, newest);
    await ui.click('button', 'Restore');
    await ui.page.getByRole('dialog').getByRole('button', { name: 'Restore' }).click();
    await ui.shows(/^operator.*body\.budget9 → 500/, newest);
    expect(await as('ada').get('trip', 'plan')).toMatchObject(content);
    expect(await ui.page.evaluate('clicks')).toBe(4);
    await ui.expectAccessible();
  });

  it('creates, edits and deletes, but never over a change that the user has not seen', async () => {
    const notes = as('ada').namespace('notes');
    await ui.go('objects?ns=notes');
    await ui.click('button', 'New object');
    await ui.named('JSON').fill('{"body":1e400}');
    await ui.enter('Id', 'a');
    await ui.shows(/number/i, ui.page.getByRole('alert'));
    await ui.named('JSON').fill('{"body":1}');
    await ui.click('button', 'Save');
    const confirm = ui.page.getByRole('dialog').getByRole('button').last();
    for (const action of ['Edit', 'Delete']) {
      await ui.click('button', action);
      const theirs = await notes.put({ id: 'a', body: action });
      await ui.shows(`Version#${theirs.commit_seq}`);
      await confirm.click();
      await ui.shows('Another client has written');
      expect(await notes.get('a')).toEqual(theirs);
      await ui.click('button', 'Cancel');
    }
    await ui.click('button', 'Edit');
    await ui.named('JSON').fill('{"body":{"mine":2.50,"id":12345678901234567891}}');
    await confirm.click();
    await ui.shows('mine: 2.50', ui.named('Details'));
    await ui.shows('id: 12345678901234567891', ui.named('Details'));
    await ui.click('button', 'Delete');
    await confirm.click();
    await ui.shows(/operator.*Deleted/, ui.named('History'));
  });

  it('drags, steps, plays, compares and forks the history', async () => {
    const story = as('ada').namespace('story');
    await story.put({ id: 'a' });
    const { commit_seq: second } = await story.put({ id: 'b', body: { n: 1 } });
    await story.put({ id: 'b', body: { n: 2 } });
    await story.delete('a');
    await ui.go('time?ns=story');
    await ui.lists('b');
    await ui.named('Moment').hover();
    await ui.page.mouse.down();
    await ui.page.mouse.move(0, 200, { steps: 5 });
    await ui.lists('a');
    await ui.page.mouse.up();
    await ui.click('button', 'Next change');
    await ui.lists('a', 'b');
    expect(ui.page.url()).toMatch(new RegExp(`at=${second}$`));
    await ui.click('button', 'Compare');
    await ui.shows(/^removeda.*changedbadabody\.n1 → 2$/, ui.named('Differences'));
    await ui.expectAccessible();
    await ui.page.goBack();
    await ui.lists('a', 'b');
    await ui.click('button', 'Play');
    await ui.page.waitForURL(/ns=story$/);
    await ui.lists('b');
    await ui.go(`time?ns=story&at=${second}`);
    await ui.lists('a', 'b');
    await ui.click('button', 'Fork from here');
    await ui.enter('New namespace', 'what-if');
    await ui.page.waitForURL(/ns=what-if$/);
    expect(await as('ada').list('what-if').all()).toMatchObject([{ id: 'a' }, { id: 'b', body: { n: 1 } }]);
  });

  it('shows changes by author and trace, and work in progress', async () => {
    await as('planner').put('jobs', { id: 'early', attempts: 1 });
    await ui.go('activity?ns=jobs');
    await ui.lists('early');
    await as('critic').request('PUT', '/v1/jobs/objects/late', {
      body: {},
      headers: { traceparent: `00-${TRACE}-00f067aa0ba902b7-01` },
    });
    const [claim] = await as('worker').claim('jobs', { owner: 'worker-7', ttlSeconds: 600 });
    await ui.lists('early', 'late', 'early');
    await ui.shows(/earlyworker-7attempt 2\d+ min left/, ui.named('Work in progress'));
    await ui.click('link', 'By author');
    await ui.shows('critic · 1 recent change');
    await ui.expectAccessible();
    await ui.click('link', 'By trace');
    await ui.click('link', TRACE);
    await ui.lists('late');
    await claim?.lease.release();
    await ui.shows('No lease is held');
  });

  it('shows the tokens of a stream as they arrive, with the keyboard only', async () => {
    const stream = await as('model').stream<string>('chat', 'reply').create({ contentType: 'text/plain' });
    await stream.append('Hello');
    const { keyboard } = ui.page;
    await keyboard.press('Control+k');
    await ui.enter('Name', 'chat');
    await ui.shows('No objects yet');
    await keyboard.press('4');
    await ui.lists('reply');
    for (const key of ['j', 'Enter']) await keyboard.press(key);
    await ui.shows(/^Hello$/, ui.named('Content'));
    await stream.close(', <b>world</b>');
    await ui.shows('ClosedHello, <b>world</b>', ui.named('Details'));
    await ui.expectAccessible();
    await keyboard.press('Escape');
    await ui.shows(/^reply$/, ui.page.locator(':focus'));
  });

  it('shows hostile data as text of a bounded size', async () => {
    const html = '<img src=x onerror=alert(1)>';
    const bodies = [
      'x'.repeat(900_000),
      Array.from({ length: 100_000 }, (_, n) => n),
      Object.fromEntries(Array.from({ length: 30_000 }, (_, n) => [`k${n}`, n])),
      JSON.parse(`${'['.repeat(200)}${']'.repeat(200)}`),
      JSON.parse(`{"__proto__":{"a":1},"toString":1,"${html}":"${html}","${'k'.repeat(200_000)}":1}`),
    ] as unknown[];
    for (const [n, body] of bodies.entries())
      for (const id of [html, `${n}`])
        await as(html).put('hostile', {
          id,
          type: html,
          tags: n % 2 ? { constructor: html } : { [html]: html },
          body,
        });
    for (const [view, id] of [
      ['objects', html],
      ['activity', '0'],
      ['time', '2'],
    ] as const) {
      await ui.go(`${view}?ns=hostile&id=${encodeURIComponent(id)}`);
      await ui.shows(id, ui.named('Details').getByRole('heading'));
      await ui.shows(html, ui.named('History'));
      await ui.shows(html, ui.page.locator('td'));
      expect((await ui.page.content()).length).toBeLessThan(60_000);
      expect(await ui.page.locator('img[src=x], [role=alert]').count()).toBe(0);
    }
  });

  it('keeps the token in memory, offers only its operations, and signs out when it is revoked', async () => {
    expect(await ui.page.evaluate('[localStorage.length, sessionStorage.length, document.cookie]')).toEqual([
      0,
      0,
      '',
    ]);
    for (const body of [1, 2]) await as('ada').put('shelf', { id: 'a', body });
    await ui.go('objects?ns=shelf&id=a');
    await ui.page.reload();
    await ui.enter('Token', 'wrong');
    await ui.shows(/token/i, ui.page.getByRole('alert'));
    await ui.enter('Token', tokenOf('guest', ['GET']));
    await ui.shows(/Read-only.*body1 → 2/);
    expect(await ui.page.getByRole('button', { name: /Edit|Delete|Restore|New/ }).count()).toBe(0);
    await ui.go('cluster');
    await ui.shows('needs a token with ADMIN');
    await as('ada').request('PUT', '/admin/revocations/sub/guest');
    await ui.shows('Sign in to AgentState');
  });

  it('shows the cluster, and the loss of another node', async () => {
    const { json } = await as('ada').request('POST', '/admin/snapshot');
    await ui.click('link', 'Cluster');
    await ui.shows(/3 of 3.*eu-west-1node-3Up/);
    await ui.shows((json as { snapshot_id: string }).snapshot_id, ui.named('Snapshots'));
    await as('ada').put('moved', {});
    await cluster.node('node-3').kill();
    await ui.shows(/Down.*Leads 0/, ui.named('node-3'));
    await ui.shows('Too few replicas', ui.named('Groups'));
    // The move can't end before the lost node has erased its copy.
    await as('ada').request('PUT', '/admin/namespaces/moved', {
      body: { regions: ['us-west-2'], replicas: 1 },
    });
    await ui.shows('moved', ui.named('Moves'));
    await ui.shows(/Nothing is running|running|waiting/, ui.named('Background work'));
    await ui.expectAccessible();
    await ui.shows('Version unknown', ui.named('node-3'));
    await cluster.node('node-3').start();
    await ui.shows('Up', ui.named('node-3'));
    await ui.shows(/Version \d+\.\d+\.\d+/, ui.named('node-3'));
    await ui.shows(/B free · .*B reserved/, ui.named('node-3'));
    await ui.go('namespaces');
    await ui.shows('movedus-west-2', ui.page.getByRole('row'));
  });

  it('reports the loss of its own node, and then shows every missed change once', async () => {
    const log = as('ada').namespace('log');
    await log.put({ id: 'before' });
    await ui.go('cluster');
    await ui.shows('Nodes up3 of 3');
    await ui.go('activity?ns=log');
    await ui.lists('before');
    await cluster.node('node-1').kill();
    await log.put({ id: 'during' });
    await ui.shows(/This node is unavailable.*Open on node-2/);
    await cluster.node('node-1').start();
    await log.put({ id: 'after' });
    await ui.lists('after', 'during', 'before');
    await ui.page.getByText('This node is unavailable').waitFor({ state: 'detached' });
  });

  it('explains why it lists no runs of another region or of an unavailable group', async () => {
    const pin = (ns: string, regions: string[]) =>
      as('ada').request('PUT', `/admin/namespaces/${ns}`, { body: { regions, replicas: regions.length } });
    await pin('eu-*', ['eu-west-1']);
    await pin('us', ['us-west-2', 'us-east-1']);
    await as('ada').runs('us').send('chat', null);
    await ui.go('runs?q=eu-*');
    await ui.shows('Open the console of a node in eu-west-1', ui.page.getByRole('alert'));
    await ui.enter('Filter', 'us*');
    await ui.shows('Queued1');
    await cluster.node('node-2').kill();
    await ui.shows('A group that stores runs of us* is unavailable', ui.page.getByRole('alert'));
    await ui.go('namespaces');
    await ui.shows('node-2 is down', ui.named('Needs attention'));
  });
}
