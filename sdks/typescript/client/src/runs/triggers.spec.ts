import { type BatchSend, Client, ConfigurationError } from '../index.js';

/** Goal: the requests of triggers and of batches that send. Method: record them. */
interface Seen {
  readonly route: string;
  readonly body: { readonly ops?: readonly BatchSend[] } | undefined;
}

function recording(...responses: readonly Response[]): { client: Client; seen: Seen[] } {
  const seen: Seen[] = [];
  const record: typeof fetch = (url, init) => {
    const { pathname, search } = new URL(url);
    const body = init?.body ? (JSON.parse(init.body as string) as Seen['body']) : undefined;
    seen.push({ route: `${init?.method} ${pathname}${search}`, body });
    return Promise.resolve(responses[seen.length - 1] ?? Response.json({}));
  };
  return {
    client: new Client('http://127.0.0.1:1', { token: null, fetch: record, shareRequests: true }),
    seen,
  };
}

test('a stored trigger is a definition, and gets the retention of its runs unless it has one', async () => {
  const stored = { id: 'daily', cron: '0 7 * * *', time_zone: 'Asia/Tokyo', agent: null, next_at: 'soon' };
  const { client, seen } = recording(Response.json(stored));
  const trigger = await client.runs('a').triggers.get('daily');
  expect(trigger).toMatchObject({ timeZone: 'Asia/Tokyo', nextAt: 'soon', lastRun: null, namespace: 'a' });
  await client.runs('a').triggers.put('daily', { ...trigger, paused: true });
  const { triggers } = client.runs('a', { retentionSeconds: 60 });
  await triggers.put('often', { everySeconds: 5 });
  await triggers.put('often', { everySeconds: 5, retentionSeconds: 9 });
  expect(seen.slice(1)).toEqual([
    { route: 'PUT /v1/a/triggers/daily', body: { cron: '0 7 * * *', time_zone: 'Asia/Tokyo', paused: true } },
    { route: 'PUT /v1/a/triggers/often', body: { every_seconds: 5, retention_seconds: 60 } },
    { route: 'PUT /v1/a/triggers/often', body: { every_seconds: 5, retention_seconds: 9 } },
  ]);
});

test('a list follows the cursor up to its limit', async () => {
  const page = (id: string): Response => Response.json([{ id }], { headers: { 'x-next-cursor': id } });
  const { client, seen } = recording(page('u1'), page('u2'));
  const found = await client.runs('a').triggers.list({ prefix: 'u', limit: 2 });
  expect(found.map(({ id }) => id)).toEqual(['u1', 'u2']);
  expect(seen[1]?.route).toBe('GET /v1/a/triggers?limit=1&prefix=u&cursor=u1');
});

test('a condition without a value, an empty id and a pattern are refused without a request', async () => {
  const { client, seen } = recording();
  const { triggers } = client.runs('a');
  const changes = { prefix: undefined as unknown as string };
  await expect(triggers.put('all', { changes })).rejects.toThrow(/"prefix" is undefined/);
  await expect(triggers.delete('')).rejects.toThrow(ConfigurationError);
  await expect(client.runs('t/*').triggers.list()).rejects.toThrow(/is a pattern/);
  expect(seen).toEqual([]);
});

test('a server without triggers is named as the cause', async () => {
  const problem = { status: 404, code: 'unknown_route' };
  const headers = { 'content-type': 'application/problem+json' };
  const { client } = recording(Response.json(problem, { status: 404, headers }));
  await expect(client.runs('a').triggers.get('daily')).rejects.toThrow(/has no triggers; upgrade it/);
});

test('batches that send share no request, and their runs get ids unless the caller chose a key', async () => {
  const { client, seen } = recording();
  const send = { op: 'send', thread: 't' } as const;
  await Promise.all([
    client.batch('a', [send, send]),
    client.batch('a', [{ ...send, id: 'mine' }]),
    client.batch('a', [send], { idempotencyKey: 'key' }),
  ]);
  expect(seen.map(({ route }) => route)).toEqual(Array(3).fill('POST /v1/a/batch'));
  const ids = seen.flatMap(({ body }) => body?.ops ?? []).map(({ id }) => id);
  expect(ids).toEqual([expect.any(String), expect.any(String), 'mine', undefined]);
  expect(ids[0]).not.toBe(ids[1]);
});
