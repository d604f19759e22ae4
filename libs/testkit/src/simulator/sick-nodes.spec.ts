/**
 * Goal: one slow or half connected node hurts no client, and faults of all nodes move no leader. Method: quiet simulated
 * clusters with one lasting fault each. All times are simulated; an election timeout is 200 ms.
 */
import { DEFAULT_GROUP, type Health } from '#replication';
import { RecordingSink } from '../recording-sink';
import { QuietCluster } from './quiet-cluster';
import type { SimHost } from './sim-host';

const NS = 'agent://load';
const QUICK_MS = 100;
const LINEARIZABLE = { consistency: { kind: 'linearizable' }, timeoutMs: 5_000 } as const;

let cluster: QuietCluster;
let leader: SimHost;
let follower: SimHost;
let third: SimHost;

async function start(layout: { readonly regional?: boolean } = {}, homeGroups = 1): Promise<void> {
  const tuning = { balanceMs: 400, nodeLostMs: 120_000 };
  cluster = new QuietCluster(1, tuning, homeGroups > 1 ? 1 : undefined, layout);
  await pass(4_000);
  leader = cluster.leader!;
  const { voters } = cluster.status(leader)!.configuration;
  const followers = cluster.up.filter((host) => host !== leader && voters.includes(host.member));
  [follower, third] = followers as [SimHost, SimHost];
  await cluster.response(cluster.write(leader, 'first'));
}

function pass(ms: number): Promise<void> {
  const endMs = cluster.run.scheduler.nowMs + ms;
  return cluster.until('end of the wait', () => cluster.run.scheduler.nowMs >= endMs);
}

const healthOf = (host: SimHost): Health | undefined => cluster.status(host)?.health;
const isReady = (host: SimHost): boolean => host.node!.engine.readiness().every(({ ok }) => ok);
const terms = (): number[] => third.statuses().map(({ term }) => term);

function isolate(host: SimHost, from = cluster.up): void {
  for (const other of from) if (other !== host) cluster.run.network.sever(host.member, other.member);
}

async function watch(host: SimHost): Promise<RecordingSink> {
  const sink = new RecordingSink();
  await cluster.response(host.node!.engine.watch({ ns: NS, filter: {}, initial: false }, sink));
  return sink;
}

function claim(host: SimHost): Promise<unknown> {
  const request = { ns: NS, filter: { type: 'task' }, owner: 'w', ttlMs: 1_000, limit: 1, waitMs: 30_000 };
  const limits = { timeoutMs: 5_000, signal: new AbortController().signal };
  return host.node!.engine.claim(request, limits).catch((error: unknown) => error);
}

/** Writes through each node, and reads the write there. */
async function expectQuickService(): Promise<void> {
  for (const host of cluster.up) {
    const startMs = cluster.run.scheduler.nowMs;
    const id = `at ${startMs}`;
    await cluster.response(cluster.write(host, id));
    const read = await cluster.response(host.node!.engine.read({ kind: 'get', ns: NS, id }, LINEARIZABLE));
    expect(read.outcome.kind).toBe('object');
    expect(cluster.run.scheduler.nowMs - startMs).toBeLessThan(QUICK_MS);
  }
}

test.each([300, 2_000])(
  'a leader that needs %i ms for a sync hands over after a single write',
  async (syncMs) => {
    await start();
    leader.syncDelayMs = syncMs;
    cluster.write(leader, 'slow').catch(() => undefined);
    await pass(3_000);
    expect(cluster.leader).not.toBe(leader);
    expect(cluster.up.filter(isReady)).toEqual([follower, third]);
    await expectQuickService();
  },
);

test('a node recovers without writes, and only gets leadership again after a rest', async () => {
  await start({}, 2);
  const leadsData = (): boolean =>
    leader.statuses().some(({ group, role }) => group > 0 && role === 'leader');
  leader.syncDelayMs = 300;
  cluster.write(leader, 'slow').catch(() => undefined);
  await cluster.until('hand-over', () => healthOf(leader) === 'disk_slow' && !leadsData());
  leader.syncDelayMs = 0;
  await cluster.until('recovery', () => isReady(leader));
  const avoidsLeading = (): boolean | undefined => leader.node!.admin.status().avoidsLeading;
  await pass(5_000);
  expect([leadsData(), avoidsLeading()]).toEqual([false, true]);
  await pass(5_000);
  expect(avoidsLeading()).toBe(false);
});

