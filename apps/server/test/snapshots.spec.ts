import { randomBytes } from 'node:crypto';
import { connect } from 'node:net';
import { RocksCheckpoints } from '#storage';
import { until } from '../../../tools/launcher/until';
import { LONG_RESPONSE } from '../src/api/snapshots/long-response';
import { type TestServer, KEY, claims, mint, startTestServer } from './test-server';

/** Goal: the snapshot requests return the documented responses. Method: a real server with small log segments. */
const SEGMENT_BYTES = 65_536;

let test: TestServer;
beforeAll(async () => {
  test = await startTestServer({ WAL_SEGMENT_BYTES: `${SEGMENT_BYTES}` });
});

it('creates a snapshot, lists it, and trims the log to it', async () => {
  for (let count = 0; count < 5; count++)
    await test.send('PUT', '/v1/a/objects/x', { json: { body: 'x'.repeat(30_000) } });
  const taken = await test.send('POST', '/admin/snapshot');
  expect(taken.status).toBe(200);
  const { snapshot_id: id, groups } = taken.json<{ snapshot_id: string; groups: { bytes: number }[] }>();
  const number = expect.any(Number) as number;
  const part = { index: number, bytes: number, digest: expect.stringMatching(/^[\da-f]{64}$/) as string };
  expect(taken.json()).toEqual({
    snapshot_id: id,
    commit_seq: 5,
    created_at: expect.stringMatching(/^\d{4}-.*\.\d{3}Z$/) as string,
    groups: [
      { group_id: 0, commit_seq: number, ...part },
      { group_id: 1, commit_seq: 5, ...part },
    ],
  });
  const listed = (await test.send('GET', '/admin/snapshots')).json<{ snapshots: object[] }>();
  expect(listed.snapshots.at(-1)).toEqual({
    ...taken.json(),
    bytes: groups.reduce((sum, { bytes }) => sum + bytes, 0),
    cluster_id: (await test.send('GET', '/admin/cluster')).json()['cluster_id'],
    rolls_forward: true,
  });
  const trimmed = await test.send('POST', `/admin/trim-wal?snapshot_id=${id}`);
  const { trimmed_segments: segments, ...rest } = trimmed.json<{ trimmed_segments: string[] }>();
  expect([trimmed.status, segments[0], rest]).toEqual([
    200,
    '0000000000000001.wal',
    { freed_bytes: segments.length * SEGMENT_BYTES },
  ]);
});

it('returns the digests of checkpoints, unless the caller declines the wait', async () => {
  const large = await startTestServer();
  const json = () => ({ body: randomBytes(600_000).toString('base64') });
  for (let count = 0; count < 10; count++)
    await large.send('PUT', `/v1/a/objects/${count}`, { json: json() });
  const digestOf = async (query: string): Promise<string | undefined> =>
    (await large.send('POST', `/admin/snapshot${query}`)).json<{ groups: { digest: string }[] }>().groups[1]
      ?.digest;
  expect(await digestOf('')).toMatch(/^[\da-f]{64}$/);
  const opening = jest.spyOn(RocksCheckpoints.prototype, 'open').mockRejectedValue(new Error('not now'));
  expect(await digestOf('?digests=false').finally(() => opening.mockRestore())).toBe('');
});

it('deletes a snapshot, and the last one only with a confirmation', async () => {
  const own = await startTestServer();
  const take = async () =>
    (await own.send('POST', '/admin/snapshot')).json<{ snapshot_id: string }>().snapshot_id;
  const statusOf = async (name: string) => (await own.send('DELETE', `/admin/snapshots/${name}`)).status;
  const ids = [await take(), await take()];
  const statuses = await Promise.all(ids.map(statusOf));
  expect(statuses.toSorted()).toEqual([200, 409]);
  expect(await statusOf(ids[statuses.indexOf(200)]!)).toBe(404);
  const last = ids[statuses.indexOf(409)]!;
  const deleted = await own.send('DELETE', `/admin/snapshots/${last}?confirm=true`);
  expect(deleted.json()).toEqual({ snapshot_id: last, nodes: [expect.any(String)] });
  expect((await own.send('GET', '/admin/manifest')).json()).toMatchObject({
    snapshots: [],
    bytes: { snapshots: 0 },
  });
});

describe('a snapshot that takes longer than a request may be silent', () => {
  afterEach(() => jest.restoreAllMocks());

  /** Resolves after several line breaks. The snapshot only starts with `gate`. */
  async function slowResponse(gate: Promise<void>): Promise<ReadableStreamDefaultReader<string>> {
    jest.replaceProperty(LONG_RESPONSE, 'beginAfterMs', 5);
    jest.replaceProperty(LONG_RESPONSE, 'keepAliveMs', 5);
    const { snapshots } = test.engine;
    const take = snapshots.take.bind(snapshots);
    jest.spyOn(snapshots, 'take').mockImplementation(() => gate.then(() => take()));
    const response = await fetch(`http://127.0.0.1:${test.server.httpPort}/admin/snapshot`, {
      method: 'POST',
    });
    expect(response.status).toBe(200);
    expect(response.headers.get('content-type')).toBe('application/json; charset=utf-8');
    const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
    for (let count = 0; count < 3; count++) expect((await reader.read()).value).toMatch(/^\n+$/);
    return reader;
  }

  async function restOf(reader: ReadableStreamDefaultReader<string>): Promise<string> {
    const { value } = await reader.read();
    return value === undefined ? '' : value + (await restOf(reader));
  }

  it('keeps the connection open until it can return the snapshot', async () => {
    let open = (): void => undefined;
    const reader = await slowResponse(new Promise((resolve) => (open = resolve)));
    open();
    const taken = JSON.parse(await restOf(reader)) as object;
    const listed = (await test.send('GET', '/admin/snapshots')).json<{ snapshots: object[] }>();
    expect(taken).toHaveProperty('snapshot_id');
    expect(listed.snapshots.at(-1)).toMatchObject(taken);
  });

  it('cuts the connection if the snapshot fails', async () => {
    let fail: (error: Error) => void = () => undefined;
    const reader = await slowResponse(new Promise((_, reject) => (fail = reject)));
    fail(new Error('no room'));
    await expect(restOf(reader)).rejects.toThrow('terminated');
  });
});

