import { until } from '../../../tools/launcher/until';
import { claims, KEY, mint, startTestServer, type SendOptions, type TestServer } from './test-server';

/**
 * Goal: streams need the right permissions, reject bad input without an effect, and never send content that a browser
 * would run. Method: a real server over HTTP; the protocol's own tests cover the rest.
 */
const TEXT = { 'content-type': 'text/plain' };

let test: TestServer;
/** The path of a namespace. Each test has its own. */
let base: string;
let namespaces = 0;
beforeAll(async () => {
  test = await startTestServer({ CAP_KEY_ACTIVE: KEY, MAX_WATCHERS_PER_TOKEN: '1' });
});
beforeEach(() => {
  base = `/v1/n${++namespaces}`;
  test.commands.length = 0;
});

const token = (...ops: string[]): string => mint(claims({ ns: 'n*', ops, jti: ops.join() }));
const send = (method: string, path: string, options: SendOptions = {}) =>
  test.send(method, `${base}/${path}`, { token: token('PUT', 'GET', 'WATCH', 'DELETE'), ...options });

it('needs the permission of each operation, and WATCH for live reads', async () => {
  const status = async (method: string, path: string, ...ops: string[]): Promise<number> =>
    (await send(method, path, { token: token(...ops), headers: TEXT, body: 'x' })).status;
  expect(await status('PUT', 'streams/s', 'GET', 'WATCH', 'DELETE')).toBe(403);
  expect(await status('PUT', 'streams/s', 'PUT')).toBe(201);
  expect(await status('POST', 'streams/s', 'PUT')).toBe(204);
  expect(await status('POST', 'streams/s', 'GET')).toBe(403);
  expect(await status('GET', 'streams/s', 'WATCH')).toBe(403);
  for (const live of ['live=long-poll', 'l%69ve=long-poll'])
    expect(await status('GET', `streams/s?offset=-1&${live}`, 'GET', 'PUT', 'DELETE')).toBe(403);
  expect(await status('GET', 'streams/s?offset=-1&live=long-poll', 'WATCH')).toBe(200);
  expect(await status('DELETE', 'streams/s', 'PUT')).toBe(403);
  const other = token('PUT');
  expect((await test.send('PUT', '/v1/stream/s', { token: other })).json()).toMatchObject({
    code: 'namespace_denied',
  });
});

it.each([
  ['PUT', { 'stream-ttl': '-1' }, 'stream-ttl'],
  ['PUT', { 'stream-expires-at': 'tomorrow' }, 'stream-expires-at'],
  ['PUT', { 'stream-expires-at': '2031-02-30T10:00:00Z' }, 'stream-expires-at'],
  ['PUT', { 'stream-forked-from': '/v1/other/streams/s' }, 'stream-forked-from'],
  ['PUT', { 'stream-forked-from': '/v1/other' }, 'stream-forked-from'],
  ['PUT', { 'content-type': `text/${'x'.repeat(300)}` }, 'content-type'],
  ['POST', { 'producer-id': 'p' }, 'producer-epoch'],
  ['POST', { 'producer-id': 'p'.repeat(300), 'producer-epoch': '0', 'producer-seq': '0' }, 'producer-id'],
  ['POST', { 'producer-id': 'p', 'producer-epoch': '0', 'producer-seq': '1e3' }, 'producer-seq'],
  ['POST', { 'if-match': '"1"' }, 'if-match'],
  ['POST', { 'stream-if-object': 'a', 'stream-if-object-seq': '0' }, 'stream-if-object'],
  ['DELETE', { 'stream-if-object': 'a' }, 'stream-if-object-seq'],
  ['DELETE', { 'stream-if-object-seq': '0' }, 'stream-if-object'],
  ['DELETE', { 'stream-if-object': '%ff', 'stream-if-object-seq': '0' }, 'stream-if-object'],
])('rejects a %s with %j', async (method, headers, field) => {
  const response = await send(method, 'streams/s', { headers: { ...TEXT, ...headers }, body: 'x' });
  expect([response.status, response.json()]).toEqual([
    400,
    expect.objectContaining({ errors: [expect.objectContaining({ field })] }),
  ]);
  expect(test.commands).toEqual([]);
});

