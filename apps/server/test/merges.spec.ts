import { LIMITS } from '#contracts';
import { startTestServer, type TestServer } from './test-server';

/** Goal: a merge is bounded, and its retry is safe. Method: a real server with the real state machine. */
let test: TestServer;
beforeAll(async () => {
  test = await startTestServer({ DEV_MODE: 'true' });
});
afterEach(() => jest.restoreAllMocks());
afterAll(() => test.server.stop());

const put = (ns: string, id: string, json: object) => test.send('PUT', `/v1/${ns}/objects/${id}`, { json });
const fork = (ns: string) => test.send('POST', `/v1/${ns}/fork`, { json: { to: `${ns}-fork` } });
const merge = (ns: string, headers: Record<string, string> = {}) =>
  test.send('POST', `/v1/${ns}/merge`, { json: { from: `${ns}-fork` }, headers });

it('returns the first result to a retry, although both namespaces are in conflict by then', async () => {
  const key = { 'idempotency-key': 'k' };
  await fork('retry');
  await put('retry-fork', 'a', { body: 1 });
  const first = await merge('retry', key);
  await put('retry-fork', 'a', { body: 2 });
  await put('retry', 'a', { body: 3 });
  const retry = await merge('retry', key);
  expect([retry.status, retry.text, retry.headers['idempotency-replayed']]).toEqual([
    200,
    first.text,
    'true',
  ]);

  const other = { 'idempotency-key': 'other' };
  expect((await merge('retry', other)).json()).toMatchObject({ code: 'merge_conflict' });
  await put('retry', 'a', { body: 1 });
  expect((await merge('retry', other)).json()).toMatchObject({ changed: 1 });
});

it('limits the tags of objects whose tags change, on both sides', async () => {
  jest.replaceProperty(LIMITS, 'changedTags', 4 as never);
  const tags = { x: '1', y: '1' };
  for (const id of ['deleted', 'retagged', 'same']) await put('tags', id, { tags });
  await fork('tags');
  await test.send('DELETE', '/v1/tags-fork/objects/deleted');
  await put('tags-fork', 'retagged', { tags: { x: '2' } });
  await put('tags-fork', 'same', { body: 1, tags });
  expect((await merge('tags')).json()).toMatchObject({ code: 'payload_too_large' });
  await put('tags-fork', 'retagged', {});
  expect((await merge('tags')).json()).toMatchObject({ changed: 2, removed: 1 });
});

it('needs the history of a change only while the origin differs', async () => {
  await put('old', 'a', { body: 1 });
  await put('old', 'brief', { body: 1, ttl_seconds: 60 });
  await fork('old');
  await put('old-fork', 'a', { body: 2 });
  test.engine.skippedMs += 60_000;
  test.engine.run({ kind: 'expire', limit: 256 });
  test.engine.run({ kind: 'compact', retentionMs: 0, retentionCommits: 0, limit: 256 });
  await put('old-fork', 'b', { body: 1 });
  expect((await merge('old')).json()).toMatchObject({ code: 'compacted' });
  await put('old', 'a', { body: 2 });
  expect((await merge('old')).json()).toMatchObject({ added: 1, changed: 0, removed: 0 });
});