test('a slow follower ends and refuses watches, stream reads and waiting claims', async () => {
  await start();
  const [sink, other, waiting] = [await watch(follower), await watch(third), claim(follower)];
  const reader = { changed: jest.fn(), end: jest.fn() };
  await cluster.response(follower.node!.engine.followStream({ ns: NS, stream: 's' }, reader));
  follower.syncDelayMs = 300;
  cluster.writeOn('w', 50);
  await pass(2_000);
  expect(healthOf(follower)).toBe('disk_slow');
  expect([sink.endCause, other.endCause]).toEqual(['unavailable', undefined]);
  expect(reader.end).toHaveBeenCalledWith('unavailable');
  expect(await cluster.response(waiting)).toMatchObject({ code: 'not_ready' });
  expect(await cluster.response(claim(follower))).toMatchObject({ code: 'not_ready' });
  await expect(watch(follower)).rejects.toMatchObject({ code: 'not_ready' });
  await expectQuickService();
});

test('if all disks are slow, no leader moves and all nodes stay ready', async () => {
  await start();
  const [before, sink] = [terms(), await watch(follower)];
  cluster.writeOn('w', 10);
  for (const delaysMs of [
    [180, 120, 90],
    [0, 0, 0],
  ]) {
    [leader, follower, third].forEach((host, at) => (host.syncDelayMs = delaysMs[at]!));
    for (let look = 0; look < 50; look++) {
      await pass(100);
      expect(cluster.up.map(healthOf)).toEqual(['ok', 'ok', 'ok']);
    }
  }
  expect([terms(), sink.ended]).toEqual([before, false]);
});

test('an election ends no watch', async () => {
  await start();
  const sinks = [await watch(follower), await watch(third)];
  leader.crash(false);
  await pass(4_000);
  expect(sinks.map(({ ended }) => ended)).toEqual([false, false]);
});

test('a node that is cut off ends its watches, and serves new ones after its return', async () => {
  await start();
  const sink = await watch(leader);
  isolate(leader);
  await pass(2_500);
  expect([healthOf(leader), sink.endCause]).toEqual(['no_leader', 'unavailable']);
  await expect(watch(leader)).rejects.toMatchObject({ code: 'not_ready' });
  const before = terms();
  cluster.run.network.heal();
  await cluster.until('readiness', () => isReady(leader));
  await watch(leader);
  expect(terms()).toEqual(before);
});

test('a replica that stops applying is behind, and its reads go to the leader', async () => {
  await start();
  const { applier } = follower.node!['context'].driver.get(DEFAULT_GROUP)!;
  applier.hold();
  cluster.writeOn('w', 50);
  await pass(2_500);
  expect([healthOf(follower), isReady(follower)]).toEqual(['behind', false]);
  await expectQuickService();
  applier.resume();
  await cluster.until('readiness', () => isReady(follower));
});

test.each([
  ['in both directions', () => isolate(follower, [leader])],
  ['towards the leader', () => cluster.run.network.cut(follower.member, leader.member)],
  ['towards the follower', () => cluster.run.network.cut(leader.member, follower.member)],
])('with one link cut %s, the third node leads and keeps leading', async (_, cut) => {
  await start({}, 2);
  cut();
  await pass(5_000);
  const before = terms();
  expect(cluster.leader).toBe(third);
  await expectQuickService();
  await pass(12_000);
  expect([terms(), cluster.up.every(isReady)]).toEqual([before, true]);
});

describe('a node without a replica', () => {
  const outsider = (): SimHost => cluster.up.find((host) => cluster.status(host) === undefined)!;

  test.each([0, 1, 2])('gets events quickly although holder %i has a slow disk', async (at) => {
    await start({ regional: true });
    const sink = await watch(outsider());
    [leader, follower, third][at]!.syncDelayMs = 400;
    cluster.writeOn('w', 100);
    await pass(3_000);
    await cluster.response(cluster.write(outsider(), 'last'));
    await pass(QUICK_MS);
    expect([sink.text().includes('"last"'), sink.ended]).toEqual([true, false]);
    await expectQuickService();
  });

  test('ends its watches if it reaches no replica', async () => {
    await start({ regional: true });
    const sink = await watch(outsider());
    isolate(outsider());
    await pass(6_000);
    expect(sink.endCause).toBe('unavailable');
  });
});

test('a leader that is removed hands over to a healthy voter', async () => {
  await start();
  const slow = follower.member < third.member ? follower : third;
  slow.syncDelayMs = 150;
  cluster.writeOn('load', 20);
  await cluster.until('the judgement', () => healthOf(slow) === 'disk_slow');
  await cluster.response(third.node!.admin.removeNode(leader.name));
  await pass(1_500);
  expect(cluster.leader?.member).toBe((slow === follower ? third : follower).member);
});

test('a read keeps its deadline when its node loses the leader', async () => {
  await start();
  isolate(follower);
  const startMs = cluster.run.scheduler.nowMs;
  const options = { ...LINEARIZABLE, timeoutMs: 500 };
  await cluster.response(
    follower.node!.engine.read({ kind: 'get', ns: NS, id: 'a' }, options).catch(() => 0),
  );
  expect(cluster.run.scheduler.nowMs - startMs).toBeLessThan(550);
});