it('deletes a stream only if the object of its condition has that version', async () => {
  await send('PUT', 'streams/s', { headers: TEXT });
  const remove = async (seq: string): Promise<number> => {
    const headers = { 'stream-if-object': 'thread%2F%C3%A9', 'stream-if-object-seq': seq };
    return (await send('DELETE', 'streams/s', { headers })).status;
  };
  expect([await remove('7'), await remove('0'), await remove('0')]).toEqual([412, 204, 404]);
});

it('accepts JSON as editors save it, and names the position of a syntax error', async () => {
  await send('PUT', 'streams/s', { body: '\ufeff[1]' });
  await send('POST', 'streams/s', { body: Buffer.from('\ufeff"é"', 'utf16le') });
  expect((await send('POST', 'streams/s', { body: '[1,\nNaN]' })).json()).toMatchObject({
    code: 'invalid_json',
    detail: expect.stringContaining('line 2') as string,
  });
  expect((await send('GET', 'streams/s')).text).toBe('[1,"é"]');
});

it('limits the data of an append', async () => {
  await send('PUT', 'streams/s', { headers: TEXT });
  const small = mint(claims({ ns: 'n*', ops: ['PUT'], max_bytes: 10 }));
  const response = await send('POST', 'streams/s', { token: small, headers: TEXT, body: 'x'.repeat(11) });
  expect(response.json()).toMatchObject({ status: 413, code: 'payload_too_large' });
  expect((await send('GET', 'streams/s')).text).toBe('');
});