it.each([
  ['/admin/trim-wal?snapshot_id=snap-x', 404, 'not_found'],
  ['/admin/trim-wal', 400, 'invalid_request'],
  ['/admin/trim-wal?snapshot_id=', 400, 'invalid_request'],
  ['/admin/trim-wal?snapshot_id=snap-x&force=true', 404, 'not_found'],
  ['/admin/trim-wal?snapshot_id=snap-x&force=1', 400, 'invalid_request'],
  ['/admin/trim-wal?snapshot=snap-x', 400, 'invalid_request'],
])('rejects POST %s', async (path, status, code) => {
  const response = await test.send('POST', path);
  expect([response.status, response.json()['code']]).toEqual([status, code]);
});

it.each(['a b', 'admin://nodes', '%ff'])('rejects a dump of %j', async (ns) => {
  const response = await test.send('GET', `/admin/dump?ns=${ns.replaceAll(' ', '%20')}`);
  expect([response.status, response.json()['code']]).toEqual([400, 'invalid_request']);
});

/** Returns a function that counts the closed dumps. Each dump starts after `gate` has resolved. */
function spyOnDumps({ engine: { snapshots } }: TestServer, gate = () => Promise.resolve()): () => number {
  const open = snapshots.dump.bind(snapshots);
  const closes: jest.SpyInstance[] = [];
  jest.spyOn(snapshots, 'dump').mockImplementation(async (...request) => {
    await gate();
    const dump = await open(...request);
    closes.push(jest.spyOn(dump!, 'close'));
    return dump;
  });
  return () => closes.filter(({ mock }) => mock.calls.length > 0).length;
}

it('dumps one object per line and closes the dump', async () => {
  const ids = Array.from({ length: 500 }, (_, at) => `o${1_000 + at}`);
  for (let from = 0; from < ids.length; from += 100) {
    const ops = ids.slice(from, from + 100).map((id) => ({ op: 'put', id }));
    await test.send('POST', '/v1/agent%3A%2F%2Fdemo/batch', { json: { ops } });
  }
  const closed = spyOnDumps(test);
  const response = await test.send('GET', '/admin/dump?ns=agent%3A%2F%2Fdemo');
  expect(response.headers['content-type']).toBe('application/x-ndjson; charset=utf-8');
  const lines = response.text.trimEnd().split('\n');
  expect(lines.map((line) => JSON.parse(line) as unknown)).toMatchObject(ids.map((id) => ({ id })));
  await until('the end of the dump', () => closed() === 1);
});

it('ends a dump that fails with an error line, and cuts the connection', async () => {
  const next = jest.fn().mockReturnValueOnce([Buffer.from('{"id":"a"}')]);
  next.mockImplementation(() => {
    throw new Error('the state is closed');
  });
  jest.spyOn(test.engine.snapshots, 'dump').mockResolvedValueOnce({ next, close: () => undefined });
  const socket = connect(test.server.httpPort, '127.0.0.1');
  socket.write('GET /admin/dump HTTP/1.1\r\nhost: localhost\r\n\r\n');
  const response = (await socket.toArray()).join('');
  const lines = response.split('\n').filter((line) => line.startsWith('{'));
  expect(lines.map((line) => JSON.parse(line) as unknown)).toMatchObject([
    { id: 'a' },
    { error: { code: 'not_ready', detail: expect.stringContaining('The dump was cut') as string } },
  ]);
  expect(response).not.toMatch(/\r\n0\r\n\r\n$/);
});

it('closes a dump whose client disconnects before it starts', async () => {
  const limited = await startTestServer({ MAX_CONNECTIONS_PER_ADDRESS: '1' });
  const socket = connect(limited.server.httpPort, '127.0.0.1');
  const closed = spyOnDumps(limited, async () => {
    socket.destroy();
    // With one connection per address, a request succeeds only after the server has noticed the disconnect.
    await until('the disconnect', () => limited.send('GET', '/health').catch(() => undefined));
  });
  socket.write('GET /admin/dump HTTP/1.1\r\nhost: localhost\r\n\r\n');
  await until('the end of the dump', () => closed() === 1);
});

it('requires ADMIN', async () => {
  const guarded = await startTestServer({ CAP_KEY_ACTIVE: KEY });
  for (const [method, path] of [
    ['POST', '/admin/snapshot'],
    ['GET', '/admin/snapshots'],
    ['GET', '/admin/manifest'],
    ['POST', '/admin/trim-wal?snapshot_id=x'],
    ['GET', '/admin/dump'],
  ] as const) {
    expect((await guarded.send(method, path)).status).toBe(401);
    expect((await guarded.send(method, path, { token: mint(claims()) })).status).toBe(403);
  }
  const token = mint(claims({ ns: 'admin://global', ops: ['ADMIN'] }));
  expect((await guarded.send('POST', '/admin/snapshot', { token })).status).toBe(200);
});
