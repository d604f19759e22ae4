/**
 * Goal: the settings of a pattern reach each tenant, whether it is older or newer than the pattern, and no work reads idle
 * tenants. Method: more tenants than a page of a review or a report has, and spies on the reads of their state.
 */
import { allFieldIndexes, readNamespace, Table } from '#state-machine';
import { Directory } from '../../../libs/replication/src/cluster/directory';
import { RegionPlanner } from '../../../libs/replication/src/features/regions/region-planner';
import { NamespaceOwnership } from '../../../libs/replication/src/group/namespace-ownership';
import { until } from '../../../tools/launcher/until';
import { RunsApi } from './runs-api';
import { startTestServer, testEnvironment, type TestServer } from './test-server';

const TENANTS = Array.from({ length: 150 }, (_, at) => `t-${at}`);
const SETTINGS = { indexes: ['$.status'], quota: { objects: 3 }, search: { text: ['$.title'] } };

let test: TestServer;
afterEach(() => jest.restoreAllMocks());

async function put(ns: string, id = 'a'): Promise<number> {
  const json = { body: { status: 'open', title: 'nut' } };
  return (await test.send('PUT', `/v1/${ns}/objects/${id}`, { json })).status;
}

async function configure(name: string, json: object): Promise<void> {
  expect((await test.send('PUT', `/admin/namespaces/${name}`, { json })).status).toBe(200);
}

const scrape = async (): Promise<string> =>
  (await test.send('GET', '/metrics', { port: test.server.adminPort })).text;
const untilMetric = (line: string) => until(line, async () => (await scrape()).includes(`${line}\n`));

const untilIndexed = (count: number) =>
  until(`${count} indexes`, () => {
    const indexes = [...allFieldIndexes(test.state()).values()].flat();
    return indexes.length === count && indexes.every(({ state }) => state === 'ready');
  });

it('gives each older and newer tenant the index, the quota and the search fields of its pattern', async () => {
  test = await startTestServer();
  await Promise.all([...TENANTS, 't-', 'other'].map((ns) => put(ns)));
  await configure('t-*', SETTINGS);
  await untilIndexed(TENANTS.length + 1);
  await put('t-new');
  await untilIndexed(TENANTS.length + 2);
  for (const ns of ['t-99', 't-new']) {
    expect([await put(ns, 'b'), await put(ns, 'c'), await put(ns, 'd')]).toEqual([200, 200, 507]);
    await untilMetric(`namespace_quota_used{ns="${ns}",resource="objects"} 3`);
    const finds = async (text: string): Promise<boolean> =>
      (await test.send('POST', `/v1/${ns}/search`, { json: { text } })).text.includes('"score"');
    expect([await finds('nut'), await finds('open')]).toEqual([true, false]);
  }
  await test.send('DELETE', '/admin/namespaces/t-*');
  await untilIndexed(0);
  expect(await scrape()).not.toContain('namespace_quota_used{');
});

it('keeps no rows for the index of a tenant without data or settings of its own', async () => {
  test = await startTestServer();
  await configure('t-*', SETTINGS);
  await put('t-deleted');
  await configure('t-unused', { max_qps: 100 });
  await untilIndexed(2);
  await test.send('DELETE', '/v1/t-deleted/objects/a');
  await test.forgetHistory();
  await test.send('DELETE', '/admin/namespaces/t-unused');
  await untilIndexed(0);
  for (const ns of ['t-deleted', 't-unused']) expect(readNamespace(test.state(), ns)).toBeUndefined();
  await put('t-deleted');
  await untilIndexed(1);
});

it('limits the history and the rate of each tenant separately', async () => {
  test = await startTestServer();
  const json = { body: 'x'.repeat(300_000) };
  for (let version = 0; version < 8; version++) await test.send('PUT', '/v1/t-1/objects/a', { json });
  await configure('t-*', { history_retention_bytes: 1_048_576, max_qps: 1 });
  await until('the trim', () => readNamespace(test.state(), 't-1')!.compactedThrough > 0);
  jest.spyOn(Date, 'now').mockReturnValue(Date.now());
  expect([await put('t-1'), await put('t-1'), await put('t-2')]).toEqual([200, 429, 200]);
});

it('finds the fullest tenant and the runs after a restart, and then reads no idle tenant', async () => {
  const { DATA_DIR } = testEnvironment();
  test = await startTestServer({ DATA_DIR });
  await configure('t-*', SETTINGS);
  await Promise.all(TENANTS.map((ns) => put(ns)));
  await put('t-99', 'b');
  await new RunsApi(test, 'waits').waiting('asks');
  await test.server.stop();
  test = await startTestServer({ DATA_DIR });
  await untilMetric('namespace_quota_used{ns="t-99",resource="objects"} 2');
  await untilMetric('runs_unfinished{status="waiting"} 1');
  await untilIndexed(TENANTS.length);

  const gets = jest.spyOn(test.state(), 'get');
  const scans = jest.spyOn(test.state(), 'scan');
  const ofTenants: unknown[] = [Table.namespaces, Table.fieldIndexes, Table.typeIndex, Table.tagIndex];
  await until('several ticks and a scrape that read no tenant', async () => {
    jest.clearAllMocks();
    await scrape();
    await until(
      'the ticks',
      () => scans.mock.calls.filter(([{ gte }]) => gte[0] === Table.expiryIndex).length > 10,
    );
    const keys = [...gets.mock.calls.flat(), ...scans.mock.calls.map(([{ gte }]) => gte)];
    return !keys.some(([table]) => ofTenants.includes(table));
  });
});

it('reads no document of an idle tenant, periodically or for another tenant', async () => {
  const plans = jest.spyOn(RegionPlanner.prototype, 'plan');
  const lookups = jest.spyOn(Directory.prototype, 'settingsOf');
  test = await startTestServer();
  await configure('t-*', { reads: 'lease' });
  const own = { history_retention_seconds: 3_600, home_region: 'local', reads: 'lease' };
  await Promise.all(TENANTS.map((ns) => configure(ns, own)));
  const nextCheck = async (): Promise<void> => {
    plans.mockClear();
    await until('a check of the balancer', () => plans.mock.calls.length > 0);
  };
  await nextCheck();

  // The report of the home regions has the first hundred.
  const idle = new Set(TENANTS.toSorted().slice(100));
  const read = new Set<string>();
  const { namespaces } = lookups.mock.contexts.at(-1) as Directory;
  for (const ns of idle) {
    const document = namespaces.get(ns)!;
    for (const [key, value] of Object.entries(document))
      Object.defineProperty(document, key, { get: (): unknown => read.add(ns) && value });
  }
  const copies = jest.spyOn(NamespaceOwnership.prototype, 'copy');
  await configure('other', { max_qps: 100 });
  await configure('t-new-*', { max_qps: 100 });
  await put('other');
  for (const path of ['/admin/cluster', '/v1/namespaces?prefix=other', '/admin/dump?ns=other'])
    expect([path, (await test.send('GET', path)).status]).toEqual([path, 200]);
  await nextCheck();
  expect([...read]).toEqual([]);
  expect(copies).not.toHaveBeenCalled();
}, 60_000);
