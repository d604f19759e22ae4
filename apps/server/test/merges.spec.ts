import { LIMITS } from '#contracts';
import { until } from '../../../tools/launcher/until';
import { startTestServer, type TestServer } from './test-server';

/** Goal: a merge is bounded, and its retry is safe. Method: a real server. */
let test: TestServer;
beforeAll(async () => {
  test = await startTestServer();
});
afterEach(() => jest.restoreAllMocks());

const put = (ns: string, id: string, json: object) => test.send('PUT', `/v1/${ns}/objects/${id}`, { json });
const fork = (ns: string) => test.send('POST', `/v1/${ns}/fork`, { json: { to: `${ns}-fork` } });
const merge = (ns: string, headers: Record<string, string> = {}) =>
  test.send('POST', `/v1/${ns}/merge`, { json: { from: `${ns}-fork` }, headers });
const expiryOf = (ns: string, id: string) =>
  until(`the expiry of ${id}`, async () =>
    (await test.send('GET', `/v1/${ns}/objects/${id}/history`)).text.includes('"deleted":true'),
  );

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
  await test.advanceClock(60_000);
  await expiryOf('old', 'brief');
  await expiryOf('old-fork', 'brief');
  await test.forgetHistory();
  await put('old-fork', 'b', { body: 1 });
  expect((await merge('old')).json()).toMatchObject({ code: 'compacted' });
  await put('old', 'a', { body: 2 });
  expect((await merge('old')).json()).toMatchObject({ added: 1, changed: 0, removed: 0 });
});

const get = async (ns: string, id: string) =>
  (await test.send('GET', `/v1/${ns}/objects/${id}`)).json<Record<string, unknown>>();

it('keeps the order of commits at one position, and the expiry of changed and renewed objects', async () => {
  for (const id of ['renewed', 'lapsed'])
    await put('times', id, { ttl_seconds: id === 'lapsed' ? 600 : 6_000 });
  await fork('times');
  await test.advanceClock(300_000);
  for (const id of ['renewed', 'lapsed'])
    await put('times-fork', id, { ttl_seconds: id === 'lapsed' ? 600 : 6_000 });
  for (const id of ['b', 'a']) await put('times-fork', id, { ttl_seconds: 6_000 });
  await test.advanceClock(400_000);
  await expiryOf('times', 'lapsed');
  const { commit_seq } = (await merge('times')).json<{ commit_seq: number }>();
  for (const [at, id] of ['renewed', 'lapsed', 'b', 'a'].entries()) {
    const { ttl_seconds, expires_at, created_at } = await get('times-fork', id);
    expect(await get('times', id)).toMatchObject({
      commit_seq,
      ttl_seconds,
      expires_at,
      created_at,
      ...(at > 0 && { merge_order: at }),
    });
  }
});

it('keeps the time of a version, unless the origin has a later one', async () => {
  const timeOf = async (ns: string, id: string) => Date.parse((await get(ns, id))['ts'] as string);
  await fork('clock');
  for (const [ns, id] of ['clock-fork b', 'clock-fork a', 'clock ours', 'clock-fork c'].map((one) =>
    one.split(' '),
  )) {
    await put(ns!, id!, {});
    await test.advanceClock(1_000);
  }
  await merge('clock');
  const [ours, last] = [await timeOf('clock', 'ours'), await timeOf('clock-fork', 'c')];
  expect(await Promise.all(['b', 'a', 'c'].map((id) => timeOf('clock', id)))).toEqual([
    ours + 1,
    ours + 2,
    last,
  ]);
});

describe('streams', () => {
  const headers = { 'content-type': 'text/plain' };
  const url = (ns: string) => `/v1/${ns}/streams/s`;
  /** `+x` appends x, `=x` creates the stream with x, `-` deletes it, and `!` closes it. */
  async function change(ns: string, steps: string): Promise<void> {
    for (const [sign, ...letters] of steps.split(' ').filter(Boolean)) {
      const method = sign === '=' ? 'PUT' : sign === '-' ? 'DELETE' : 'POST';
      const closing = sign === '!' && { 'stream-closed': 'true' };
      const { status } = await test.send(method, url(ns), {
        headers: { ...headers, ...closing },
        body: letters.join(''),
      });
      expect(status).toBeLessThan(300);
    }
  }
  async function read(ns: string): Promise<string> {
    const { status, text, headers: got } = await test.send('GET', url(ns));
    return status === 404 ? 'absent' : text + (got['stream-closed'] ? '!' : '');
  }
  let count = 0;

  it.each([
    // Before the fork, in the origin, in the fork, and the result.
    ['', '', '=a +b !', 'ab!'],
    ['=a', '', '+b', 'ab'],
    ['=a', '', '!', 'a!'],
    ['=a', '', '-', 'absent'],
    ['=ab', '', '- =a', 'a'],
    ['=a', '+b', '', 'ab'],
    ['=a', '-', '', 'absent'],
    ['=a', '+b', '+b +c', 'abc'],
    ['=a', '+b +c', '+b', 'abc'],
    ['=a', '+b', '+c', 'conflict'],
    ['=a', '+b', '-', 'conflict'],
    ['=a', '-', '+b', 'conflict'],
    ['=a', '!', '+b', 'conflict'],
    ['', '=a', '=b', 'conflict'],
  ])('%j, then %j and %j, give %s', async (before, ours, theirs, expected) => {
    const ns = `streams-${count++}`;
    await put(ns, 'object', {});
    await change(ns, before);
    await fork(ns);
    await change(ns, ours);
    await change(`${ns}-fork`, theirs);
    await put(`${ns}-fork`, 'object', { body: 1 });
    const [unmerged, response] = [await read(ns), await merge(ns)];
    expect(response.status === 409 ? 'conflict' : await read(ns)).toBe(expected);
    if (expected !== 'conflict') return;
    expect(response.json()).toMatchObject({ conflicts: [{ id: 's', stream: true }] });
    expect([await read(ns), (await get(ns, 'object'))['body']]).toEqual([unmerged, null]);
    await test.send('POST', `/v1/${ns}/merge`, { json: { from: `${ns}-fork`, on_conflict: 'theirs' } });
    expect(await read(ns)).toBe(await read(`${ns}-fork`));
  });

  it('follows a stream through several merges, also without the history of its appends', async () => {
    await put('again', 'object', {});
    await fork('again');
    for (const [steps, expected] of [
      ['=a', 'a'],
      ['+b', 'ab'],
      ['-', 'absent'],
      ['=c', 'c'],
    ] as const) {
      await change('again-fork', steps);
      await put('again-fork', 'object', { body: steps });
      expect([(await merge('again')).json(), await read('again')]).toMatchObject([{ streams: 1 }, expected]);
    }
    await change('again-fork', '+d');
    await test.forgetHistory();
    await merge('again');
    expect(await read('again')).toBe('cd');
  });

  it('refuses a merge whose streams exceed its limit', async () => {
    await fork('heavy');
    await change('heavy-fork', `=${'x'.repeat(2_000)}`);
    jest.replaceProperty(LIMITS, 'writeBytes', 1_000 as never);
    expect([(await merge('heavy')).status, await read('heavy')]).toEqual([413, 'absent']);
  });
});