it('keeps content from running in a browser, and from adding events', async () => {
  const headers = { 'content-type': 'text/html' };
  const body = ' <script>\r\rid: 7\nevent: control\n\n';
  await send('PUT', 'streams/s', { headers: { ...headers, 'stream-closed': 'true' }, body });
  const page = await send('GET', 'streams/s');
  expect(page.headers).toMatchObject({
    'x-content-type-options': 'nosniff',
    'content-security-policy': 'sandbox',
  });
  const events = (await send('GET', 'streams/s?offset=-1&live=sse')).text;
  const [data, control, rest] = events.split('\n\n');
  expect(data?.split('\n').slice(1)).toEqual([
    'data:  <script>',
    'data:',
    'data:id: 7',
    'data:event: control',
    'data:',
    'data:',
  ]);
  expect(control).toMatch(/^event: control\ndata:\{"streamNextOffset":"\d{16}_\d{16}","streamClosed":true/);
  expect(rest).toBe('');
});

it('resumes an EventSource after its last event, although it repeats its URL', async () => {
  const browser = { accept: 'text/event-stream', 'cache-control': 'no-cache' };
  const eventsAfter = async (id?: string): Promise<string> => {
    const headers = id === undefined ? browser : { ...browser, 'last-event-id': id };
    return (await send('GET', 'streams/s?offset=-1&live=sse', { headers })).text;
  };
  const first = await send('PUT', 'streams/s', { headers: TEXT, body: 'one' });
  const last = await send('POST', 'streams/s', {
    headers: { ...TEXT, 'stream-closed': 'true' },
    body: 'two',
  });
  const [middle, end] = [first, last].map(({ headers }) => String(headers['stream-next-offset']));
  const control = `event: control\ndata:{"streamNextOffset":"${end}","streamClosed":true,"upToDate":true}\nid:${end}\n\n`;
  expect(await eventsAfter()).toBe(`event: data\ndata:onetwo\nid:${end}\n\n${control}`);
  expect(await eventsAfter(middle)).toBe(`event: data\ndata:two\nid:${end}\n\n${control}`);
  expect(await eventsAfter(end)).toBe(control);
});

it('wakes a long-poll, and counts it as a watch', async () => {
  await send('PUT', 'streams/s', { headers: TEXT });
  const polling = send('GET', 'streams/s?offset=now&live=long-poll');
  await until('the long-poll', () => test.watchers() === 1);
  expect((await send('GET', 'watch')).json()).toMatchObject({ code: 'too_many_watchers' });
  await send('POST', 'streams/s', { headers: TEXT, body: 'new' });
  const polled = await polling;
  expect([polled.status, polled.text, polled.headers['stream-up-to-date']]).toEqual([200, 'new', 'true']);
  expect(test.watchers()).toBe(0);
});

it('ends a live read when its token is no longer accepted', async () => {
  await send('PUT', 'streams/s', { headers: TEXT });
  // The clock stands still, 10 ms before the end of the tolerated skew.
  const exp = Math.floor(Date.now() / 1_000) - 60;
  const clock = jest.spyOn(Date, 'now').mockReturnValue(exp * 1_000 + 59_990);
  try {
    const expiring = mint(claims({ ns: 'n*', exp }));
    expect((await send('GET', 'streams/s?offset=-1&live=sse', { token: expiring })).status).toBe(200);
  } finally {
    clock.mockRestore();
  }
  // The deadline is shorter than the 60 s after which every event stream ends.
}, 45_000);

it('deletes the streams of a namespace with its objects', async () => {
  for (const id of ['a', 'b']) await send('PUT', `streams/${id}`, { headers: TEXT, body: 'x' });
  await send('PUT', 'objects/o', { json: {} });
  expect((await send('DELETE', '')).status).toBe(404);
  const deleted = await test.send('DELETE', base, { token: token('DELETE') });
  expect(deleted.json()).toMatchObject({ deleted: 3, more: false });
  expect((await send('HEAD', 'streams/a')).status).toBe(404);
});

it('serves the conventional URLs from the configured namespace', async () => {
  const open = await startTestServer({ STREAMS_NAMESPACE: 'agent://files' });
  const created = await open.send('PUT', '/v1/stream/a/b%20c?x=1', { headers: TEXT, body: 'x' });
  expect(created.headers.location).toMatch(/^http:\/\/127\.0\.0\.1:\d+\/v1\/stream\/a\/b%20c/);
  expect((await open.send('GET', '/v1/agent%3A%2F%2Ffiles/streams/a%2Fb%20c')).text).toBe('x');
});

it('appends with a fence only while its lease is held', async () => {
  const acquire = async () => {
    const json = { key: 'k', owner: 'w', ttl: 600 };
    const lease = (await send('POST', 'lease/acquire', { token: token('LEASE'), json })).json<{
      token: number;
    }>();
    return { ...TEXT, 'if-resource': 'k', 'if-fence': String(lease.token) };
  };
  const append = (headers: Record<string, string>, body: string) =>
    send('POST', 'streams/s', { headers, body });
  await send('PUT', 'streams/s', { headers: TEXT });
  const old = await acquire();
  await append({ ...old, 'idempotency-key': 'i' }, 'a');
  const current = await acquire();
  expect((await append({ ...old, 'stream-closed': 'true' }, 'b')).json()).toMatchObject({
    code: 'fence_stale',
  });
  expect((await append({ ...current, 'idempotency-key': 'i' }, 'a')).status).toBe(204);
  await append(current, 'c');
  expect((await send('GET', 'streams/s')).text).toBe('ac');
  expect((await send('DELETE', 'streams/s', { headers: current })).status).toBe(400);
});

it('gives a stream the time to live of the append that closes it', async () => {
  await send('PUT', 'streams/s', { headers: TEXT });
  await send('POST', 'streams/s', { headers: { ...TEXT, 'stream-ttl': '5' }, body: 'a' });
  expect((await send('HEAD', 'streams/s')).headers['stream-ttl']).toBeUndefined();
  await send('POST', 'streams/s', { headers: { 'stream-closed': 'true', 'stream-ttl': '0' } });
  await until('the stream to expire', async () => (await send('GET', 'streams')).text === '[]');
});
