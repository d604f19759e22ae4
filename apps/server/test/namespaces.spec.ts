import { StateError } from '#contracts';
import { until } from '../../../tools/launcher/until';
import { KEY, type TestServer, claims, mint, pretendSettings, startTestServer } from './test-server';

const PATH = `/admin/namespaces/${encodeURIComponent('agent://pinned')}`;
const PINNED = {
  regions: ['eu-west-1'],
  replicas: 1,
  read_replicas: { 'eu-west-1': 1 },
  max_qps: 100,
  max_bytes: 64,
  history_retention_seconds: 60,
  history_retention_commits: 0,
  history_retention_bytes: 4096,
  indexes: ['$.status', "$['owner'].id"],
};

/** Goal: namespace settings work as documented. Method: a real server. */
describe('/admin/namespaces', () => {
  let test: TestServer;
  beforeAll(async () => {
    test = await startTestServer({ REGION: 'eu-west-1' });
  });
  const configure = (ns: string, json: object) => test.send('PUT', `/admin/namespaces/${ns}`, { json });

  it('replaces, returns and deletes settings', async () => {
    expect((await test.send('GET', PATH)).status).toBe(404);
    const set = await test.send('PUT', PATH, { json: PINNED });
    const shown = {
      ns: 'agent://pinned',
      ...PINNED,
      indexes_building: [],
      group_id: 2,
      moving_to_group_id: null,
      state: 'active',
      regions_after_delete: null,
      under_replicated: false,
    };
    // The response can come before or after the end of the move and of the builds.
    const progress = { state: expect.any(String) as string, indexes_building: expect.any(Array) as string[] };
    expect([set.status, set.json()]).toEqual([200, { ...shown, ...progress }]);
    await until('the indexes', async () => {
      const { state, indexes_building: building } = (await test.send('GET', PATH)).json();
      return state === 'active' && String(building) === '';
    });
    expect((await test.send('GET', PATH)).json()).toEqual(shown);
    expect((await test.send('GET', '/admin/namespaces')).json()).toEqual([shown]);

    const again = await test.send('PUT', PATH, { json: { regions: null, max_qps: 5 } });
    expect(again.json()).toEqual({
      ...shown,
      regions: null,
      replicas: 3,
      read_replicas: {},
      max_qps: 5,
      group_id: 1,
      state: progress.state,
      max_bytes: null,
      history_retention_seconds: null,
      history_retention_commits: null,
      history_retention_bytes: null,
      indexes: [],
      indexes_building: [],
      under_replicated: true,
    });
    expect((await test.send('DELETE', PATH)).status).toBe(204);
    expect((await test.send('DELETE', PATH)).status).toBe(404);
    expect((await test.send('GET', '/admin/namespaces')).json()).toEqual([]);
  });

  it('reports the indexes that are incomplete, regardless of the notation of their paths', async () => {
    const building = async () => (await test.send('GET', '/admin/namespaces/built')).json().indexes_building;
    await configure('built', { indexes: ['$.owner.id'] });
    await until('the index', async () => String(await building()) === '');
    const resume = test.holdCommands('indexes');
    await configure('built', { indexes: PINNED.indexes });
    expect(await building()).toEqual(['$.status']);
    jest.spyOn(test.engine, 'read').mockRejectedValueOnce(new StateError('no_leader', 'none'));
    expect(await building()).toBeNull();
    resume();
  });

  it.each([
    [{ reads: 'fast' }, ['reads']],
    [{ regions: [] }, ['regions']],
    [{ regions: 'eu-west-1' }, ['regions']],
    [{ regions: ['eu', 'eu'] }, ['regions']],
    [{ regions: ['e u'] }, ['regions']],
    [{ regions: [1] }, ['regions']],
    [{ regions: ['eu'], home_region: 'us' }, ['home_region']],
    [{ replicas: 0 }, ['replicas']],
    [{ replicas: 10, max_qps: 0 }, ['max_qps', 'replicas']],
    [{ max_bytes: -1, history_retention_seconds: 1.5 }, ['history_retention_seconds', 'max_bytes']],
    [{ max_bytes: 1_048_577 }, ['max_bytes']],
    [{ read_replicas: ['eu'] }, ['read_replicas']],
    [{ read_replicas: { eu: 0 } }, ['read_replicas']],
    [{ regions: ['eu'], read_replicas: { us: 1 } }, ['read_replicas.us']],
    [{ region: ['eu'] }, ['region']],
    [{ indexes: '$.a' }, ['indexes']],
    [{ indexes: [1] }, ['indexes']],
    [{ indexes: ['$.a[*]'] }, ['indexes']],
    [{ indexes: ['$.a', "$['a']"] }, ['indexes']],
    [{ indexes: [`$.${'a'.repeat(255)}`] }, ['indexes']],
    [{ indexes: Array.from({ length: 17 }, (_, at) => `$.f${at}`) }, ['indexes']],
  ])('names the invalid fields of %j and changes nothing', async (json, fields) => {
    const response = await test.send('PUT', PATH, { json });
    expect(response.status).toBe(400);
    const { code, errors } = response.json<{ code: string; errors: { field: string }[] }>();
    expect([code, errors.map(({ field }) => field).sort()]).toEqual(['invalid_request', fields]);
    expect((await test.send('GET', PATH)).status).toBe(404);
  });

  it('serves a namespace that is pinned to its own region', async () => {
    expect((await configure('here', { regions: ['eu-west-1'] })).status).toBe(200);
    expect((await test.send('PUT', '/v1/here/objects/x', { json: {} })).status).toBe(200);
  });

  it('rejects an invalid namespace', async () => {
    for (const method of ['GET', 'DELETE']) {
      const response = await test.send(method, '/admin/namespaces/a%20b');
      expect([response.status, response.json().code]).toEqual([400, 'invalid_request']);
    }
    expect((await test.send('PUT', PATH)).json()).toMatchObject({ code: 'invalid_json' });
  });

  it('rejects a request over the limits of its namespace', async () => {
    await configure('small', { max_bytes: 20 });
    const tooLarge = await test.send('PUT', '/v1/small/objects/x', { json: { body: 'x'.repeat(20) } });
    expect([tooLarge.status, tooLarge.json()]).toEqual([
      413,
      expect.objectContaining({ code: 'payload_too_large', limit_bytes: 20 }),
    ]);
    expect(tooLarge.json().detail).toContain('max_bytes of the namespace');
    expect((await test.send('PUT', '/v1/small/objects/x', { json: {} })).status).toBe(200);

    await configure('slow', { max_qps: 2 });
    const statuses: number[] = [];
    for (let count = 0; count < 20; count++)
      statuses.push((await test.send('GET', '/v1/slow/objects')).status);
    expect(statuses.slice(0, 2)).toEqual([200, 200]);
    expect(statuses).toContain(429);
    const limited = await test.send('GET', '/metrics');
    expect(limited.text).toMatch(/^rate_limit_exceeded_total\{ns="slow"\} \d+$/m);
  });
});

