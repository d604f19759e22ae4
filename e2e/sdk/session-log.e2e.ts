import { once } from 'node:events';
import { seededRandom } from '#testkit';
import { Client, type Namespace, type RunHandler } from '../../sdks/typescript/client/src';
import {
  type Change,
  labelSession,
  listSessions,
  type ListSessionsOptions,
  searchSessions,
  SessionLogs,
} from '../../sdks/typescript/client/src/session-log';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';

const [MAIN, OTHER] = ['p/s/main/', 'p/s/other/'];
const LARGE = 'é'.repeat(140_000);

/**
 * Goal: a session is complete until it expires, and can be listed and searched. Method: use the log against a real node,
 * and interrupt writers between their requests. The tests of the adapters cover concurrent appends, pops and deletions.
 */
describe('the session log', () => {
  const scratch = new Scratch();
  let url: string;
  let client: Client;
  let objects: Namespace;
  let namespaces = 0;
  beforeAll(async () => {
    ({ url } = await scratch.start({ dataDir: await scratch.folder() }));
    client = new Client(url);
  });
  beforeEach(() => void (objects = client.namespace(`sessions-${namespaces++}`)));
  const stop = new AbortController();
  let serving: Promise<void> | undefined;
  afterAll(async () => {
    stop.abort();
    await serving;
    await scratch.clear();
  });

  const open = (ttlMinutes?: number, through = client): SessionLogs =>
    new SessionLogs(through, objects.name, { framework: 'test', ttlMinutes });
  const mainOf = (prefix: string): object => (prefix.startsWith('p/s/') ? { main: MAIN } : {});
  const append = (logs: SessionLogs, prefix: string, change: Change): Promise<void> =>
    logs.transact(prefix, (log) => log.commit({ name: prefix, ...change }), mainOf(prefix));
  const read = (prefix: string, logs = open()): Promise<string[]> =>
    logs.transact(prefix, (log) => log.read(), { load: true, ...mainOf(prefix) });
  const watched = (before: (path: string) => unknown): Client =>
    new Client(url, {
      retry: { maxRetries: 0 },
      fetch: async (target, request) => {
        await before(target as string);
        return fetch(target, request);
      },
    });

  test('a write that has timed out does not follow a deletion', async () => {
    let late: (() => Promise<Response>) | undefined;
    const slow = new Client(url, {
      retry: { maxRetries: 0 },
      fetch: (target, request) => {
        if (late || !(target as string).endsWith('/batch')) return fetch(target, request);
        late = () => fetch(target, { ...request, signal: null });
        return Promise.reject(new Error('timeout'));
      },
    });
    await expect(append(open(undefined, slow), MAIN, { text: '["late"]' })).rejects.toThrow('no response');
    await open(undefined, slow).delete(MAIN);
    expect([(await late?.())?.status, await objects.count()]).toEqual([422, 0]);
  });

  test('no object expires before its session, whichever request is the last', async () => {
    const seed = 1;
    const below = seededRandom(seed);
    const early: string[] = [];
    const crashing = watched(async (path) => {
      if (!path.endsWith('/batch')) return;
      const all = await objects.query({ fields: [] }).all();
      const ends = new Map(all.map((one) => [one.id, one.expires_at ?? 'never']));
      ends.delete(`${MAIN}renewal`);
      for (const [id, end] of ends) if (end < (ends.get(`${MAIN}head`) ?? '')) early.push(id);
      if (below(100) < 15) throw new Error('crash');
    });
    const expected: Record<string, string[]> = { [MAIN]: [], [OTHER]: [] };
    for (let step = 0; step < 40; step++) {
      const [prefix, minutes] = [below(2) ? MAIN : OTHER, [undefined, 10, 10, 12, 60][below(5)]];
      const text = step % 20 === 5 ? LARGE : `${step}`;
      if (below(100) < 20) await objects.deleteMatching({ type: 'session.renewal' });
      if (await append(open(minutes, crashing), prefix, { text }).catch(() => 'crashed')) continue;
      expected[prefix]?.push(text);
      const chunks = await objects.query({ type: 'session.chunk', fields: [] }).all();
      const ttls = new Set(chunks.map((one) => one.ttl_seconds));
      expect({ seed, step, ttls }).toEqual({ seed, step, ttls: new Set([minutes && minutes * 90]) });
    }
    expect({ seed, early }).toEqual({ seed, early: [] });
    expect(Object.values(expected).flat().length).toBeGreaterThan(10);
    expect({ [MAIN]: await read(MAIN), [OTHER]: await read(OTHER) }).toEqual(expected);
  });

  test('a commit after the end of a period renews all objects, also in several batches', async () => {
    for (let count = 0; count < 12; count++) await append(open(10), OTHER, { text: '€'.repeat(131_072) });
    const { commit_seq: position } = (await objects.timeline()).newest;
    let hasEnded = false;
    const late = watched(async (path) => {
      if (!hasEnded && path.endsWith('/batch')) hasEnded = !!(await objects.delete(`${MAIN}renewal`));
    });
    await append(open(10, late), MAIN, { text: 'new' });
    expect((await objects.query({ fields: [] }).all()).filter((one) => one.commit_seq <= position)).toEqual(
      [],
    );
  });

  test('a session expires completely without a worker', async () => {
    for (const prefix of [OTHER, MAIN]) await append(open(2 / 60), prefix, { text: LARGE });
    await until('the expiry', async () => (await objects.count()) === 0);
  });

  test('only expiry changes the format, in all logs of the session', async () => {
    const formats = async (): Promise<unknown[]> =>
      (await objects.getMany([`${MAIN}head`, `${OTHER}head`])).map((head) => head?.body);
    for (const prefix of [OTHER, MAIN]) await append(open(), prefix, { text: 'a' });
    expect(await formats()).toMatchObject([{ format: 1 }, { format: 1 }]);
    await append(open(10), MAIN, { text: 'b' });
    expect(await formats()).toMatchObject([{ format: 2 }, { format: 2 }]);
  });

  test('a history loads in one request, and has the framework as its author', async () => {
    const texts = ['a', LARGE, 'b'];
    for (const text of texts) await append(open(), 's/', { text });
    const paths: string[] = [];
    expect(
      await read(
        's/',
        open(
          undefined,
          watched((path) => paths.push(path)),
        ),
      ),
    ).toEqual(texts);
    expect(paths).toHaveLength(1);
    expect(new Set((await objects.list().all()).map((one) => one.by))).toEqual(new Set(['test']));
  });

  test('sessions are listed and searched', async () => {
    const listed = async (options: ListSessionsOptions): Promise<string[]> =>
      (await listSessions(client, objects.name, options)).map((one) => one.sessionId);
    const found = (words: string): Promise<unknown> => searchSessions(client, objects.name, words);
    const message = { role: 'user', text: 'My <kettle>\nleaks' };
    await append(open(), 'a/', { text: '["json"]', name: 'a\ud800', messages: [message], status: 'waiting' });
    await append(open(), 'b/', { text: '[1]', messages: [{ role: 'tool', text: `\ud800${LARGE}` }] });
    await append(open(), 'b/', { text: '["é"]' });
    await append(open(), OTHER, { text: '[]', messages: [message] });
    const [b, a] = await listSessions(client, objects.name);
    expect(a).toMatchObject({ sessionId: 'a\ud800', status: 'waiting', lastMessage: message });
    expect(b).toMatchObject({ steps: 2, size: 9, lastMessage: { text: ` ${'é'.repeat(199)}` } });
    for (const options of [{ status: 'waiting' } as const, { activeBefore: b?.updatedAt }])
      expect(await listed(options)).toEqual(['a\ud800']);
    for (const options of [{ limit: 1 }, { activeAfter: a?.updatedAt }])
      expect(await listed(options)).toEqual(['b/']);
    expect([await found('leak'), await found('json')]).toEqual([[{ session: a, text: message.text }], []]);
    await append(open(), 'a/', { keep: 0 });
    expect(await found('leak')).toEqual([]);
    expect((await listSessions(client, objects.name))[0]).toMatchObject({ size: 0, lastMessage: undefined });
  });

  test('a session is waiting while its run waits for an answer', async () => {
    const runs = client.runs(objects.name);
    const listed = async (options: ListSessionsOptions): Promise<string[]> =>
      (await listSessions(client, objects.name, options)).map((one) => `${one.prefix} ${one.status}`);
    const messages = [{ role: 'user', text: 'kettle' }];
    const names = { 'a/': 'a', 'chat/b/': 'b', 'other/a/': 'a', 'sleeps/': 'sleeps' };
    for (const [prefix, name] of Object.entries(names))
      await append(open(), prefix, { text: '[]', name, owner: 'ada', messages });
    const handler: RunHandler = (run) => {
      if (run.thread === 'sleeps') return run.sleep('day', 86_400);
      if (run.thread !== 'b') return run.ask('ok');
      // This run stays `running`, because another branch works.
      return Promise.all([run.ask('ok'), run.once('work', () => once(run.signal, 'abort').then(() => null))]);
    };
    serving = runs.serve(handler, { concurrency: 2, signal: stop.signal });
    for (const id of ['sleeps', 'a', 'b', 'without-session']) await runs.send(id, null, { id });
    for (const id of ['a', 'without-session']) await runs.wait(id);
    await until('the question of b', async () => (await runs.get('b')).questions.length > 0);
    const [waiting, idle] = [
      ['chat/b/ waiting', 'a/ waiting'],
      ['sleeps/ idle', 'other/a/ idle'],
    ];
    expect(await listed({})).toEqual([...idle, ...waiting]);
    for (const options of [{}, { owner: 'ada' }, { words: 'kettle' }]) {
      expect(await listed({ ...options, status: 'waiting' })).toEqual(waiting);
      expect(await listed({ ...options, status: 'idle' })).toEqual(idle);
    }
    expect(await listed({ owner: 'bob', status: 'waiting' })).toEqual([]);
    await runs.answer('a', 'ok', true);
    await runs.terminate('b');
    expect(await listed({ status: 'waiting' })).toEqual([]);
  });

  test('the sessions of an owner are listed and searched in pages', async () => {
    const pages = async (owner: string, words?: string, cursor?: string): Promise<string[]> => {
      const page = await listSessions(client, objects.name, { owner, words, cursor, limit: 2 });
      const ids = page.map((one) => one.sessionId).join(' ');
      return ids ? [ids, ...(await pages(owner, words, page.at(-1)?.cursor))] : [];
    };
    const messages = [{ role: 'user', text: 'kettle' }];
    for (const [name, owner] of Object.entries({
      'a/': 'ada é',
      'b/': undefined,
      'c/': 'bob',
      'd/': 'ada é',
    }))
      await append(open(10), name, { text: '[]', owner, messages });
    await labelSession(client, objects.name, 'b/', { owner: 'ada é', title: 'Toaster' });
    await append(open(10), 'b/', { text: '[]', status: 'waiting' });
    for (const words of [undefined, 'kettle']) expect(await pages('ada é', words)).toEqual(['b/ d/', 'a/']);
    expect([await pages('ada é', 'toaster'), await pages('bob', 'toaster')]).toEqual([['b/'], []]);
    await labelSession(client, objects.name, 'b/', { owner: '' });
    expect(await listSessions(client, objects.name, { limit: 1 })).toMatchObject([
      {
        owner: undefined,
        title: 'Toaster',
        status: 'waiting',
        steps: 2,
        expiresAt: expect.any(Date) as Date,
      },
    ]);
    expect(await pages('ada é', 'kettle')).toEqual(['d/ a/']);
    await expect(labelSession(client, objects.name, 'e/', {})).rejects.toThrow('no session has the prefix');
    await expect(pages('bob', undefined, '2')).rejects.toThrow('the cursor is invalid');
    await expect(listSessions(client, objects.name, { owner: undefined })).rejects.toThrow('the owner is');
  });

  test('an attachment is stored once, and is renewed and deleted with its log', async () => {
    const attachment = (): Promise<unknown> => open().transact('a/', (log) => log.attachment('one'));
    for (const text of [LARGE, 'ignored']) await open(10).transact('a/', (log) => log.attach('one', text));
    await append(open(20), 'a/', { text: '[]' });
    const stored = await objects.query({ prefix: 'a/log/', fields: [] }).all();
    expect([await attachment(), stored.map((one) => one.ttl_seconds)]).toEqual([LARGE, Array(4).fill(1_800)]);
    await open().delete('a/');
    expect([await attachment(), await objects.count()]).toEqual([undefined, 0]);
  });

  test.each([0, -1, NaN, 1e9])('the time to live %s is refused', (minutes) => {
    expect(() => open(minutes)).toThrow('ttlMinutes must be above 0');
  });
});
