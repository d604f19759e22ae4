// Goal: the store keeps the SDK's contract, also with many writers and odd input. Method: use it against a real node.
import { AsyncLocalStorage } from 'node:async_hooks';
import { randomUUID } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { AgentStateSessionStore, backfillSessions } from '@agentstate/claude-agent-sdk';
import { Client } from '@agentstate/client';
import * as sessions from '@agentstate/client/session-log';
import { importSessionToStore, listSessions, type SessionStoreEntry } from '@anthropic-ai/claude-agent-sdk';
import { runSessionStoreConformance } from '@anthropic-ai/claude-agent-sdk/testing';
import expiring from './golden-expiring.json' with { type: 'json' };
import golden from './golden.json' with { type: 'json' };

const client = new Client();
const KEY = { projectKey: 'p', sessionId: 's' };
let namespace: string;
beforeEach(() => void (namespace = randomUUID()));

/** Stores share nothing but the server, like those of different processes. */
const open = (): AgentStateSessionStore => new AgentStateSessionStore(client, { namespace });
const entries = (...uuids: string[]): SessionStoreEntry[] => uuids.map((uuid) => ({ type: 'user', uuid }));
const numbers = (length: number): string[] => Array.from({ length }, (_, index) => `${index}`);

describe.each([undefined, 10])('the official suite with ttlMinutes %s', (ttlMinutes) => {
  runSessionStoreConformance(
    () => new AgentStateSessionStore(client, { namespace: randomUUID(), ttlMinutes }),
    { test },
  );
});

test('the golden session with expiry is continued without a renewal, and ends with its main head', async () => {
  const sub = { subpath: 'agent', ...KEY };
  for (const object of expiring) await client.namespace(namespace).put(object);
  const store = new AgentStateSessionStore(client, { namespace, ttlMinutes: 10 });
  await store.append(sub, entries('c'));
  expect([await store.load(KEY), await store.load(sub)]).toEqual([entries('a'), entries('b', 'c')]);
  expect(await client.history(namespace, 'p/s/main/log/g/chunk/0').all()).toHaveLength(1);
  await client.delete(namespace, 'p/s/main/head');
  expect([await store.load(sub), await store.listSubkeys(KEY)]).toEqual([null, []]);
  await store.delete(KEY);
  expect(await client.count(namespace)).toBe(0);
});

test('a backfill lists an earlier session with its time', async () => {
  const objects = client.namespace(namespace);
  for (const object of golden) await objects.put(object);
  const deferred = [{ type: 'attachment', attachment: { type: 'hook_deferred_tool' } }];
  await objects.patch('p/s/main/log/g/chunk/0', { body: { text: JSON.stringify(deferred) } });
  await objects.patch('p/s/main/log/g/part/u/0', { body: { text: '[{"type":"last-prompt",' } });
  const before = [await open().listSessions('p'), await open().load(KEY)];
  for (const count of [1, 0]) expect(await backfillSessions(client, namespace)).toBe(count);
  expect(await sessions.listSessions(client, namespace)).toMatchObject([
    { sessionId: 's', status: 'waiting' },
  ]);
  expect([await open().listSessions('p'), await open().load(KEY)]).toEqual(before);
});

test('a session is listed with its status', async () => {
  const steps: [string, SessionStoreEntry][] = [
    ['idle', { type: 'user', message: { role: 'user', content: [{ type: 'text', text: 'Refund' }] } }],
    ['waiting', { type: 'attachment', attachment: { type: 'hook_deferred_tool' } }],
    ['waiting', { type: 'last-prompt' }],
    ['failed', { type: 'assistant', isApiErrorMessage: true }],
  ];
  for (const [status, entry] of steps) {
    await open().append(KEY, [entry]);
    expect(await sessions.listSessions(client, namespace)).toMatchObject([
      { sessionId: 's', status, lastMessage: { role: 'user', text: 'Refund' } },
    ]);
  }
});

test('repeated uuids are dropped, and entries without one are kept', async () => {
  const tag = { type: 'tag' };
  await open().append(KEY, [...entries('a', 'b', 'a'), tag]);
  await open().append(KEY, [...entries('b', 'c'), tag]);
  expect(await open().load(KEY)).toEqual([...entries('a', 'b'), tag, ...entries('c'), tag]);
});

