import { groupId, type GroupId, META_GROUP } from '#contracts';
import {
  COMMAND_LEVEL,
  DEFAULT_GROUP,
  type Engine,
  gapsOf,
  isComplete,
  NO_SETTINGS,
  type SnapshotRecord,
} from '#replication';
import { LIMITS_OF_A_RUN } from './node-settings';
import { QuietCluster } from './quiet-cluster';
import type { SimHost } from './sim-host';

// Goal: a group without a quorum, or with a corrupt replica, stops nothing in the other groups, and nothing hides it.
// Method: three nodes, and a namespace with fewer replicas.

const SEED = 1;
const { logBytes, keep } = LIMITS_OF_A_RUN.node.snapshotPolicy;
const SMALL = 'small';
const READ = { consistency: { kind: 'linearizable' }, timeoutMs: 5_000 } as const;

jest.setTimeout(120_000);

class Trouble {
  readonly cluster = new QuietCluster(SEED, { logBytes });
  completeId = '';
  smallGroup = groupId(0);

  /** Resolves with the nodes, the holders of the small group first, once all have a complete snapshot. */
  async place(replicas: number): Promise<[SimHost, SimHost, SimHost]> {
    const { cluster } = this;
    const isFormed = ({ node }: SimHost): boolean => node?.engine.commandLevel === COMMAND_LEVEL;
    await cluster.until('formation', () => cluster.up.length === 3 && cluster.up.every(isFormed));
    const first = cluster.up[0]!;
    await cluster.response(engineOf(first).namespaces.set(SMALL, { ...NO_SETTINGS, replicas }));
    await this.pass(3_000);
    const { namespaces, groups } = first.node!.directory;
    this.smallGroup = namespaces.get(SMALL)!.group;
    for (const ns of [SMALL, 'notes']) await cluster.response(cluster.write(first, 'a', 1, ns));
    this.completeId = (await cluster.response(engineOf(first).snapshots.take('auto'))).snapshotId;
    await this.pass(1_000);
    const holds = ({ member }: SimHost): number =>
      Number(groups.get(this.smallGroup)!.voters.includes(member));
    return cluster.up.toSorted((left, right) => holds(right) - holds(left)) as [SimHost, SimHost, SimHost];
  }

  pass(ms: number): Promise<void> {
    const { cluster } = this;
    return cluster.response(new Promise((resolve) => cluster.run.scheduler.after(ms, 'test', resolve)));
  }

  async lose(...hosts: SimHost[]): Promise<void> {
    for (const host of hosts) host.crash(false);
    await this.pass(5_000);
  }

  async recordsOn(host: SimHost): Promise<readonly SnapshotRecord[]> {
    await this.pass(1_000);
    return (await engineOf(host).snapshots.manifest()).snapshots;
  }
}

const engineOf = (host: SimHost): Engine => host.node!.engine;

const earlierIn = (record: SnapshotRecord | undefined): readonly GroupId[] =>
  gapsOf(record!).earlier.map(({ group }) => group);

test('the log is trimmed, each node names the group, and the last complete snapshot stays', async () => {
  const trouble = new Trouble();
  const { cluster } = trouble;
  const [inside, lost, outside] = await trouble.place(2);
  const complete = trouble.completeId;
  await trouble.lose(lost);

  const { log } = inside.node!['context'];
  for (let bytes = 0; bytes < 1.7 * logBytes; bytes += 3_000)
    await cluster.response(cluster.write(inside, 'a', 3_000, 'notes'));
  await cluster.until('trimmed log', () => log.stats().bytes < logBytes);
  for (let count = 0; count < keep; count++) await cluster.response(engineOf(outside).snapshots.take('auto'));

  const [kept, ...others] = await trouble.recordsOn(inside);
  expect(kept?.snapshotId).toBe(complete);
  expect(others.map(earlierIn)).toEqual([[trouble.smallGroup], [trouble.smallGroup]]);
  const [keptOutside, newerOutside] = await trouble.recordsOn(outside);
  expect([keptOutside?.snapshotId, newerOutside?.missing]).toEqual([complete, [trouble.smallGroup]]);

  lost.boot();
  await trouble.pass(10_000);
  expect(isComplete(await cluster.response(engineOf(outside).snapshots.take()))).toBe(true);
});

