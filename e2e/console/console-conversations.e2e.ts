import { readFileSync } from 'node:fs';
import { text as readText } from 'node:stream/consumers';
import { deflateSync } from 'node:zlib';
import type { Browser } from 'playwright-core';
import { type BatchOperation, Client, type Namespace, NotFoundError, type PutObject } from '#client';
import { installedChromium, launchChromium } from '../../tools/browser/chromium';
import { ConsolePage } from '../../tools/browser/console-page';
import { longChat, threadPuts } from '../../tools/browser/threads';
import { Scratch } from '../../tools/launcher/scratch';

const golden = <Content>(file: string): Content =>
  JSON.parse(readFileSync(require.resolve(`../../sdks/${file}`), 'utf8')) as Content;
const THREADS = golden<Record<string, PutObject[]>>('typescript/langgraph/test/golden-threads.json');
const puts = (objects: readonly PutObject[]) => objects.map((object) => ({ op: 'put', ...object }) as const);
const user = (content: string) => ({ role: 'user', content });
const assistant = (content: string) => ({ role: 'assistant', content });

if (installedChromium() === undefined)
  test.skip('left out: the console, because Chromium is not installed', () => undefined);
else describe('conversations in the console', conversationTests);

/**
 * Goal: the view lists, follows and removes conversations of every stored version, and survives any content. Method:
 * Chromium and one node with prepared objects. tools/adapters/conversation.ts covers runs of the real frameworks.
 */
