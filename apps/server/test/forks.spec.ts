import { join } from 'node:path';
import { commitSeq } from '#contracts';
import { DEFAULT_GROUP, NO_SETTINGS, type NamespaceSettings } from '#replication';
import { readApplied, skipPositions } from '#state-machine';
import { DEFAULT_STATE_MEMORY, RocksStateStores } from '#storage';
import { until } from '../../../tools/launcher/until';
import { claims, KEY, mint, startTestServer, type TestServer } from './test-server';

/** Goal: a fork is safe to retry, loosens no setting, and works after a restore. Method: a real server. */
let test: TestServer;
beforeAll(async () => {
  test = await startTestServer({
    CAP_KEY_ACTIVE: KEY,
    AUDIT_DATA_ACCESS: 'writes',
    QUOTA_OBJECTS: '50',
    ERASURE_ROUNDS_PER_DAY: '1000',
    HISTORY_RETENTION_SECONDS: '3600',
    HISTORY_RETENTION_BYTES: '1000000',
  });
});

const token = mint(claims({ ns: '*' }));
const get = (path: string) => test.send('GET', `/v1/${path}`, { token });
const put = async (ns: string, id: string) =>
  (await test.send('PUT', `/v1/${ns}/objects/${id}`, { json: { body: id }, token })).json<{
    commit_seq: number;
  }>();
const fork = (ns: string, to: string, key?: string, as = token) =>
  test.send('POST', `/v1/${ns}/fork`, {
    json: { to },
    token: as,
    headers: key ? { 'idempotency-key': key } : {},
  });

describe('an idempotency key', () => {
  it('belongs to one target', async () => {
    await put('one', 'a');
    await put('occupied', 'a');
    expect((await fork('one', 'occupied', 'k')).status).toBe(409);
    expect((await fork('one', 'one-a', 'k')).status).toBe(201);
    for (const to of ['one-b', 'occupied'])
      expect((await fork('one', to, 'k')).json()).toMatchObject({ code: 'idempotency_key_reused' });
    expect((await get('one-b/objects')).json()).toEqual([]);
  });

  it('returns the first response, even after another fork has replaced the target', async () => {
    await put('first', 'a');
    const first = await fork('first', 'reused', 'k');
    await test.send('DELETE', '/v1/reused', { token });
    expect((await fork('nothing', 'reused')).status).toBe(201);
    const retry = await fork('first', 'reused', 'k');
    expect([retry.status, retry.text, retry.headers['idempotency-replayed']]).toEqual([
      201,
      first.text,
      'true',
    ]);
    expect((await get('reused/objects')).json()).toEqual([]);
  });

  it('of the request that emptied a target is still known after the fork', async () => {
    await put('source', 'a');
    await put('emptied', 'old');
    const empty = () => test.send('DELETE', '/v1/emptied', { token, headers: { 'idempotency-key': 'k' } });
    const first = await empty();
    expect((await fork('source', 'emptied')).status).toBe(201);
    expect((await empty()).text).toBe(first.text);
    expect((await get('emptied/objects')).json()).toMatchObject([{ id: 'a' }]);
  });

  it('of a client that may only read the origin is not shared with other clients', async () => {
    const grants = [
      { ns: ['template'], ops: ['GET'] },
      { ns: ['trial-*'], ops: ['PUT'] },
    ];
    const admin = mint(claims({ ns: 'admin://global', ops: ['ADMIN'] }));
    await test.send('PUT', '/admin/roles/trial', { json: { grants }, token: admin });
    const [ada, bob] = ['ada', 'bob'].map((jti) =>
      mint(claims({ jti, ns: undefined, ops: undefined, roles: ['trial'] })),
    );
    expect((await fork('template', 'trial-a', 'k', ada)).status).toBe(201);
    expect((await fork('template', 'trial-b', 'k', bob)).status).toBe(201);
    expect((await fork('template', 'trial-c', 'k', bob)).status).toBe(422);
    expect((await fork('template', 'trial-d', 'k')).status).toBe(201);
  });
});

