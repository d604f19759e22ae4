import { until } from '../../tools/launcher/until';
import { Cluster } from '../launcher/cluster';
import { place } from '../launcher/namespace-admin';

/** A client of one namespace that sends each request to the next node. */
class Tenant {
  private sent = 0;

  constructor(
    private readonly cluster: Cluster,
    private readonly ns: string,
  ) {}

  /** Resolves with `ok`, the resource whose quota is exceeded, or another error code. */
  async send(method: string, path: string, body?: object | string, headers: object = {}): Promise<string> {
    const { up } = this.cluster;
    const isText = typeof body === 'string';
    const response = await fetch(`${up[this.sent++ % up.length]?.url}/v1/${this.ns}/${path}`, {
      method,
      headers: {
        ...(body !== undefined && { 'content-type': isText ? 'text/plain' : 'application/json' }),
        ...headers,
      },
      body: isText ? body : JSON.stringify(body),
    });
    const text = await response.text();
    if (response.ok) return 'ok';
    const { code, resource } = JSON.parse(text) as { code: string; resource?: string };
    // Nothing was written, as during an election.
    return response.status === 503 ? this.send(method, path, body, headers) : (resource ?? code);
  }

  /** Resolves with the group of the namespace. */
  async limit(quota: object): Promise<number> {
    return (await place(await this.cluster.leader(), this.ns, { quota })).group_id;
  }

  async used(resource: string): Promise<number> {
    const line = new RegExp(`^namespace_quota_used{ns="${this.ns}",resource="${resource}"} (\\d+)$`, 'm');
    const scrape = async (): Promise<string> =>
      (
        await Promise.all(this.cluster.up.map(async ({ url }) => (await fetch(`${url}/metrics`)).text()))
      ).join('');
    return Number(await until('the usage in the metrics', async () => line.exec(await scrape())?.[1]));
  }
}

/** Sends requests at the same time, and counts their results. */
async function race(count: number, send: (n: number) => Promise<string>): Promise<Record<string, number>> {
  const counts: Record<string, number> = {};
  for (const result of await Promise.all(Array.from({ length: count }, (_, n) => send(n))))
    counts[result] = (counts[result] ?? 0) + 1;
  return counts;
}

async function checkObjects(tenant: Tenant): Promise<void> {
  const once = (): Promise<string> => tenant.send('POST', 'objects', {}, { 'idempotency-key': 'k' });
  expect([await once(), await tenant.send('PUT', 'objects/a', {})]).toEqual(['ok', 'ok']);
  expect(await race(40, (n) => tenant.send('PUT', `objects/${n}`, {}))).toEqual({ ok: 8, objects: 32 });
  expect(await once()).toBe('ok');
  expect(await race(10, (n) => tenant.send('PUT', 'objects/a', { body: n }))).toEqual({ ok: 10 });
  expect(await tenant.send('PUT', 'objects/a', {}, { 'if-none-match': '*' })).toBe('precondition_failed');
  await tenant.limit({ objects: 1 });
  const ops = [
    { op: 'put', id: 'b' },
    { op: 'delete', id: 'a' },
  ];
  expect(await tenant.send('POST', 'batch', { ops })).toBe('ok');
  expect(await tenant.send('DELETE', 'objects/b')).toBe('ok');
  expect(await tenant.used('objects')).toBe(9);
}

async function checkBytes(tenant: Tenant): Promise<void> {
  await tenant.limit({ bytes: 100_000 });
  expect(await tenant.send('PUT', 'objects/a', { body: { text: 'x'.repeat(30_000) } })).toBe('ok');
  const patch = (operation: object): Promise<string> =>
    tenant.send('PATCH', 'objects/a', [operation], { 'content-type': 'application/json-patch+json' });
  const copy = (n: number): Promise<string> => patch({ op: 'copy', from: '/body/text', path: `/body/${n}` });
  expect(await race(6, copy)).toEqual({ ok: 2, bytes: 4 });
  expect(await tenant.send('PUT', 'streams/s', 'x'.repeat(99_995 - (await tenant.used('bytes'))))).toBe('ok');
  expect(await race(9, () => tenant.send('POST', 'streams/s', 'x'))).toEqual({ ok: 5, bytes: 4 });
  expect(await tenant.used('bytes')).toBe(100_000);
  expect(await patch({ op: 'remove', path: '/body/text' })).toBe('ok');
}

async function checkForks(cluster: Cluster): Promise<void> {
  const [origin, fork] = [new Tenant(cluster, 'origin'), new Tenant(cluster, 'fork')];
  expect(await race(3, (n) => origin.send('PUT', `objects/${n}`, {}))).toEqual({ ok: 3 });
  await new Tenant(cluster, 'tiny').limit({ objects: 2 });
  expect(await origin.send('POST', 'fork', { to: 'tiny' })).toBe('objects');
  await origin.limit({ objects: 4 });
  expect(await origin.send('POST', 'fork', { to: 'fork' })).toBe('ok');
  for (const tenant of [origin, fork])
    expect(await race(2, () => tenant.send('POST', 'objects', {}))).toEqual({ ok: 1, objects: 1 });
  expect(await origin.send('POST', 'merge', { from: 'fork' })).toBe('objects');
  expect(await fork.send('DELETE', 'objects/0')).toBe('ok');
  expect(await origin.send('POST', 'merge', { from: 'fork' })).toBe('ok');
}

/** There are more streams than a new leader counts in one step. */
async function checkStreams(tenant: Tenant, cluster: Cluster): Promise<void> {
  const group = await tenant.limit({ streams: 270 });
  const create = (id: number | string): Promise<string> => tenant.send('PUT', `streams/${id}`, '');
  expect(await create('first')).toBe('ok');
  expect(await race(280, create)).toEqual({ ok: 269, streams: 11 });
  await (await cluster.leader(group)).terminate();
  await cluster.leader(group);
  expect([await create('last'), await create('first')]).toEqual(['streams', 'ok']);
  expect(await tenant.send('DELETE', 'streams/first')).toBe('ok');
  expect(await race(3, (n) => create(`last-${n}`))).toEqual({ ok: 1, streams: 2 });
}

/**
 * Goal: a namespace can use all of its quota and no more, and can always shrink. Method: concurrent writes through all
 * nodes compete for the remaining space, also after a change of leader.
 */
test('quotas are exact for concurrent writes through all nodes', async () => {
  await Cluster.with(
    { nodes: 3, environment: { QUOTA_OBJECTS: '10', RAFT_GROUPS: '3' } },
    async (cluster) => {
      await checkObjects(new Tenant(cluster, 'few'));
      await checkBytes(new Tenant(cluster, 'small'));
      await checkForks(cluster);
      await checkStreams(new Tenant(cluster, 'chats'), cluster);
    },
  );
});
