// Goal: a file is stored once, reaches the model and the page unchanged, and lives as long as its chat. Method: upload and
// generate files, and read the provider's requests and the stored objects.
import { createCipheriv } from 'node:crypto';
import { eraseChat } from '@agentstate/ai-sdk';
import { Namespace } from '@agentstate/client';
import { type FileUIPart, isFileUIPart, isToolUIPart, simulateReadableStream, tool } from 'ai';
import { MockLanguageModelV4 } from 'ai/test';
import { z } from 'zod';
import { API, type Application, applications, client, linesOf, until } from './application.js';
import { type Body, item, OPENAI, Provider, response } from './providers.js';

const start = applications();

const base64Of = (bytes: number, seed = 0): string =>
  createCipheriv('aes-128-ctr', Buffer.alloc(16, seed), Buffer.alloc(16))
    .update(Buffer.alloc(bytes))
    .toString('base64');
const fileOf = (base64: string, mediaType = 'image/png'): FileUIPart => ({
  type: 'file',
  mediaType,
  filename: 'kettle',
  url: `data:${mediaType};base64,${base64}`,
});
const has = (body: Body | undefined, base64: string): boolean => JSON.stringify(body).includes(base64);

async function storedFile(app: Application, at: number): Promise<Response> {
  return app.fetch((await app.read()).messages[at]?.parts.find(isFileUIPart)?.url as string);
}

/** Counts the copies of a file in the namespace and in the events of its runs. */
async function copiesOf(app: Application, base64: string): Promise<number> {
  const stored: unknown[] = await client.list(app.namespace).all();
  for (const { id } of await app.runs.list())
    for await (const event of app.runs.events(id)) stored.push(event);
  return JSON.stringify(stored).split(base64.slice(0, 100)).length - 1;
}

const PHOTO_MB = process.env['FULL_SET'] ? 10 : 1;

it(`a photo of ${PHOTO_MB} MB is stored once, and is erased with its chat`, async () => {
  const app = start();
  const provider = new Provider(OPENAI, (_, number) => response(`${number}`));
  app.worker(await provider.connect());
  const [page, photo] = [app.followingPage(), base64Of(PHOTO_MB * 2 ** 20)];
  await page.sendMessage({ text: 'Look', files: [fileOf(photo)] });
  await until(() => expect(JSON.stringify(page.messages).length).toBeLessThan(2_000));
  await page.sendMessage({
    text: 'Edited',
    files: page.messages[0]?.parts.filter(isFileUIPart),
    messageId: page.messages[0]?.id,
  });
  await page.sendMessage({ text: 'Next' });
  expect(provider.requests.map((body) => has(body, photo))).toEqual([true, true, true]);
  const served = await storedFile(app, 0);
  expect(Buffer.from(await served.arrayBuffer()).toString('base64') === photo).toBe(true);
  expect([served.headers.get('content-type'), await copiesOf(app, photo)]).toEqual(['image/png', 1]);
  const url = page.messages[0]?.parts.find(isFileUIPart)?.url as string;
  expect((await app.fetch(url.replace('/chat/files', '/other/files'))).status).toBe(404);
  await eraseChat(client, app.namespace, 'chat');
  expect([(await app.fetch(url)).status, await client.list(app.namespace).all()]).toEqual([404, []]);
});

it('a file that is sent twice at once is stored once', async () => {
  const [app, photo] = [start(), base64Of(500_000)];
  app.worker();
  await app.page().sendMessage({ text: 'One' });
  await Promise.all([1, 2].map(() => app.page().sendMessage({ text: 'Two', files: [fileOf(photo)] })));
  expect(await copiesOf(app, photo)).toBe(1);
});

it('a file that exceeds the quota is refused, and leaves the space to others', async () => {
  const app = start();
  await fetch(`${process.env['AGENTSTATE_ENDPOINT']}/admin/namespaces/${app.namespace}`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ quota: { bytes: 1_000_000 } }),
  });
  const send = async (id: string, bytes: number): Promise<number> => {
    const response = await app.post({
      id,
      messages: [{ id, role: 'user', parts: [fileOf(base64Of(bytes))] }],
    });
    await response.body?.cancel();
    return response.status;
  };
  expect([await send('large', 2_000_000), await send('small', 300_000)]).toEqual([507, 200]);
});

it('a file expires with its chat', async () => {
  const app = start({ ttlMinutes: 1 / 30 });
  app.worker();
  await app.page().sendMessage({ text: 'One', files: [fileOf(base64Of(10_000))] });
  await until(async () => expect(await client.list(app.namespace).all()).toEqual([]));
});

it.each(['text/html', 'image/svg+xml', 'text/javascript'])(
  'a file of the type %s is served as a download',
  async (type) => {
    const app = start();
    await (
      await app.post({ messages: [{ id: 'a', role: 'user', parts: [fileOf(base64Of(10_000), type)] }] })
    ).body?.cancel();
    expect(Object.fromEntries((await storedFile(app, 0)).headers)).toMatchObject({
      'content-type': 'application/octet-stream',
      'content-disposition': 'attachment',
      'content-security-policy': expect.stringContaining('sandbox') as string,
      'x-content-type-options': 'nosniff',
    });
  },
);