it('replaces a namespace that has had erasures, and keeps them', async () => {
  const stateOf = async (id: string) => (await get(`tenant/erasures/${id}`)).json()['state'];
  const erase = async (prefix: string): Promise<string> => {
    const { id } = (await test.send('POST', '/v1/tenant/erase', { json: { prefix }, token })).json<{
      id: string;
    }>();
    await until('the removal', async () => (await stateOf(id)) !== 'removing');
    return id;
  };
  for (const id of ['ada', 'bo', 'cy']) await put('tenant', id);
  const done = await erase('bo');
  await until('the first receipt', async () => (await stateOf(done)) === 'done');
  const resume = test.holdCommands('erasureRound');
  const pending = await erase('cy');
  await fork('tenant', 'tenant-copy');
  await test.send('DELETE', '/v1/tenant', { token });
  expect((await fork('tenant-copy', 'tenant')).status).toBe(201);
  resume();
  expect((await get('tenant/objects')).json()).toMatchObject([{ id: 'ada' }]);
  expect((await get(`tenant/erasures/${done}`)).json()).toMatchObject({
    receipt: { forks: ['tenant-copy'] },
  });
  await until('the receipt', async () => (await stateOf(pending)) === 'done');
});

describe('the settings of a fork', () => {
  async function inherited(ns: string, settings: Partial<NamespaceSettings>): Promise<unknown> {
    await test.engine.namespaces.set(ns, { ...NO_SETTINGS, ...settings });
    expect((await fork(ns, `${ns}-fork`)).status).toBe(201);
    return test.engine.namespaces.settings(`${ns}-fork`);
  }

  it('are the defaults where the origin is looser', async () => {
    const looser = { audit: 'none', quota: { objects: 51 }, replicas: 1, historyBytes: 1_000_001 } as const;
    const retention = { seconds: 3_601, commits: undefined };
    expect(await inherited('loose', { ...looser, retention })).toEqual({
      ...NO_SETTINGS,
      inheritedFrom: 'loose',
    });
  });

  it('are those of the origin where it is stricter', async () => {
    const stricter: Partial<NamespaceSettings> = {
      audit: 'all',
      ...{ quota: { objects: 49, bytes: 1e6 }, replicas: 5, historyBytes: 999_999 },
      ...{ maxQps: 1_000, maxBytes: 1_000, retention: { seconds: 60, commits: 9 }, indexes: ['$.n'] },
    };
    expect(await inherited('strict', stricter)).toEqual({
      ...NO_SETTINGS,
      ...stricter,
      inheritedFrom: 'strict',
    });
  });
});

it('forks, compares and reads the present after a restore, but not a discarded position', async () => {
  await put('restored', 'a');
  const { commit_seq: keptSeq } = await put('other', 'x');
  await test.server.stop();
  const DATA_DIR = test.server.config.dataDir;
  const stores = new RocksStateStores({ folder: join(DATA_DIR, 'groups'), memory: DEFAULT_STATE_MEMORY });
  const store = await stores.open(DEFAULT_GROUP);
  const restoredSeq = readApplied(store).commitSeq + 1_000;
  store.write({ puts: [skipPositions(store, commitSeq(restoredSeq))], deletes: [] });
  await store.flush();
  await store.close();
  test = await startTestServer({ CAP_KEY_ACTIVE: KEY, DATA_DIR });
  for (const path of ['new/timeline', 'restored/diff?with=new', `restored/objects?at_seq=${keptSeq}`])
    expect([path, (await get(path)).status]).toEqual([path, 200]);
  expect((await get(`restored/diff?from_seq=${keptSeq + 1}`)).status).toBe(410);
  expect((await fork('restored', 'inspect')).json()).toMatchObject({ at_seq: restoredSeq, objects: 1 });
  await put('restored', 'b');
  await put('inspect', 'c');
  const merged = await test.send('POST', '/v1/restored/merge', { json: { from: 'inspect' }, token });
  expect(merged.json()).toMatchObject({ added: 1 });
  expect((await get(`restored/diff?from_seq=${restoredSeq}`)).json()).toMatchObject([
    { id: 'b' },
    { id: 'c' },
  ]);
});