const VERBS = [
  ['PUT', '/objects/x', 'PUT'],
  ['POST', '/objects', 'PUT'],
  ['PATCH', '/objects/x', 'PUT'],
  ['GET', '/objects/x', 'GET'],
  ['GET', '/objects/x/history', 'GET'],
  ['GET', '/objects', 'GET'],
  ['POST', '/query', 'GET'],
  ['DELETE', '/objects/x', 'DELETE'],
  ['GET', '/watch', 'WATCH'],
  ['POST', '/batch', 'PUT'],
  ['POST', '/lease/acquire', 'LEASE'],
  ['POST', '/lease/renew', 'LEASE'],
  ['POST', '/lease/release', 'LEASE'],
  ['GET', '/lease/x', 'LEASE'],
  ['POST', '/claim', 'LEASE'],
] as const;

/** Admin requests that name a namespace outside a `/v1` path. */
const OPERATORS_VERBS = [
  ['POST', '/admin/explain-query', { ns: 'secret-name', where: { '$.a': 1 } }],
  ['GET', '/admin/dump?ns=secret-name', undefined],
] as const;

/** Admin requests that name no namespace, or only access its settings. */
const OPERATORS_OTHER_VERBS = [
  ['POST', '/admin/explain-query'],
  ['GET', '/admin/dump'],
  ['POST', '/admin/snapshot'],
  ['GET', '/admin/snapshots'],
  ['GET', '/admin/manifest'],
  ['POST', '/admin/trim-wal'],
  ['GET', '/admin/cluster'],
  ['GET', '/admin/jobs'],
  ['GET', '/admin/clock'],
  ['POST', '/admin/clock'],
  ['POST', '/admin/cluster/nodes'],
  ['DELETE', '/admin/cluster/nodes/x'],
  ['POST', '/admin/cluster/transfer-leader'],
  ['POST', '/admin/cluster/start-erasure-round'],
  ['POST', '/admin/cluster/move-namespace'],
  ['GET', '/admin/namespaces'],
  ['GET', '/admin/namespaces/x'],
  ['PUT', '/admin/namespaces/x'],
  ['DELETE', '/admin/namespaces/x'],
] as const;