function conversationTests(): void {
  const scratch = new Scratch();
  let browser: Browser;
  let url: string;
  let ui: ConsolePage;
  let objects: Namespace;
  let tests = 0;
  const open = (id = '') => ui.go(`conversations?ns=${objects.name}&id=${id}`);
  const chat = () => ui.named('Messages');
  const ids = async () => (await objects.list().all()).map(({ id }) => id);

  async function downloaded(button: string): Promise<unknown> {
    const [file] = await Promise.all([ui.page.waitForEvent('download'), ui.click('button', button)]);
    return JSON.parse(await readText(await file.createReadStream()));
  }

  /** Writes a session as the adapters without summaries do. */
  async function putSession(id: string, ...chunks: string[]): Promise<void> {
    const head = { id: `${id}/head`, body: { format: 1, generation: 'g', length: chunks.length } };
    const last = { id: `${id}/log/g/chunk/${chunks.length - 1}`, body: { text: chunks.at(-1) } };
    await objects.batch(puts([head, last]));
  }

  beforeAll(async () => {
    browser = await launchChromium();
    ({ url } = await scratch.start({ dataDir: await scratch.folder() }));
  });
  beforeEach(async () => {
    objects = new Client(url).namespace(`chats-${++tests}`);
    ui = await ConsolePage.open(browser, url);
    await ui.page.setViewportSize({ width: 1_400, height: 800 });
  });
  afterEach(async () => {
    await ui.page.close();
    expect(ui.errors).toEqual([]);
  });
  afterAll(() => Promise.all([browser.close(), scratch.clear()]));

  it('lists threads of both versions by their last activity, and filters and searches them', async () => {
    const names = Array.from({ length: 81 }, (_, n) => `t${n + 100}`);
    for (const [n, name] of names.entries())
      await objects.batch(threadPuts(name, [user(`Hello ${name}`)], { format: n % 3 === 0 ? 1 : 2 }));
    await ui.click('link', objects.name);
    const listed: string[] = [];
    for (const last of ['t120', 't100']) {
      await ui.shows(last, ui.named('Conversations'));
      listed.push(...(await ui.page.locator('td a').allTextContents()));
      if (last !== 't100') await ui.click('button', 'Next page');
    }
    expect(listed).toEqual(names.toReversed());

    await ui.click('link', 'Waiting for input');
    await ui.shows('No conversation matches');
    await objects.batch(threadPuts('t101', [user('My <parcel> is late')], { step: 1, status: 'waiting' }));
    await ui.lists('t101');
    await ui.expectAccessible();
    await ui.click('link', 'All');
    await ui.enter('Filter', 't16');
    await ui.lists(...[1, 2, 4, 5, 7, 8, 0, 3, 6, 9].map((n) => `t16${n}`));
    await ui.enter('Filter', 'parcels');
    await ui.lists('t101');
    await ui.shows('My <parcel> is late');
  });

  it.each(Object.keys(THREADS))(
    'reads, downloads and erases the golden thread of version %s',
    async (version) => {
      await objects.stream('s').create();
      await objects.batch([
        ...puts([...THREADS[version]!, { id: 'thread/t/x/s', type: 'langgraph.stream' }]),
        ...threadPuts('t2', []),
      ]);
      await ui.click('link', objects.name);
      await ui.click('link', 'Waiting for input');
      await ui.lists('t');
      await ui.shows('User: turn 2');
      await ui.click('link', 't');
      await ui.shows(/turn 0.*turn 1.*turn 2.*approve\?/, chat());
      const values = { messages: [0, 1, 2].map((n) => user(`turn ${n}`)), notes: 'ab'.repeat(4_500) };
      expect(await downloaded('Download as JSON')).toMatchObject({ id: 't', content: { values } });

      await ui.click('button', 'Delete or erase');
      await ui.page.getByRole('checkbox').check();
      await ui.click('button', 'Erase');
      expect(await downloaded('Download the receipt')).toMatchObject({
        state: 'done',
        receipt: { nodes: [{}] },
      });
      expect(await ids()).toEqual(['thread/t2/c//000000!', 'thread/t2/c//~']);
      expect(
        await objects
          .history(THREADS[version]![0]!.id!)
          .all()
          .catch((error: unknown) => (error instanceof NotFoundError ? [] : error)),
      ).toEqual([]);
      expect(await (await fetch(`${url}/v1/${objects.name}/streams`)).json()).toEqual([]);
    },
  );

  it('reads and deletes the golden session with its subagent', async () => {
    await objects.batch(puts(golden('typescript/claude-agent-sdk/test/golden.json')));
    await ui.click('link', objects.name);
    await ui.click('link', 's');
    expect(await downloaded('Download as JSON')).toMatchObject({ content: [{ uuid: 'a' }, { uuid: 'b' }] });
    await ui.click('link', 'subagents/ü');
    await ui.shows('1 message');
    await ui.click('button', 'Delete or erase');
    await ui.click('button', 'Delete');
    await ui.shows('No conversations');
    expect(await ids()).toEqual([]);
  });

  it('follows appended and replaced items of a session, and never erases objects of others', async () => {
    const [first, call] = [
      '[{"role":"user","content":"One","loss":NaN}]',
      '[{"type":"function_call","call_id":"c","name":"pay"}]',
    ];
    await putSession('s', first);
    await open('s/head');
    await ui.shows('One', chat());
    await putSession('s', first, call);
    await ui.shows(/One.*pay.*Needs approval/, chat());
    await ui.shows('Waiting for input', ui.named('Conversations'));
    await putSession('s', first, JSON.stringify([user('Two')]));
    await ui.shows(/^UserOneTwo$/, chat());

    await objects.put({ id: 's/notes' });
    await ui.click('button', 'Delete or erase');
    await ui.page.getByRole('checkbox').check();
    await ui.click('button', 'Erase');
    await ui.shows('that would also erase s/notes');
    expect(await ids()).toEqual(['s/notes']);
  });

  it('draws only the visible part of 5,000 messages, and follows new ones unless the user has scrolled up', async () => {
    const grow = (step: number) => objects.batch(threadPuts('long', longChat(5_000 + step), { step }));
    await grow(0);
    await open('thread/long/');
    await ui.shows('Reply 4999', chat());
    await grow(40);
    await ui.shows('Reply 5039', chat());
    expect(await chat().getByRole('article').count()).toBeLessThan(60);
    await chat().press('Home');
    await ui.shows('Question 0', chat());
    await grow(41);
    await ui.shows('5,041 messages');
    await ui.shows('Question 0', chat());
    await ui.click('button', 'Latest');
    await ui.shows('Question 5040', chat());
  });

  it('shows messages as text, without HTML, scripts or images', async () => {
    const markup = [
      '<script>window.ran = 1</script> <img src="/html.png" onerror="window.ran = 1"> <b>raw</b>',
      `![logo](${url}/markdown.png) [one](javascript:window.ran=1) [two](JaVa&#115;cript:1) <javascript:1>`,
      `[three](data:image/png;base64,AA==) [four](/v1/token) [five](vbscript:1) [safe](${url}/docs)`,
      `${'*a '.repeat(800)}deep${' a*'.repeat(800)}`,
    ];
    const requests: string[] = [];
    ui.page.on('request', (request) => requests.push(request.url()));
    await objects.batch(threadPuts('<i>id</i>', [assistant(markup.join('\n\n'))]));
    await open();
    await ui.click('link', '<i>id</i>');
    await ui.shows(/<script>window.ran = 1<\/script>.*<b>raw<\/b>.*Image: logo.*deep/, chat());
    expect(await chat().locator('script, img, b, iframe').count()).toBe(0);
    expect(await chat().locator('a').allTextContents()).toEqual(['safe']);
    expect(await ui.page.evaluate('window.ran')).toBeUndefined();
    expect(requests.filter((one) => one.endsWith('.png'))).toEqual([]);
  });

  it('shows what the user typed and the sources of a reply, and copies a shortened block whole', async () => {
    const typed = '2*3*4 in __init__.py\n\n    C:\\Users\\.ssh &amp; `a`\n# [1]: https://example.com';
    const code = 'DELETE FROM parts WHERE id = 1234;\n'.repeat(300);
    const reply = `[1]: https://example.com/source\n\n\`\`\`\nfirst\n\`\`\`\n\`\`\`sql\n${code}\`\`\``;
    await objects.batch(threadPuts('t', [user(typed), assistant(reply)]));
    await ui.page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
    await open('thread/t/');
    await ui.shows('[1]: https://example.com/source', chat());
    await chat().getByLabel('Copy the code').last().click();
    expect(await ui.page.evaluate('navigator.clipboard.readText()')).toBe(code);
    expect(await chat().locator('.user .markdown').innerText()).toBe(typed);
  });

  it('shows a thread whose task, question and earlier step are unreadable', async () => {
    const checkpoint = (step: number, change: (body: { values: object[] }) => object) => {
      const [put] = threadPuts('t', [user('Still here')], { step }) as [{ body: { values: object[] } }];
      return { ...put, body: { ...put.body, ...change(put.body) } } as BatchOperation;
    };
    const tasks = { channel: '__pregel_tasks', type: 'pickle' };
    const writes = { task_id: 'a', writes: [['__interrupt__', -3, 'json', 1]], data: 'AAAA' };
    await objects.batch([
      checkpoint(0, () => ({ data: '?' })),
      checkpoint(1, ({ values }) => ({ values: [...values, tasks] })),
      { op: 'put', id: 'thread/t/c//000001!a', type: 'langgraph.writes', body: writes },
      threadPuts('t', [], { step: 1, status: 'waiting' })[1]!,
    ]);
    await open('thread/t/');
    await ui.shows(/Still here.*Waiting for input<Unreadable: /, chat());
    await ui.shows(/^Continue from hereTypeScriptimport/, ui.named('Continue from here'));
  });

  it('reads content from a renewed stream, and refuses content that expands beyond the limit', async () => {
    const [checkpoint, head] = threadPuts('t', [user('From a stream')]) as [
      { body: { data: string } },
      BatchOperation,
    ];
    const { data, ...body } = checkpoint.body;
    const store = async (stream: string, ...pieces: Uint8Array[]) => {
      await (
        await objects.stream(stream).create({ contentType: 'application/octet-stream' })
      ).appendAll(pieces);
      await objects.batch([{ ...checkpoint, body: { ...body, stream } } as BatchOperation, head]);
    };
    await store('renewed', Buffer.from(data, 'base64'), Uint8Array.of(0, 0, 0, 0, 0));
    await open('thread/t/');
    await ui.shows('From a stream', chat());
    await store('bomb', deflateSync(Buffer.alloc(130_000_000), { level: 1 }));
    await ui.shows('The content exceeds 128 MB');
  });
}