it.each([
  ['video/webm;codecs=vp8,opus', 1_000_000],
  ['audio/ogg; codecs=opus', 1_000_000],
  ['audio/webm;codecs=opus', 10_000],
  ['video/mp4; codecs="avc1.42E01E, mp4a.40.2"', 100],
])('a recording of the type %s with %i bytes reaches the model and the page', async (type, bytes) => {
  const [app, recording] = [start(), base64Of(bytes)];
  app.worker();
  await app.page().sendMessage({ text: 'Listen', files: [fileOf(recording, type)] });
  expect(JSON.stringify(app.prompts).includes(`"${recording}"`)).toBe(true);
  const url = (await app.read()).messages[0]?.parts.find(isFileUIPart)?.url as string;
  const served = await (url.startsWith('data:') ? fetch : app.fetch)(url);
  expect(served.headers.get('content-type')).toBe(type.split(';')[0]);
  expect(Buffer.from(await served.arrayBuffer()).toString('base64') === recording).toBe(true);
});

it('a file is served in ranges, without which Safari plays no media', async () => {
  const [app, video] = [start(), Buffer.from(base64Of(10_000), 'base64')];
  const parts = [fileOf(video.toString('base64'), 'video/mp4')];
  app.worker();
  await app.page().sendMessage({ text: 'Look', files: parts });
  const url = (await app.read()).messages[0]?.parts.find(isFileUIPart)?.url as string;
  const cases: [headers: Record<string, string>, status: number, first?: number, last?: number][] = [
    [{ range: 'bytes=0-1' }, 206, 0, 1],
    [{ range: 'bytes=9000-' }, 206, 9_000, 9_999],
    [{ range: 'bytes=9000-20000' }, 206, 9_000, 9_999],
    [{ range: 'bytes=-10' }, 206, 9_990, 9_999],
    [{ range: 'bytes=-20000' }, 206, 0, 9_999],
    [{ range: 'bytes=10000-' }, 416],
    [{ range: 'bytes=-0' }, 416],
    [{ range: 'bytes=5-1' }, 200],
    [{ range: 'bytes=-' }, 200],
    [{ range: 'bytes=0-1,5-6' }, 200],
    [{ range: 'bytes=0-1', 'if-range': '"other"' }, 200],
    [{}, 200],
  ];
  for (const [headers, status, first = 0, last = 9_999] of cases) {
    const served = await app.fetch(url, { headers });
    const range = { 206: `bytes ${first}-${last}/10000`, 416: 'bytes */10000' }[status] ?? null;
    expect([headers, served.status, served.headers.get('content-range')]).toEqual([headers, status, range]);
    if (status === 416) continue;
    expect(Buffer.from(await served.arrayBuffer()).equals(video.subarray(first, last + 1))).toBe(true);
    expect(Object.fromEntries(served.headers)).toMatchObject({
      'accept-ranges': 'bytes',
      'content-length': `${last + 1 - first}`,
      'content-type': 'video/mp4',
    });
  }
});

it.each([3_000_000, 3_000_001, 3_000_002])(
  'a range reads only its part of a file of %i bytes',
  async (size) => {
    const [app, video] = [start(), Buffer.from(base64Of(size), 'base64')];
    app.worker();
    await app.page().sendMessage({ text: 'Look', files: [fileOf(video.toString('base64'), 'video/mp4')] });
    const url = (await app.read()).messages[0]?.parts.find(isFileUIPart)?.url as string;
    const bytesOf = async (range: string): Promise<Buffer> =>
      Buffer.from(await (await app.fetch(url, { headers: { range } })).arrayBuffer());
    expect((await bytesOf('bytes=1-')).equals(video.subarray(1))).toBe(true);

    const reads = vi.spyOn(Namespace.prototype, 'getMany');
    onTestFinished(() => reads.mockRestore());
    // The first part ends after 98,304 bytes.
    expect(await bytesOf('bytes=98303-98305')).toEqual(video.subarray(98_303, 98_306));
    const parts = reads.mock.calls.flatMap(([ids]) => [...ids]).filter((id) => id.includes('/part/'));
    expect(parts.map((id) => id.split('/').at(-1))).toEqual(['30', '0', '1']);

    const head = await app.fetch(url, { method: 'HEAD' });
    expect([head.status, head.headers.get('content-length'), await head.text()]).toEqual([
      200,
      `${size}`,
      '',
    ]);
  },
);

it('too many files are refused', async () => {
  const parts = Array<FileUIPart>(65).fill(fileOf('AAAA'));
  const headers = { 'content-type': 'application/json' };
  const body = JSON.stringify({ id: 'chat', messages: [{ id: 'a', role: 'user', parts }] });
  expect((await start().fetch(API, { method: 'POST', headers, body })).status).toBe(413);
});