test('a group gets its snapshot while group 0 has no quorum', async () => {
  const trouble = new Trouble();
  const [survivor, ...lost] = await trouble.place(1);
  await trouble.lose(...lost);
  const record = await trouble.cluster.response(engineOf(survivor).snapshots.take());
  expect(record.parts.map(({ group }) => group)).toEqual([META_GROUP, DEFAULT_GROUP, trouble.smallGroup]);
  expect(earlierIn(record)).toEqual([META_GROUP, DEFAULT_GROUP]);
});

test('a node whose replica is corrupt takes its other parts, and the other nodes have a complete snapshot', async () => {
  const trouble = new Trouble();
  const { cluster } = trouble;
  const hosts = await trouble.place(1);
  const sick = hosts.find((host) => host !== cluster.leader)!;
  const { damaged, building } = sick.node!['context'];
  // Keeps the repair from starting.
  building.add(DEFAULT_GROUP);
  damaged.set(DEFAULT_GROUP, new Error('corrupt'));
  expect(isComplete(await cluster.response(engineOf(cluster.leader!).snapshots.take()))).toBe(true);
  expect((await trouble.recordsOn(sick)).at(-1)?.missing).toEqual([DEFAULT_GROUP]);
});

test('a list marks the namespaces of the group, but only those that were asked for', async () => {
  const trouble = new Trouble();
  const [inside, lost, outside] = await trouble.place(2);
  const list = (text: string): ReturnType<Engine['listNamespaces']> =>
    trouble.cluster.response(
      engineOf(inside).listNamespaces({ patterns: [{ text, isPrefix: true }], limit: 10 }, READ),
    );
  await trouble.lose(lost);
  expect(await list('')).toMatchObject({
    namespaces: [{ ns: 'notes' }, { ns: SMALL, objects: 1, isUnreachable: true }],
  });
  expect(JSON.stringify(await list('no'))).not.toMatch(/small|isUnreachable|failures/);

  await trouble.lose(outside);
  expect(await list('')).toMatchObject({
    namespaces: [{ ns: SMALL, isUnreachable: true }],
    failures: [{ group: DEFAULT_GROUP, names: [] }],
  });
});

test('a snapshot that begins while a group is being founded has that group', async () => {
  const cluster = new QuietCluster(SEED, { logBytes });
  const isFormed = ({ node }: SimHost): boolean => node?.engine.commandLevel === COMMAND_LEVEL;
  await cluster.until('formation', () => cluster.up.length === 3 && cluster.up.every(isFormed));
  const setting = engineOf(cluster.up[0]!).namespaces.set(SMALL, { ...NO_SETTINGS, replicas: 1 });
  const groupOn = ({ node, member }: SimHost) =>
    [...node!.directory.groups.values()].find(({ forming, founders }) => forming && founders[0] === member);
  await cluster.until('the document of the group', () => cluster.up.some(groupOn));
  const founder = cluster.up.find(groupOn)!;
  const { group } = groupOn(founder)!;
  // The replica opens after the other groups have named the snapshot.
  const open = founder.stores.open.bind(founder.stores);
  const later = new Promise<void>((resolve) => cluster.run.scheduler.after(300, 'test', resolve));
  jest.spyOn(founder.stores, 'open').mockImplementationOnce((opened) => later.then(() => open(opened)));
  const record = await cluster.response(engineOf(founder).snapshots.take('auto'));
  const stored = (await engineOf(founder).snapshots.manifest()).snapshots.at(-1);
  expect(record.parts.map((part) => part.group)).toContain(group);
  expect(stored?.parts.map((part) => part.group)).toContain(group);
  await cluster.response(setting);
});
