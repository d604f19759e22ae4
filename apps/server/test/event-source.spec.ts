import { StateError } from '#contracts';
import { claims, KEY, mint, startTestServer } from './test-server';

// Goal: an EventSource gets no status that stops it permanently, unless a retry can't succeed.
// Method: requests with its headers to a real server, on each route with events.

const SDK = { accept: 'text/event-stream' };
const BROWSER = { ...SDK, 'cache-control': 'no-cache' };
const ROUTES = ['/v1/demo/watch', '/v1/demo/runs/a/events', '/v1/demo/streams/a?live=sse&offset=-1'] as const;

it.each(ROUTES)('reconnects after the rate limit of %s, with its position', async (path) => {
  const test = await startTestServer({ CAP_KEY_ACTIVE: KEY });
  const now = jest.spyOn(Date, 'now').mockReturnValue(Date.now());
  const token = mint(claims({ ns: 'demo', max_qps: 1 }));
  await test.send('GET', '/v1/demo/objects', { token });
  const browser = await test.send('GET', path, { token, headers: { ...BROWSER, 'last-event-id': '7' } });
  const sdk = await test.send('GET', path, { token, headers: SDK });
  now.mockRestore();
  expect(browser).toMatchObject({
    status: 200,
    headers: { 'content-type': 'text/event-stream; charset=utf-8', 'x-agentstate-error': 'rate_limited' },
    text: 'id: 7\nretry: 1000\n\n',
  });
  expect(sdk.status).toBe(429);
});

it.each(ROUTES)('reconnects to %s after the delay of a transient error', async (path) => {
  const test = await startTestServer();
  for (const code of ['overloaded', 'too_many_watchers', 'not_ready', 'timeout'] as const) {
    const error = new StateError(code, 'Retry later.', { retry_after: 3 });
    jest.spyOn(test.engine, 'read').mockRejectedValue(error);
    jest.spyOn(test.engine, 'watch').mockRejectedValue(error);
    const { status, text } = await test.send('GET', path, { headers: BROWSER });
    expect([code, status, text]).toEqual([code, 200, 'retry: 3000\n\n']);
  }
});

it('gets the status of a permanent error', async () => {
  const test = await startTestServer();
  expect((await test.send('GET', '/v1/demo/runs/a/events', { headers: BROWSER })).status).toBe(404);
});
