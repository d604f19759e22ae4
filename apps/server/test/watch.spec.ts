import { once } from 'node:events';
import { type IncomingMessage, request as send } from 'node:http';
import { connect, type Socket } from 'node:net';
import type { Readable } from 'node:stream';
import type { Engine } from '#replication';
import { until } from '../../../tools/launcher/until';
import { KEY, type TestServer, claims, mint, startTestServer } from './test-server';

const WATCH = '/v1/agent%3A%2F%2Fdemo/watch';

let test: TestServer;
const streams: Readable[] = [];
let opened: jest.SpiedFunction<Engine['watch']>;

/** The first position whose history is not compacted. */
let firstSeq: number;
beforeAll(async () => {
  test = await startTestServer();
  await put('demo', 'forgotten');
  await test.forgetHistory();
  firstSeq = await put('demo', 'first');
  opened = jest.spyOn(test.engine, 'watch');
});
afterEach(async () => {
  for (const stream of streams.splice(0)) stream.destroy();
  opened.mockClear();
  await allClosed();
});

const put = async (ns: string, id: string, json = {}): Promise<number> =>
  (await test.send('PUT', `/v1/agent%3A%2F%2F${ns}/objects/${id}`, { json })).json<{ commit_seq: number }>()
    .commit_seq;
const allClosed = () => until('the end of all watches', () => test.watchers() === 0);
/** The requests and sinks that the engine has received since the last call. */
const received = () => opened.mock.calls.splice(0).map(([request, sink]) => ({ request, sink }));

function open(path: string, headers: Record<string, string> = {}, body?: object): Promise<IncomingMessage> {
  const method = body === undefined ? 'GET' : 'POST';
  const type = body === undefined ? {} : { 'content-type': 'application/json' };
  const options = { host: '127.0.0.1', port: test.server.httpPort, path, method, agent: false };
  return new Promise((resolve, reject) => {
    send({ ...options, headers: { ...type, ...headers } }, (incoming) => {
      incoming.on('error', () => undefined);
      streams.push(incoming);
      resolve(incoming);
    })
      .on('error', reject)
      .end(body === undefined ? undefined : JSON.stringify(body));
  });
}

function reading(stream: Readable): () => string {
  let text = '';
  stream.on('data', (chunk: Buffer) => (text += chunk.toString()));
  return () => text;
}

/** Opens a watch whose client doesn't read. */
async function openPaused(): Promise<Socket> {
  const socket = connect({ host: '127.0.0.1', port: test.server.httpPort }).pause();
  streams.push(socket);
  socket.write(`GET ${WATCH} HTTP/1.1\r\nhost: localhost\r\n\r\n`);
  await until('the watch', () => test.watchers() === 1);
  return socket;
}

describe('watch', () => {
  it("streams the engine's output with headers that prevent proxy buffering", async () => {
    const stream = await open(`${WATCH}?prefix=a&type=t&tag.__proto__=x&from_commit=${firstSeq}`);
    expect(stream.statusCode).toBe(200);
    expect(stream.headers).toMatchObject({
      'content-type': 'text/event-stream; charset=utf-8',
      'cache-control': 'no-cache, no-transform',
      'x-accel-buffering': 'no',
      'x-agentstate-node': 'node-1',
    });
    const { request } = received()[0]!;
    expect(request).toMatchObject({ ns: 'agent://demo', from: firstSeq, initial: false });
    expect(request.filter).toMatchObject({ prefix: 'a', type: 't' });
    expect(Object.entries(request.filter.tags ?? {})).toEqual([['__proto__', 'x']]);
    const text = reading(stream);
    const seq = await put('demo', 'a1', { type: 't', tags: { ['__proto__']: 'x' } });
    await until('the event', () => text().includes(`id: ${seq}\ndata: {"type":"PUT"`));
  });

  it('resumes after Last-Event-ID, which takes precedence over URL parameters', async () => {
    await open(`${WATCH}?initial=true`, { 'last-event-id': `${firstSeq}` });
    expect(received()[0]?.request).toMatchObject({ from: firstSeq + 1, initial: false });
  });

  it.each(['from_commit=1&initial=true', 'from_commit=x', 'initial=yes', 'tags.a=b'])(
    'rejects invalid parameters: %s',
    async (query) => {
      const response = await test.send('GET', `${WATCH}?${query}`);
      expect([response.status, response.json().code]).toEqual([400, 'invalid_request']);
    },
  );

  it('returns errors before the stream as problem responses', async () => {
    const response = await test.send('GET', `${WATCH}?from_commit=1`);
    expect([response.status, response.json().first_available]).toEqual([410, expect.any(Number)]);
  });

  it('applies backpressure for a watcher that never reads, and keeps serving others', async () => {
    const socket = await openPaused();
    const write = jest.spyOn(received()[0]!.sink, 'write');
    for (let count = 0; count < 8; count++) await put('demo', 'large', { body: 'x'.repeat(1_000_000) });
    await put('demo', 'behind');
    expect(write).toHaveReturnedWith(false);
    expect((await test.send('GET', '/health')).text).toBe('ok');
    const text = reading(socket.resume());
    await until('the last event', () => text().includes('"id":"behind"'));
  });

  it('closes the connection of a client that does not read the end of its stream', async () => {
    await openPaused();
    const { sink } = received()[0]!;
    while (sink.write(Buffer.alloc(65_536, 'x'))) await new Promise((resolve) => setImmediate(resolve));
    expect(test.watchers()).toBe(1);
    sink.end('stalled');
    await allClosed();
  });

  it('responds to HEAD without opening a stream', async () => {
    expect((await test.send('HEAD', WATCH)).status).toBe(200);
    expect(received()).toEqual([]);
  });
});