test('many entries share one object, and a replay stores nothing', async () => {
  for (const store of [open(), open()]) await store.append(KEY, entries(...numbers(500)));
  expect(await client.count(namespace)).toBe(2);
});

test('appends keep their call order without being awaited', async () => {
  const store = open();
  await Promise.all(numbers(30).map((uuid) => store.append(KEY, entries(uuid))));
  expect(await store.load(KEY)).toEqual(entries(...numbers(30)));
});

test('concurrent writers store each entry once, and the summary matches the transcript', async () => {
  await Promise.all(
    numbers(6).map(async (writer) => {
      const store = open();
      for (const step of numbers(8)) {
        const uuid = `${writer}-${step}`;
        await store.append(KEY, [
          ...entries(`shared-${step}`),
          { type: 'custom-title', uuid, customTitle: uuid },
        ]);
      }
    }),
  );
  const uuids = (await open().load(KEY))?.map(({ uuid }) => uuid) ?? [];
  for (const writer of ['shared', ...numbers(6)])
    expect(uuids.filter((uuid) => uuid?.startsWith(writer))).toEqual(
      numbers(8).map((step) => `${writer}-${step}`),
    );
  expect(await open().listSessionSummaries('p')).toMatchObject([{ data: { customTitle: uuids.at(-1) } }]);
});

test('uuids can be used again after another store deleted the session', async () => {
  const store = open();
  for (const uuid of 'ab') await store.append(KEY, entries(uuid));
  await open().delete(KEY);
  for (const uuid of 'cd') await open().append(KEY, entries(uuid));
  await store.append(KEY, entries('a', 'c'));
  expect(await store.load(KEY)).toEqual(entries('c', 'd', 'a'));
});

test('an entry and a summary can exceed the request limit', async () => {
  const key = { projectKey: '-project', sessionId: randomUUID() };
  const large = [
    { type: 'last-prompt', uuid: 'a', lastPrompt: '😀"€'.repeat(300_000) },
    { type: 'custom-title', uuid: 'b', customTitle: 'large' },
  ];
  await Promise.all([open().append(key, large), open().append(key, large)]);
  expect(await open().load(key)).toEqual(large);
  const uploads = (await client.list(namespace).all()).filter(({ id }) => /\/part\/.*\/0$/.test(id));
  expect(uploads).toHaveLength(1);
  expect(await listSessions({ dir: '/project', sessionStore: open() })).toMatchObject([
    { customTitle: 'large' },
  ]);
  await open().delete(key);
  expect(await client.count(namespace)).toBe(0);
});

test('any string can be a part of a key or of an entry', async () => {
  const store = open();
  const names = [
    'a',
    'a/a',
    'a%2Fa',
    'main',
    '..',
    'a\n',
    '\0',
    '\ud800',
    '\ud801',
    'x'.repeat(120),
    '😀'.repeat(999),
  ];
  for (const name of names) {
    await store.append({ projectKey: name, sessionId: name }, entries(name));
    await store.append({ projectKey: name, sessionId: name, subpath: name }, entries('sub'));
  }
  for (const name of names) {
    const key = { projectKey: name, sessionId: name };
    expect(await store.load(key)).toEqual(entries(name));
    expect(await store.listSessions(name)).toMatchObject([{ sessionId: name }]);
    expect(await store.listSubkeys(key)).toEqual([name]);
    await store.delete(key);
  }
});

test('the golden transcript can be continued', async () => {
  for (const object of golden) await client.namespace(namespace).put(object);
  expect(await open().listSessions('p')).toMatchObject([{ sessionId: 's' }]);
  expect(await open().listSubkeys(KEY)).toEqual(['subagents/ü']);
  expect(await open().load({ subpath: 'subagents/ü', ...KEY })).toEqual(entries('c'));
  await open().append(KEY, entries('b', 'd'));
  expect(await open().load(KEY)).toEqual(entries('a', 'b', 'd'));
});

test('a missing name selects nothing', async () => {
  await open().append(KEY, entries('a'));
  for (const subpath of [undefined, ''])
    await expect(open().delete({ subpath, ...KEY })).rejects.toThrow('leave the property out');
  await expect(open().listSessions(undefined as never)).rejects.toThrow('project key is undefined');
  await expect(open().listSessionSummaries(null as never)).rejects.toThrow('project key is null');
  expect(await open().load(KEY)).toEqual(entries('a'));
});