describe('a generated file is requested and stored once', () => {
  const image = base64Of(1_500_000);

  it('as a part of the response', async () => {
    const app = start();
    const usage = { inputTokens: {}, outputTokens: {} };
    const chunks = [
      { type: 'file', mediaType: 'image/png', data: { type: 'data', data: Buffer.from(image, 'base64') } },
      { type: 'finish', finishReason: { unified: 'stop' }, usage },
    ] as never[];
    const model = new MockLanguageModelV4({
      doStream: () => Promise.resolve({ stream: simulateReadableStream({ chunks }) }),
    });
    app.worker({ model });
    const page = app.page();
    await page.sendMessage({ text: 'Draw' });
    expect(page.lastMessage?.parts).toEqual((await app.read()).messages[1]?.parts);
    expect((await (await storedFile(app, 1)).arrayBuffer()).byteLength).toBe(1_500_000);
    await page.sendMessage({ text: 'Again' });
    expect(model.doStreamCalls.map(({ prompt }) => JSON.stringify(prompt).includes(image))).toEqual([
      false,
      true,
    ]);
    expect(await copiesOf(app, image)).toBe(1);
  });

  it('as the result of a hosted tool', async () => {
    const app = start();
    const provider = new Provider(OPENAI, () =>
      response('Here', ...item({ type: 'image_generation_call', id: 'ig_1', result: image })),
    );
    app.worker(await provider.connect());
    const page = app.page();
    await page.sendMessage({ text: 'Draw' });
    for (const messages of [page.messages, (await app.read()).messages])
      expect(
        JSON.stringify(messages[1]?.parts.find(isToolUIPart)?.output) === JSON.stringify({ result: image }),
      ).toBe(true);
    expect([provider.requests.length, await copiesOf(app, image)]).toEqual([1, 1]);
  });
});

it.each([
  ['exceeds a request', Array<string>(200_000).fill('a "b"')],
  ['looks like a reference', { text: `agentstate-base64:${'0'.repeat(64)}` }],
])('a result that %s reaches the model and the page unchanged', async (_, output) => {
  const app = start();
  app.worker({ tools: { look: tool({ inputSchema: z.object({}), execute: () => output }) } });
  const page = app.page();
  await page.sendMessage({ text: '@look | Two' });
  await page.sendMessage({ text: 'Three' });
  const copies = [page.messages, await app.read(), app.prompts[1], app.prompts[2]];
  expect(copies.map((one) => JSON.stringify(one).includes(JSON.stringify(output)))).toEqual(
    Array(4).fill(true),
  );
});

it('the error of a tool can exceed a request', async () => {
  const app = start();
  const execute = (): Promise<string> => Promise.reject(new Error('a '.repeat(1_000_000)));
  app.worker({ tools: { look: tool({ inputSchema: z.object({}), execute }) } });
  const page = app.page();
  await page.sendMessage({ text: '@look | Two' });
  expect(linesOf(page.messages)[1]).toBe('assistant: [look output-error] Two');
});

describe('a file that the provider refuses', () => {
  const [good, bad] = [base64Of(10_000, 1), base64Of(10_000, 2)];

  async function chat(statusOf: (body: Body) => number | undefined) {
    const app = start();
    const provider = new Provider(OPENAI, (body) => statusOf(body) ?? response('Yes'));
    app.worker({ ...(await provider.connect()), maxRetries: 0 });
    const sent = (): string[] =>
      provider.requests.map((body) => `${has(body, good) ? 'good' : ''}${has(body, bad) ? 'bad' : ''}`);
    return { page: app.page(), sent };
  }

  it('fails only its own message', async () => {
    const { page, sent } = await chat((body) => (has(body, bad) ? 400 : undefined));
    await page.sendMessage({ text: 'One', files: [fileOf(good)] });
    await page.sendMessage({ text: 'Two', files: [fileOf(bad)] });
    expect(page.status).toBe('error');
    await page.sendMessage({ text: 'Three' });
    expect([linesOf(page.messages).at(-1), sent()]).toEqual([
      'assistant: Yes',
      ['good', 'goodbad', 'bad', 'good'],
    ]);
  });

  it('is omitted if it was accepted before, but not after an outage', async () => {
    const statuses = [503, undefined, 400];
    const { page, sent } = await chat(() => statuses.shift());
    await page.sendMessage({ text: 'One', files: [fileOf(bad)] });
    for (const text of ['Two', 'Three', 'Four']) await page.sendMessage({ text });
    expect([linesOf(page.messages).slice(-4), sent()]).toEqual([
      ['user: Three', 'assistant: Yes', 'user: Four', 'assistant: Yes'],
      ['bad', 'bad', 'bad', '', ''],
    ]);
  });

  it.each([
    ['of a type that its package rejects', 'One', fileOf(bad, 'video/mp4')],
    ['invalid base64', 'One', fileOf('@@@')],
    ['sent with a blank text, which it also refuses', ' ', fileOf(good)],
  ])('can be %s', async (_, text, file) => {
    const { page } = await chat((body) => (has(body, '"text":" "') ? 400 : undefined));
    await page.sendMessage({ text, files: [file] });
    expect(page.status).toBe('error');
    await page.sendMessage({ text: 'Two' });
    expect(linesOf(page.messages).at(-1)).toBe('assistant: Yes');
  });
});