describe('a live query', () => {
  it('has the filter of a query and the start of a watch', async () => {
    const where = { '$.status': 'open', '$.tries': { lt: 3 } };
    await open(WATCH, {}, { type: 'task', tags: { a: 'b' }, where, initial: true });
    const { filter, initial } = received()[0]!.request;
    expect(filter).toMatchObject({ type: 'task', tags: { a: 'b' } });
    expect(filter.where?.map(({ text, operator, value }) => [text, operator, value])).toEqual([
      ['$.status', 'eq', 'open'],
      ['$.tries', 'lt', 3],
    ]);
    expect(initial).toBe(true);
    await open(`${WATCH}?from_commit=${firstSeq}`, {}, {});
    expect(received()[0]!.request).toMatchObject({ from: firstSeq, initial: false });
  });

  it.each([
    ['an unknown field', { fields: ['a'] }],
    ['a malformed path', { where: { status: 1 } }],
    ['two starts', { initial: true, from_commit: 1 }],
    ['a very large filter', { where: { '$.a': 'x'.repeat(40_000) } }],
  ])('is rejected with %s', async (_, json) => {
    const response = await test.send('POST', WATCH, { json });
    expect([response.status, response.json().code]).toEqual([400, 'invalid_request']);
  });
});

describe('many watches over one connection', () => {
  const watches = [
    { name: 'tasks', ns: 'agent://demo', filter: { type: 'task' } },
    { name: 'notes ä', ns: 'agent://other', initial: true },
  ];
  const frames = (text: string): string[][] =>
    text.split('\n\n').flatMap((frame) => (frame === '' ? [] : [frame.split('\n')]));

  it('name their events, and share an id that resumes all of them', async () => {
    const stream = await open('/v1/watch', {}, { watches: [{ ...watches[0], after: firstSeq }, watches[1]] });
    expect(stream.headers['content-type']).toBe('text/event-stream; charset=utf-8');
    const [tasks, notes] = received();
    expect(tasks!.request).toMatchObject({
      ns: 'agent://demo',
      filter: { type: 'task' },
      from: firstSeq + 1,
    });
    expect(notes!.request).toMatchObject({ ns: 'agent://other', from: undefined, initial: true });
    const text = reading(stream);
    const frameOf = (part: string) =>
      until(part, () => frames(text()).find((lines) => lines.join().includes(part)));
    const ops = ['n1', 'n2'].map((id) => ({ op: 'put', id }));
    await frameOf('event: notes ä');
    const batch = await test.send('POST', '/v1/agent%3A%2F%2Fother/batch', { json: { ops } });
    // Only the last event of a commit has an id.
    const [idLine, dataLine] = [/^id: /, /^data: /].map((line) => expect.stringMatching(line) as string);
    expect(await frameOf('"n1"')).toEqual(['event: notes ä', dataLine]);
    expect(await frameOf('"n2"')).toEqual(['event: notes ä', idLine, dataLine]);
    notes!.sink.write(Buffer.from(': keep-alive\n\n'));
    expect(await frameOf('keep-alive')).toEqual([': keep-alive']);
    const taskSeq = await put('demo', 't1', { type: 'task' });
    const last = await frameOf('"t1"');
    expect(last).toEqual(['event: tasks', idLine, dataLine]);

    const id = last[1]!.slice('id: '.length);
    await open('/v1/watch', { 'last-event-id': id }, { watches });
    expect(received().map(({ request }) => [request.from, request.initial])).toEqual([
      [taskSeq + 1, false],
      [batch.json<{ commit_seq: number }>().commit_seq + 1, false],
    ]);
    const resumed = async (json: object, lastId: string): Promise<string> => {
      const response = await test.send('POST', '/v1/watch', { json, headers: { 'last-event-id': lastId } });
      return response.json<{ code: string }>().code;
    };
    expect(await resumed({ watches: [watches[1], watches[0]] }, id)).toBe('invalid_request');
    const [digest] = id.split('.');
    for (const forged of [`${digest}.1`, `${digest}.1.1.1`, `${digest}.-1.1`, `${digest}.zzzzzzzzzzz.1`, '1'])
      expect([forged, await resumed({ watches }, forged)]).toEqual([forged, 'invalid_request']);
    expect(received()).toEqual([]);
  });

  it('end together, with the reason of the one that ended', async () => {
    const stream = await open('/v1/watch', {}, { watches });
    const text = reading(stream);
    const handle = await (opened.mock.results[1]!.value as ReturnType<Engine['watch']>);
    handle.finish('region_changed');
    await once(stream, 'end');
    const ends = frames(text()).filter((lines) => lines.join().includes('"type":"END"'));
    expect(ends.map((lines) => [lines[0], lines.at(-1)])).toEqual([
      ['event: notes ä', expect.stringContaining('"reason":"region_changed"')],
    ]);
  });

  it('are rejected together, and the error names the watch', async () => {
    const json = { watches: [{ ...watches[0], after: 0 }, watches[1]] };
    const response = await test.send('POST', '/v1/watch', { json });
    expect([response.status, response.json().first_available]).toEqual([410, expect.any(Number)]);
    expect(response.json().errors).toEqual([{ field: 'watches[0]', reason: expect.any(String) as string }]);
  });

  it.each([
    ['no watches', []],
    ['a duplicate name', [watches[0], watches[0]]],
    ['a line break in a name', [{ ...watches[0], name: 'a\nid: 5' }]],
    ['a reserved namespace', [{ ...watches[0], ns: 'admin://global' }]],
    ['a malformed filter', [{ ...watches[0], filter: { where: { status: 1 } } }]],
    ['two starts', [{ ...watches[0], after: 3, initial: true }]],
    ['a watch that is not an object', [1]],
  ])('are rejected with %s', async (_, invalid) => {
    const response = await test.send('POST', '/v1/watch', { json: { watches: invalid } });
    expect([response.status, response.json().code]).toEqual([400, 'invalid_request']);
    expect(received()).toEqual([]);
  });

  it('need a token for each namespace, and count once for its rate limit', async () => {
    const guarded = await startTestServer({ CAP_KEY_ACTIVE: KEY, CAP_KEY_ACTIVE_ID: 'active' });
    const watch = jest.spyOn(guarded.engine, 'watch');
    const token = mint(claims({ max_qps: 1 }));
    const denied = await guarded.send('POST', '/v1/watch', { json: { watches }, token });
    expect([denied.status, denied.json().code]).toEqual([403, 'namespace_denied']);
    expect(denied.json().errors).toMatchObject([{ field: 'watches[1]' }]);
    const read = mint(claims({ ops: ['GET'] }));
    expect((await guarded.send('POST', '/v1/watch', { json: { watches }, token: read })).status).toBe(403);
    expect((await guarded.send('POST', '/v1/watch', { json: { watches } })).status).toBe(401);
    const many = Array.from({ length: 20 }, (_, at) => ({ name: `w${at}`, ns: 'agent://demo' }));
    const all = guarded.send('POST', '/v1/watch', {
      json: { watches: many },
      token: mint(claims({ max_qps: 1, jti: 'tab' })),
    });
    await until('the watches', () => guarded.watchers() === 20);
    expect(new Set(watch.mock.calls.map(([{ owner }]) => owner)).size).toBe(1);
    await guarded.server.stop();
    expect((await all).status).toBe(200);
  });
});

it('ends a watch with the last event of the engine when the server stops', async () => {
  const stopping = await startTestServer();
  const stream = stopping.send('GET', WATCH);
  await until('the watch', () => stopping.watchers() === 1);
  await stopping.server.stop();
  expect((await stream).text).toContain('"type":"END","reason":"draining"');
});