test.each([NaN, -Infinity, 2n ** 60n])('%s is named, and nothing is stored', async (cost) => {
  await expect(open().append(KEY, [...entries('a'), { type: 'user', cost }])).rejects.toThrow(
    `${cost} (in "cost")`,
  );
  expect(await open().load(KEY)).toBeNull();
});

test('the SDK imports a local session', async () => {
  const [folder, sessionId] = [mkdtempSync(`${tmpdir()}/claude-`), randomUUID()];
  vi.stubEnv('CLAUDE_CONFIG_DIR', folder);
  try {
    mkdirSync(`${folder}/projects/-project`, { recursive: true });
    const lines = entries('a', 'b', 'c').map((entry) => `${JSON.stringify(entry)}\n`);
    writeFileSync(`${folder}/projects/-project/${sessionId}.jsonl`, lines.join(''));
    for (let round = 0; round < 2; round++)
      await importSessionToStore(sessionId, open(), { dir: '/project' });
    expect(await open().load({ projectKey: '-project', sessionId })).toEqual(entries('a', 'b', 'c'));
  } finally {
    vi.unstubAllEnvs();
    rmSync(folder, { recursive: true });
  }
});

test('an append that has timed out does not follow a deletion', async () => {
  let late: (() => Promise<Response>) | undefined;
  const send: typeof fetch = (url, request) => {
    if (late || !(url as string).endsWith('/batch')) return fetch(url, request);
    late = () => fetch(url, { ...request, signal: null });
    return Promise.reject(new Error('timeout'));
  };
  const store = new AgentStateSessionStore(new Client({ fetch: send, retry: { maxRetries: 0 } }), {
    namespace,
  });
  await expect(store.append(KEY, entries('late'))).rejects.toThrow('no response');
  await store.delete(KEY);
  expect([(await late?.())?.status, await client.count(namespace)]).toEqual([422, 0]);
});

test('an erasure includes the sessions that children have created', async () => {
  await open().append({ ...KEY, sessionId: 'shared' }, entries('earlier'));
  const runs = client.runs(namespace);
  const stop = new AbortController();
  const worker = runs.serve(
    async (run) => {
      if (run.input === 'parent') return void (await run.call('research', 'child'));
      for (const sessionId of ['generated', 'shared'])
        await open().append({ ...KEY, sessionId }, entries('secret'));
    },
    { concurrency: 2, signal: stop.signal },
  );
  expect(await runs.wait((await runs.send('s', 'parent')).id)).toMatchObject({ status: 'done' });
  stop.abort();
  await worker;
  await open().erase(KEY);
  expect(await client.prefixes(namespace, { prefix: 'p/' }).all()).toEqual(['shared']);
});

test('one store serves the tenants of a pool, even if one is a fork of the other', async () => {
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const storeOf = (name: string) => new AgentStateSessionStore(client, { namespace: `${namespace}/${name}` });
  const store = storeOf('*');
  // Like p-queue, it calls each job in the async context of an earlier one.
  let inQueue: ReturnType<typeof AsyncLocalStorage.snapshot> | undefined;
  void client.runs<string>(`${namespace}/*`).serve(
    (run) => {
      inQueue ??= AsyncLocalStorage.snapshot();
      return inQueue(() => store.forRun(run).append(KEY, entries(run.input)));
    },
    { signal: stop.signal },
  );
  const append = async (name: string, uuid: string) => {
    const runs = client.runs(`${namespace}/${name}`);
    await runs.wait((await runs.send('t', uuid)).id);
  };
  await append('a', 'first');
  await client.fork(`${namespace}/a`, `${namespace}/b`);
  await storeOf('b').append(KEY, entries('own'));
  await append('a', 'second');
  await append('b', 'second');
  expect(await storeOf('a').load(KEY)).toEqual(entries('first', 'second'));
  expect(await storeOf('b').load(KEY)).toEqual(entries('first', 'own', 'second'));
  await expect(store.load(KEY)).rejects.toThrow('forRun(run)');
});
