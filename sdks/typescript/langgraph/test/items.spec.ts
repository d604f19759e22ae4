// Goal: the store loses nothing and finds no more than was asked for, whatever the value, the token or the race.
import { execFileSync, spawn } from 'node:child_process';
import { randomBytes, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { createInterface } from 'node:readline';
import { type BatchOperation, Client, JsonNumber } from '@agentstate/client';
import { AgentStateStore, type StoreOptions } from '@agentstate/langgraph';
import golden from './golden.json' with { type: 'json' };
import { index } from './letters.js';
import { client } from './threads.js';

const LARGE = { kind: 'large', text: 'é😀'.repeat(200_000) };
let namespace: string;
beforeEach(() => void (namespace = randomUUID()));

const open = (options: StoreOptions = {}, through = client) =>
  new AgentStateStore(through, { namespace, ...options });
const keys = async (store: AgentStateStore, options: Parameters<AgentStateStore['search']>[1] = {}) =>
  (await store.search([], options)).map(({ key }) => key);

/** Opens a store that runs `interruption` before its first request that contains `text`. */
function interrupted(text: string, interruption: () => Promise<unknown>): AgentStateStore {
  const pending = [interruption];
  const before: typeof fetch = async (url, init) => {
    if ((await new Response(init?.body).text()).includes(text)) await pending.pop()?.();
    return fetch(url, init);
  };
  return open({}, new Client({ fetch: before }));
}

it('reads, finds and replaces stored items', async () => {
  await client.batch(
    namespace,
    golden.objects.map((one) => ({ op: 'put', ...one }) as BatchOperation),
  );
  const store = open({ index: { ...index, fields: ['kind'] } });
  expect(new Set(await store.listNamespaces())).toEqual(new Set(golden.items.map((item) => item.namespace)));
  for (const { namespace: labels, key, value } of golden.items) {
    expect((await store.get(labels, key))?.value).toEqual(value);
    for (const query of [undefined, 'x'])
      expect(await store.search(labels, { query, filter: { kind: value.kind } })).toMatchObject([{ key }]);
    await store.put(labels, key, value);
  }
  expect(await client.count(namespace)).toBe(golden.objects.length);
});

it.each([1, 5, 9])('leaves no parts of a large item below %d long labels', async (depth) => {
  const labels = Array.from({ length: depth }, (_, at) => 'x'.repeat(at === 4 ? 98 : 99));
  const counts: number[] = [];
  for (const value of [LARGE, LARGE, { kind: 'small' }, LARGE, null]) {
    await open().batch([{ namespace: labels, key: 'k', value }]);
    counts.push(await client.count(namespace));
  }
  expect(counts).toEqual([6, 6, 1, 6, 0]);
});

it('filters by all of a large item, and restarts the time to live of its parts', async () => {
  const store = open({ ttl: { defaultTtl: 60 } });
  await store.put(['a'], 'k', LARGE);
  expect(await keys(store, { filter: { text: { $lt: 'a' } } })).toEqual([]);
  expect(await keys(store, { filter: { text: LARGE.text } })).toEqual(['k']);
  const renewed = (await client.list(namespace).all()).filter((one) => one.commit_seq > one.created_seq);
  expect(renewed.map((one) => one.ttl_seconds)).toEqual(Array(6).fill(3_600));
});

it.each(['-2"', '"outline"', '"op":"delete"'])(
  'keeps one whole version after a write before %s',
  async (moment) => {
    for (const [value, objects] of [
      [null, 0],
      [{ kind: 'small' }, 1],
      [{ ...LARGE, kind: 'other' }, 6],
    ] as const) {
      await open().put(['a'], 'k', { ...LARGE, kind: 'old' });
      await interrupted(moment, () => open().batch([{ namespace: ['a'], key: 'k', value }])).put(
        ['a'],
        'k',
        LARGE,
      );
      expect([(await open().get(['a'], 'k'))?.value ?? null, await client.count(namespace)]).toEqual([
        value,
        objects,
      ]);
    }
  },
);

it('keeps half a character, and large integers', async () => {
  const [store, cut, id] = [
    open({ index: { ...index, fields: ['$'] } }),
    'cut 🌧'.slice(0, -1),
    1187340923451236419n,
  ];
  await store.put([cut], cut, { kind: cut, [cut]: id });
  await store.put(['cut \ufffd'], 'plain', { kind: 'cut \ufffd', id });
  for (const query of [undefined, cut]) {
    expect(await store.search([], { query, filter: { kind: cut } })).toMatchObject([
      { namespace: [cut], key: cut, value: { [cut]: id } },
    ]);
    expect(await store.search([], { query, filter: { id: { $gt: id - 1n } } })).toMatchObject([
      { value: { id } },
    ]);
    expect(await keys(store, { query, filter: { id: id + 1n } })).toEqual([]);
  }
  expect(await store.listNamespaces()).toEqual([[cut], ['cut \ufffd']]);
});

it('finds an integer by the number that has its digits', async () => {
  await open().put(['a'], 'k', { nanoseconds: 1766712987123456800n, share: new JsonNumber('1.0') });
  const filter = { nanoseconds: 1766712987123456800, share: 1 };
  expect(await keys(open(), { filter })).toEqual(['k']);
  const [exact] = await open({}, new Client({ exactNumbers: true })).search([], { filter });
  expect(String(exact?.value['share'])).toBe('1.0');
});

it('returns the newest items first, whichever were read', async () => {
  const store = open({ order: 'newest', ttl: { defaultTtl: 60 } });
  for (const n of [...Array(40).keys(), 7])
    await store.put(['a', `${n % 3}`], `${n}`, { n: n % 2 ? n : `${n}` });
  for (let n = 0; n < 30; n++) await store.get(['a', `${n % 3}`], `${n}`);
  expect(await keys(store, { limit: 3 })).toEqual(['7', '39', '38']);
  expect(await keys(store, { offset: 1, limit: 3, filter: { n: { $lt: 20 } } })).toEqual(['19', '18', '17']);
});

it('refuses missing values and numbers that JSON lacks', async () => {
  const store = open();
  await store.put(['a'], 'undefined', { user: 'ada' });
  for (const user of [undefined, { $eq: undefined }, { $nin: [undefined] }, { id: undefined }])
    await expect(keys(store, { filter: { user } })).rejects.toThrow(/filter\.user.* is undefined/);
  await expect(keys(store, { filter: { user: /bob/ } })).rejects.toThrow('is a RegExp');
  await expect(keys(store, { filter: { $or: [{ user: 'ada' }] } })).rejects.toThrow('cannot start with $or');
  await expect(store.delete(['a'], undefined as never)).rejects.toThrow('is undefined');
  await expect(store.put(['a'], 'k', undefined as never)).rejects.toThrow('is undefined');
  for (const n of [NaN, -Infinity]) {
    await expect(store.put(['a'], 'k', { n })).rejects.toThrow(`${n}`);
    await expect(keys(store, { filter: { n } })).rejects.toThrow(`${n}`);
  }
  expect([await keys(store), await keys(store, { filter: { other: { $ne: null } } })]).toEqual([
    ['undefined'],
    [],
  ]);
});

it('searches by meaning without an admin token', async () => {
  const program = process.env['AGENTSTATE_PROGRAM']!;
  const keyed = { PATH: process.env['PATH'], CAP_KEY_ACTIVE: randomBytes(32).toString('base64') };
  const ports = { HTTP_HOST: '127.0.0.1', HTTP_PORT: '0', ADMIN_PORT: '0', PEER_PORT: '0' };
  const env = { DATA_DIR: mkdtempSync(`${tmpdir()}/agentstate-`), ...keyed, ...ports };
  const server = spawn(program, ['serve'], { env });
  try {
    const token = execFileSync(program, ['token', 'mint', '--ns', namespace, '--ops', 'GET,PUT,DELETE'], {
      env: keyed,
      encoding: 'utf8',
    });
    let port = 0;
    for await (const line of createInterface(server.stdout))
      if (line.includes('is serving') && ({ http_port: port } = JSON.parse(line) as { http_port: number }))
        break;
    const tenant = new Client({ endpoints: `http://127.0.0.1:${port}`, token: token.trim() });
    const [prepared, unprepared] = [open({ index }, tenant), open({ index }, tenant)];
    await prepared.setup();
    for (const text of ['x', 'y']) await prepared.put(['a'], text, { texts: [text] });
    for (const store of [prepared, unprepared]) expect(await keys(store, { query: 'y' })).toEqual(['y', 'x']);
  } finally {
    server.kill('SIGKILL');
    await once(server, 'exit');
    rmSync(env.DATA_DIR, { recursive: true });
  }
});