/**
 * Goal: a node outside a region pin never serves the namespace. Method: send every request with and without tokens.
 */
describe('a namespace pinned to other regions', () => {
  it('gets 451 for every request, before the body is read and without a metric label', async () => {
    const test = await startTestServer({ REGION: 'us-west-2', CAP_KEY_ACTIVE: KEY, RATE_LIMIT_QPS: '1' });
    pretendSettings(test, 'secret-name', { regions: ['eu-west-1', 'eu-central-1'] });
    const ops = ['PUT', 'GET', 'DELETE', 'WATCH', 'LEASE'];
    const token = mint(claims({ ns: 'secret-name', ops, max_qps: 1 }));
    for (const [method, path] of VERBS) {
      const body = method === 'GET' || method === 'DELETE' ? undefined : 'this is no JSON';
      const response = await test.send(method, `/v1/secret-name${path}`, { token, body });
      expect([method, path, response.status, response.json()]).toEqual([
        method,
        path,
        451,
        expect.objectContaining({
          code: 'region_not_allowed',
          region: 'us-west-2',
          allowed_regions: ['eu-west-1', 'eu-central-1'],
        }),
      ]);
    }
    const admin = mint(claims({ ns: 'admin://global', ops: ['ADMIN'] }));
    for (const [method, path, json] of OPERATORS_VERBS) {
      const response = await test.send(method, path, { token: admin, json });
      expect([path, response.status, response.json().code, response.json().allowed_regions]).toEqual([
        path,
        451,
        'region_not_allowed',
        ['eu-west-1', 'eu-central-1'],
      ]);
    }
    // A token without access to the namespace must not reveal its pin.
    const other = mint(claims({ ns: 'other', ops }));
    expect((await test.send('GET', '/v1/secret-name/objects', { token: other })).status).toBe(403);
    const { text } = await test.send('GET', '/metrics', { token: admin });
    expect(text).toMatch(/^region_refused_total\{op="ADMIN",reason="pin"\} 2$/m);
    expect(text).toMatch(/^region_refused_total\{op="PUT",reason="pin"\} 4$/m);
    expect(text).not.toContain('secret-name');
    expect(test.commands).toEqual([]);
  });

  it('is rejected for a token of other regions', async () => {
    const test = await startTestServer({ REGION: 'us-west-2', CAP_KEY_ACTIVE: KEY });
    const token = mint(claims({ regions: ['eu-west-1'], ops: ['PUT', 'GET', 'DELETE', 'WATCH', 'LEASE'] }));
    for (const [method, path] of VERBS) {
      const response = await test.send(method, `/v1/agent%3A%2F%2Fdemo${path}`, { token });
      expect([path, response.status, response.json().allowed_regions]).toEqual([path, 451, ['eu-west-1']]);
    }
    const admin = mint(claims({ ns: 'admin://global', ops: ['ADMIN'], regions: ['eu-west-1'] }));
    for (const [method, path] of OPERATORS_OTHER_VERBS) {
      const response = await test.send(method, path, { token: admin });
      expect([path, response.status, response.json().allowed_regions]).toEqual([path, 451, ['eu-west-1']]);
    }
    expect((await test.send('GET', '/metrics')).text).toContain('reason="token"');
  });

  it('loses its metric label as soon as the node applies the pin', async () => {
    const test = await startTestServer({ REGION: 'us-west-2' });
    const label = 'rate_limit_exceeded_total{ns="moves"}';
    const metrics = async () => (await test.send('GET', '/metrics')).text;
    const pin = (regions: string[] | undefined) => pretendSettings(test, 'moves', { maxQps: 1, regions });
    const exceed = async () => {
      for (let count = 0; count < 5; count++) await test.send('GET', '/v1/moves/objects');
    };
    pin(undefined);
    await exceed();
    expect(await metrics()).toContain(label);
    pin(['us-west-2', 'eu-west-1']);
    expect(await metrics()).toContain(label);
    pin(['eu-west-1']);
    expect(await metrics()).not.toContain('moves');
    pin(undefined);
    await exceed();
    expect(await metrics()).toContain(label);
  });
});
