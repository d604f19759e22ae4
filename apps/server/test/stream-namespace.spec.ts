import { IMPORT_MEDIA_TYPE } from '#contracts';
import { CALLS_TYPE } from './shared-requests';
import { startTestServer, type TestServer } from './test-server';

/**
 * Goal: the namespace `stream` and the conventional URLs of streams share `/v1/stream/`, and no write gets lost between
 * them. Method: every route of the OpenAPI document, as a route and as the path of a stream.
 */
let test: TestServer;
let routes: (readonly [method: string, path: string])[];
beforeEach(async () => {
  test = await startTestServer();
  const { paths } = (await test.send('GET', '/openapi.json')).json<{ paths: Record<string, object> }>();
  routes = Object.entries(paths)
    .filter(([path]) => path.startsWith('/v1/{ns}'))
    .flatMap(([path, methods]) =>
      Object.keys(methods).map(
        (method) => [method.toUpperCase(), path.slice('/v1/{ns}'.length).replace(/\{\w+\}/, 'x')] as const,
      ),
    );
});

it('serves every route of the namespace like that of another one', async () => {
  const respond = async (ns: string, method: string, path: string) => {
    const type = path === '/import' ? IMPORT_MEDIA_TYPE : 'application/json';
    const headers = path === '/calls' ? CALLS_TYPE : { 'content-type': type };
    const response = await fetch(`http://127.0.0.1:${test.server.httpPort}/v1/${ns}${path}`, {
      method,
      ...(method.startsWith('P') && { body: '{}', headers }),
    });
    if (!response.ok)
      return [method, path, response.status, ((await response.json()) as { detail: string }).detail];
    await response.body?.cancel();
    return [method, path, response.status];
  };
  expect(routes.length).toBeGreaterThan(30);
  for (const [method, path] of routes)
    expect(
      await respond(/^\/(runs|rewind|triggers)/.test(path) ? '%73tream' : 'stream', method, path),
    ).toEqual(await respond('other', method, path));
  expect(test.commands.filter(({ ns }) => ns === 'streams')).toEqual([]);
}, 60_000);

it.each([
  ['text/plain', 'a', 'aa'],
  ['application/json', '{}', '[{},{}]'],
])('reads back every %s stream that it has created at the path of a route', async (type, body, content) => {
  const options = { headers: { 'content-type': type }, body };
  const created: string[] = [];
  for (const path of new Set([...routes.map(([, path]) => path), '/chat/1', '/objects-1', '/query/1'])) {
    if ((await test.send('PUT', `/v1/stream${path}`, options)).status !== 201) continue;
    expect((await test.send('POST', `/v1/stream${path}`, options)).status).toBe(204);
    expect([path, (await test.send('GET', `/v1/stream${path}?offset=-1`)).text]).toEqual([path, content]);
    created.push(path);
  }
  expect(created).toEqual(expect.arrayContaining(['/chat/1', '/objects-1', '/query/1', '/timeline']));
  expect(created.includes('/search')).toBe(type === 'text/plain');
});

it('reaches a stream with a reserved path by encoding its slash', async () => {
  await test.send('PUT', '/v1/stream/objects%2Fa', { headers: { 'content-type': 'text/plain' }, body: 'x' });
  expect((await test.send('GET', '/v1/streams/streams/objects%2Fa')).text).toBe('x');
});

it('forks a stream of the namespace', async () => {
  await test.send('PUT', '/v1/stream/streams/a', { headers: { 'content-type': 'text/plain' }, body: 'x' });
  await test.send('PUT', '/v1/stream/streams/b', {
    headers: { 'stream-forked-from': '/v1/stream/streams/a' },
  });
  expect((await test.send('GET', '/v1/stream/streams/b')).text).toBe('x');
});
