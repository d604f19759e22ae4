import { randomBytes } from 'node:crypto';
import { createSigner } from 'fast-jwt';
import type { Browser, Locator } from 'playwright-core';
import { Client, QuestionTimeoutError, type RunHandler, type Runs, type ServeOptions } from '#client';
import { installedChromium, launchChromium } from '../../tools/browser/chromium';
import { ConsolePage } from '../../tools/browser/console-page';
import { threadPuts } from '../../tools/browser/threads';
import { Scratch } from '../../tools/launcher/scratch';

const KEY = randomBytes(32);
const sign = createSigner({ key: KEY, kid: 'active', expiresIn: 3_600_000 });
const ALL = ['GET', 'WATCH', 'PUT', 'DELETE', 'LEASE'];
const user = (content: string) => ({ role: 'user', content });
const assistant = (content: string) => ({ role: 'assistant', content });

/** A promise that the test resolves, so that a handler continues only after the page has shown its state. */
function gate(): Promise<void> & { open: () => void } {
  let open!: () => void;
  return Object.assign(new Promise<void>((resolve) => (open = resolve)), { open: () => open() });
}

if (installedChromium() === undefined)
  test.skip('left out: the console, because Chromium is not installed', () => undefined);
else describe('runs in the console', runTests);

/**
 * Goal: an operator sees the runs of a thread and all approvals, and acts on them under the name of the token. Method:
 * Chromium, one node with keys, and workers in this process.
 */
