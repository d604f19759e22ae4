import { META_GROUP } from '#contracts';
import { type NamespaceSettings, NO_SETTINGS } from '#replication';
import { readNamespace } from '#state-machine';
import { DistantCluster } from './distant-cluster';

/** Goal: the pin of a pattern holds through every change. Method: five simulated nodes in three regions. */
jest.setTimeout(120_000);

let cluster: DistantCluster;
beforeEach(async () => {
  cluster = await DistantCluster.start(1, { distant: false });
});

const nodeIn = (region: string) => cluster.hostIn(region).node!;
const tenants = (prefix: string): string[] => Array.from({ length: 6 }, (_, at) => `${prefix}${at}`);
const write = (region: string, ns: string, id = 'a') =>
  cluster.response(cluster.write(cluster.hostIn(region), id, 1, ns)) as Promise<{ commitSeq: number }>;
const set = (name: string, settings: Partial<NamespaceSettings>, region = 'eu') =>
  nodeIn(region).engine.namespaces.set(name, { ...NO_SETTINGS, ...settings });

async function pin(name: string, ...regions: string[]): Promise<void> {
  let view = await cluster.response(set(name, { regions }));
  for (let round = 0; round < 200 && (view.isMoving || view.isErasing); round++) {
    await cluster.wait(200);
    view = (await cluster.response(nodeIn('eu').engine.namespaces.get(name)))!;
  }
  expect(view).toMatchObject({ isMoving: false, isErasing: false });
}

/** Returns the regions that have rows of any of these namespaces. */
function regionsOf(...names: string[]): string[] {
  const holders = cluster.up.filter(({ openStores }) =>
    [...openStores.values()].some((store) => names.some((ns) => readNamespace(store, ns) !== undefined)),
  );
  return [...new Set(holders.map(({ region }) => region))].sort();
}

/** Returns the groups that would accept a write from a node with any documents. */
function acceptingGroups(ns: string): number[] {
  const replicas = cluster.up.flatMap(({ node }) => [...node!['context'].driver.all()]);
  const accepting = replicas.filter(({ group, proposals }) => group !== META_GROUP && proposals.accepts(ns));
  return [...new Set(accepting.map(({ group }) => group))];
}

test('new namespaces spread over groups without documents, and a node that was cut off accepts none', async () => {
  cluster.cutOff(cluster.hostIn('ap'));
  await cluster.wait(3_000);
  await pin('t/*', 'eu');
  const names = tenants('t/');
  for (const ns of names) await write('eu', ns);
  expect(nodeIn('eu').directory.namespaces.size).toBe(0);
  expect(new Set(names.map((ns) => cluster.groupOf(ns))).size).toBe(2);
  for (const ns of names) expect(acceptingGroups(ns)).toEqual([cluster.groupOf(ns)]);

  expect(nodeIn('ap').directory.settingsOf('t/late')).toBeUndefined();
  cluster.run.network.heal();
  await expect(write('ap', 't/late')).rejects.toBeDefined();
  expect(regionsOf('t/late', ...names)).toEqual(['eu']);
});

test('a first write that races with the pin is moved, and never has two groups', async () => {
  await write('eu', 't/early');
  const written = ['t/early'];
  const shared: string[] = [];
  let count = 0;
  const create = (): void => {
    const ns = `t/${count++}`;
    cluster.write(cluster.hostIn('eu'), 'a', 1, ns).then(
      () => written.push(ns),
      () => undefined,
    );
    shared.push(...written.filter((name) => acceptingGroups(name).length > 1));
    const pattern = nodeIn('eu').directory.patterns.get('t/');
    if (pattern?.homes === undefined || pattern.change) cluster.run.scheduler.after(4, 'client', create);
  };
  const first = set('t/*', { regions: ['eu'] });
  await cluster.until('the change', () => nodeIn('eu').directory.namespaces.has('t/early'));
  create();
  await cluster.response(first);
  await pin('t/*', 'eu');
  expect([written.length, shared, regionsOf(...written)]).toEqual([count + 1, [], ['eu']]);
  const options = { consistency: { kind: 'linearizable' }, timeoutMs: 5_000 } as const;
  const reads = written.map((ns) => nodeIn('eu').engine.read({ kind: 'get', ns, id: 'a' }, options));
  for (const { outcome } of await cluster.response(Promise.all(reads))) expect(outcome.kind).toBe('object');
});

test('another pin moves the data, and new namespaces continue above all positions', async () => {
  await pin('t/*', 'eu');
  for (const ns of tenants('t/')) await write('eu', ns);
  const { commitSeq } = await write('eu', 't/0');
  await pin('t/*', 'us');
  expect(regionsOf(...tenants('t/'))).toEqual(['us']);
  expect((await write('us', 't/new')).commitSeq).toBeGreaterThan(commitSeq);
  await expect(write('eu', 't/other')).rejects.toMatchObject({ code: 'region_not_allowed' });
});

test('narrower pins stay when the enclosing one widens', async () => {
  await pin('t/*', 'eu');
  await pin('t/in/*', 'eu');
  await pin('t/own', 'eu');
  for (const ns of ['t/in/a', 't/own', 't/other']) await write('eu', ns);
  await pin('t/*', 'eu', 'us');
  await write('eu', 't/in/b');
  expect([regionsOf('t/in/a', 't/in/b', 't/own'), regionsOf('t/other')]).toEqual([['eu'], ['eu', 'us']]);
  for (const ns of ['t/in/a', 't/in/c', 't/own']) expect(acceptingGroups(ns)).toEqual([cluster.groupOf(ns)]);
});

test('a change towards a region that fails can be taken back', async () => {
  await pin('other/*', 'ap');
  await pin('t/*', 'eu');
  cluster.cutOff(cluster.hostIn('ap'));
  await cluster.wait(3_000);
  void set('t/*', { regions: ['ap'] }).catch(() => undefined);
  await cluster.until('the change', () => nodeIn('eu').directory.patterns.isChangingHomes('t/'));
  await write('eu', 't/during');
  await pin('t/*', 'eu');
  await write('eu', 't/after');
  expect(regionsOf('t/during', 't/after')).toEqual(['eu']);
});

test('of two conflicting pins, the second is refused', async () => {
  const conflict = { code: 'conflict' };
  await pin('a/*', 'eu');
  for (const settings of [{ regions: ['eu', 'us'] }, { homeRegion: 'us' }, { readReplicas: { us: 1 } }])
    for (const name of ['a/x', 'a/x*'])
      await expect(cluster.response(set(name, settings))).rejects.toMatchObject(conflict);
  await pin('b/x', 'us');
  await expect(pin('b/*', 'eu')).rejects.toMatchObject(conflict);
  await expect(pin('*', 'us')).rejects.toMatchObject(conflict);
  for (const [outer, inner] of [
    ['eu', 'us'],
    ['us', 'eu'],
  ] as const) {
    const both = [
      set(`${outer}/*`, { regions: [outer] }, outer),
      set(`${outer}/x`, { regions: [inner] }, inner),
    ];
    const results = await cluster.response(Promise.allSettled(both));
    expect(results.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
  }
});