function runTests(): void {
  const scratch = new Scratch();
  let browser: Browser;
  let url: string;
  let ui: ConsolePage;
  let ns: string;
  let runs: Runs;
  let workers: { stop: AbortController; ended: Promise<void> }[];
  let tests = 0;
  const tokenOf = (sub: string, ops = ALL): string => sign({ sub, ns: [`${ns}*`], ops });
  const as = (sub: string): Client => new Client(url, { token: tokenOf(sub) });
  const chat = (): Locator => ui.named('Messages');
  const run = (id: string): Locator => ui.named(`Run ${id}`);
  const button = (within: Locator, name: string): Locator =>
    within.getByRole('button', { name, exact: true });
  const question = (text: string): Locator => ui.named('Question').filter({ hasText: text });

  function serve(handler: RunHandler, options: ServeOptions = {}, namespace = ns): void {
    const stop = new AbortController();
    const all = { owner: 'w1', concurrency: 4, onError: () => undefined, signal: stop.signal, ...options };
    workers.push({ stop, ended: as('worker').runs(namespace).serve(handler, all) });
  }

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
    runs = as('web').runs(ns);
    workers = [];
    ui = await ConsolePage.open(browser, url);
  });
  afterEach(async () => {
    for (const { stop } of workers) stop.abort();
    await Promise.all([ui.page.close(), ...workers.map(({ ended }) => ended)]);
    expect(ui.errors).toEqual([]);
  });
  afterAll(() => Promise.all([browser.close(), scratch.clear()]));

  it('follows a thread of runs from its queue through a restart to a stop', async () => {
    const [failure, end] = [gate(), gate()];
    await runs.send('<i>t</i>', { text: 'My <b>kettle</b> leaks' }, { id: 'one' });
    await runs.send('<i>t</i>', 'Hello?', { id: 'two' });
    await ui.page.clock.setFixedTime(Date.now() + 60_000);
    await signIn(`namespace?ns=${ns}`);
    await ui.shows('<i>t</i>User: My <b>kettle</b> leaksQueued', ui.named('Conversations'));
    await ui.click('link', '<i>t</i>');
    await ui.shows(/Queued.*Sent by web.*No worker has taken this run/, run('one'));
    await ui.shows(/Queued.*Waits for an earlier run StopTimeline$/, run('two'));

    const handler: RunHandler = async ({ id, attempt, emit, signal }) => {
      if (id === 'two') return 'Still here.';
      await emit(attempt === 1 ? 'A draft' : 'Let me <img src=x> ');
      if (attempt === 1) await failure.then(() => Promise.reject(new Error('the model is overloaded')));
      await emit('check.');
      signal.addEventListener('abort', end.open);
      await end;
      return signal.throwIfAborted();
    };
    serve(handler, { retryDelayMs: 1 });
    await ui.shows(
      /leaksAssistantA draftRunningRun oneAttempt 1Worker w1Sent by web StopTimelineUserHello/,
      chat(),
    );
    failure.open();
    await ui.shows(/leaksAssistantLet me <img src=x> check.Running.*Attempt 2.*model is overloaded/, chat());
    expect(await chat().locator('b, img').count()).toBe(0);
    await ui.expectAccessible();

    await button(run('one'), 'Stop').click();
    await ui.click('button', 'Stop the run');
    await ui.shows(/check.Stopped.*Stopped by olgaTimelineUserHello\?AssistantStill here.Done/, chat());
  });

  it('shows a stored thread and its run as one conversation, and sends a failed input again once', async () => {
    const failure = gate();
    const objects = as('worker').namespace(ns);
    const handler: RunHandler = async ({ id, emit }) => {
      if (id !== 'one') return null;
      await emit('Looking.');
      await objects.batch(threadPuts('t', [user('Refund?'), assistant('Looking.')]));
      await emit({ type: 'text-delta', id: '1', delta: 'Found it.' });
      await failure;
      throw new Error('the bank is closed');
    };
    serve(handler, { maxAttempts: 1, agent: 'clerk' });
    const input = { messages: [user('Refund?')], order: 2n ** 60n + 1n };
    const sent = { input, agent: 'clerk', metadata: { plan: 'gold' } };
    await runs.send('t', input, { id: 'one', ...sent });
    await signIn(`conversations?ns=${ns}&id=t/runs`);
    await ui.shows('LangGraph2 messages');
    await ui.shows(/^UserRefund\?AssistantLooking.Found it.Running/, chat());
    failure.open();
    await ui.shows(/Found it. FailedError: the bank is closed/, chat());
    await ui.click('link', 'Failed');
    await ui.lists('t');
    await ui.expectAccessible();

    await button(run('one'), 'Send again').dblclick();
    await ui.shows(/Sent again.*Done.*Sent by olga/, chat());
    await ui.shows('No conversation matches');
    expect(await runs.list()).toMatchObject([sent, sent]);
  });

  it('lists a conversation as waiting while one of its nodes waits in ask', async () => {
    const objects = as('web').namespace(ns);
    serve(async ({ ask }) => {
      await objects.batch(threadPuts('t', [user('Refund?')], { status: 'unfinished' }));
      return ask('approval', 'Pay?');
    });
    await objects.batch(threadPuts('other', [user('Hello')]));
    const { id } = await runs.send('t', null);
    await signIn(`conversations?ns=${ns}&status=waiting`);
    await ui.lists('t');
    await runs.answer(id, 'approval', true);
    await ui.shows('No conversation matches');
  });

  it('erases a conversation together with its runs, which it ends first', async () => {
    const objects = as('web').namespace(ns);
    await objects.batch(threadPuts('t', [user('Refund?')]));
    await Promise.all([runs.send('t', 'Refund?', { id: 'one' }), runs.send('other', 'Hi', { id: 'kept' })]);
    await signIn(`conversations?ns=${ns}&id=t/runs`);
    await ui.click('button', 'Delete or erase');
    await ui.page.getByRole('checkbox').check();
    await ui.click('button', 'Erase');
    await ui.shows('Erased from the files of every node');
    expect((await objects.list().all()).map(({ id }) => id)).toEqual(['runs/queue/other', 'runs/run/kept']);
    expect(
      await objects
        .history('runs/run/one')
        .all()
        .catch(() => []),
    ).toEqual([]);
  });

  it('reports a run whose worker is gone', async () => {
    await runs.send('t', 'Hi', { id: 'one' });
    const running = { body: { status: 'running', attempts: 1 }, tags: { status: 'running' } };
    await as('worker')
      .namespace(ns)
      .batch([{ op: 'patch', id: 'runs/run/one', patch: running }]);
    await ui.page.clock.setFixedTime(Date.now() + 60_000);
    await signIn(`conversations?ns=${ns}&id=t/runs`);
    await ui.shows(/Running.*The worker has lost its lease/, run('one'));
  });

  it('lists each thread once across pages', async () => {
    const names = Array.from({ length: 60 }, (_, n) => `t${n + 100}`);
    const objects = as('worker').namespace(ns);
    const body = { format: 1, generation: 'g', length: 0, name: '"t159"' };
    await objects.put({ id: 'chat/t159/head', type: 'session.head', tags: { framework: 'a2a' }, body });
    await objects.batch(names.slice(0, 30).flatMap((name) => threadPuts(name, [user('Hi')])));
    for (const name of names) await runs.send(name, 'Hi');
    await runs.send('t100', 'Hello?');
    await signIn(`conversations?ns=${ns}`);
    await ui.lists('t100', ...names.slice(11).reverse());
    await ui.click('button', 'Next page');
    await ui.lists(...names.slice(1, 11).reverse());
    await ui.enter('Filter', 't157');
    await ui.lists('t157');
    await ui.go(`conversations?ns=${ns}&id=t159/runs`);
    await ui.shows('QueuedA2A', ui.named('Details'));
  });

  it('lists the approvals of all namespaces, and records one answer for each', async () => {
    const handler: RunHandler = ({ ask, input }) => ask('approve', input);
    const billing = as('web').runs(`${ns}-billing`);
    for (const name of [ns, `${ns}-billing`]) serve(handler, {}, name);
    await as('web').put(ns, { type: 'runs.run', tags: { status: 'waiting' }, body: 'not a run' });
    await signIn('approvals');
    await ui.shows('No approval is waiting');
    await billing.send('a', { question: 'Refund <b>40</b>?', amount: 40 }, { id: 'a' });
    await ui.shows('1 waiting');
    for (const id of ['b', 'c', 'd']) await runs.send(id, `Question ${id}`, { id });
    await ui.shows('4 waiting');
    await ui.expectAccessible();

    await button(question('Refund <b>40</b>?'), 'Approve').dblclick();
    await ui.shows(/Approved by olga$/, question('Refund'));
    expect((await billing.get('a')).answers).toMatchObject([{ value: true, by: 'olga' }]);

    await button(question('Question b'), 'Answer…').click();
    await ui.named('Answer').fill('{"amount": 30}');
    await ui.named('Send as JSON').check();
    await ui.click('button', 'Send');
    await ui.shows('Answered {amount: 30} by olga', question('Question b'));

    await ui.page.route(
      '**/answers',
      async (route) => {
        await as('bob').runs(ns).answer('c', 'approve', 'later');
        await route.continue();
      },
      { times: 1 },
    );
    await button(question('Question c'), 'Deny').click();
    await ui.shows(/Answered "later" by bobAlready answered by bob/, question('Question c'));
    await ui.expectAccessible();

    await ui.click('button', 'Clear answered');
    await ui.shows(/^1 waiting$/, ui.page.locator('.approvals > .row'));
    await ui.click('link', 'd');
    await button(run('d'), 'Deny').click();
    await ui.shows(/Question dDenied by olgaDone/, run('d'));
    expect((await runs.get('d')).output).toBe(false);
  });

  it('shows the children, the waits and the effects of a run', async () => {
    serve(async ({ once, call }) => {
      await once('reserve', () => ({ seat: '<b>4A</b>' }));
      return call('trip', null, { agent: 'planner' });
    });
    const plan: RunHandler = ({ call }) =>
      Promise.all([call('hotel', 'Book?', { agent: 'asker' }), call('car', null, { agent: 'absent' })]);
    serve(plan, { agent: 'planner' });
    await runs.send('t', 'Later', { id: 'later', delaySeconds: 7_200 });
    await runs.send('t', 'Plan my trip', { id: 'one' });
    await signIn(`conversations?ns=${ns}&id=t/runs`);
    await ui.shows(/^Delayed.*Delayed until \w+ \d/, run('later'));
    await ui.shows(/^tripWaiting for childrenplannerWaits for 2 child runs/, ui.named('Children of t'));
    await ui.shows('carQueuedWaits for a worker of agent absent', ui.named('Children of trip'));
    await ui.lists('t');
    await run('one').getByText('1 stored effect').click();
    await ui.shows(/reserve.*seat: "<b>4A<\/b>"/, run('one'));
    await ui.expectAccessible();

    const book: RunHandler = async ({ ask, sleep, call, input }) => {
      await ask('late', 'Hurry?', { timeoutSeconds: 0.01 }).catch((error: unknown) => {
        if (!(error instanceof QuestionTimeoutError)) throw error;
      });
      const price = call('price', null, { agent: 'pricer' });
      return Promise.all([price, ask('book', input, { timeoutSeconds: 7_200 }), sleep('nap', 7_200)]);
    };
    serve(book, { agent: 'asker' });
    await ui.shows(/hotelWaiting for input.*Sleeps.*priceQueued/, run('one'));
    // The end of its child wakes the run, which then stays queued with an open question.
    workers.at(-1)!.stop.abort();
    await workers.at(-1)!.ended;
    await runs.stop((await runs.list({ agent: 'pricer' }))[0]!.id);
    await ui.click('link', 'hotel');
    await ui.shows(/timed out.*Queued.*Called by t › trip.*Sleeps \(nap\) until \w+ \d/, chat());
    await ui.go('approvals');
    await ui.shows(/^hotelCalled by t › trip.*Open until \w+ \d/, question('Book?'));

    await runs.stop('one');
    await ui.click('link', 't');
    await ui.shows(/carStoppedabsent/, ui.named('Children of trip'));
    await run('one').getByText('1 stored effect').click();
    await ui.shows(/Stopped.*reserve.*seat: "<b>4A<\/b>"/, run('one'));
  });

  it('disables the controls for a token that can only read', async () => {
    serve(({ ask }) => ask('approve', 'Refund?'));
    await runs.send('t', 'Hi', { id: 'one' });
    await signIn('approvals', ['GET']);
    await ui.shows('Answering needs a token with ANSWER or PUT');
    await ui.click('link', 't');
    await ui.shows('Waiting for input', run('one'));
    expect(await run('one').locator('button:disabled').allTextContents()).toEqual([
      'Approve',
      'Deny',
      'Answer…',
      ' Stop',
    ]);
  });
}
