import { DistantCluster } from './distant-cluster';
import { changeRate } from './host-clock';
import { DISTANCE } from './node-settings';
import type { SimHost } from './sim-host';
import { simulate } from './simulate';

// Goal: a lease saves a round trip, and returns old data only if a clock breaks the documented bound.

const NS = 'leased';
const LIMIT_MS = 120_000;

async function leasedCluster(seed: number): Promise<DistantCluster> {
  const cluster = await DistantCluster.start(seed);
  await cluster.configure(NS, { reads: 'lease' });
  await cluster.response(cluster.write(cluster.leader!, 'a', 1, NS));
  await cluster.wait(400);
  return cluster;
}

/** Resolves with the commit position of the state that was read, or with `undefined` after an error. */
function read({ node }: SimHost, ns = NS): Promise<number | undefined> {
  const options = { consistency: { kind: 'linearizable' }, timeoutMs: 100 } as const;
  return node!.engine.read({ kind: 'get', ns, id: 'a' }, options).then(
    ({ commitSeq }) => commitSeq,
    () => undefined,
  );
}

/** Writes through a successor of a leader that was cut off, and then reads from that leader. */
async function readsStale(cluster: DistantCluster, old: SimHost): Promise<boolean> {
  await cluster.until('successor', () => ![undefined, old].includes(cluster.leader));
  const successor = cluster.leader!;
  await cluster.response(cluster.write(successor, 'a', 2, NS));
  const written = cluster.status(successor)!.commitSeq;
  old.goOn();
  return ((await cluster.response(read(old))) ?? written) < written;
}

test(
  'a read takes no round trip at the leader and one elsewhere; other namespaces still ask a quorum',
  async () => {
    const cluster = await leasedCluster(1);
    const { scheduler } = cluster.run;
    const trips = async (host: SimHost, ns: string): Promise<number> => {
      const startMs = scheduler.nowMs;
      expect(await cluster.response(read(host, ns))).toBeDefined();
      return Math.floor((scheduler.nowMs - startMs) / (2 * DISTANCE.oneWayMs));
    };
    const leader = cluster.leader!;
    const follower = cluster.up.find((host) => cluster.status(host)?.role === 'follower')!;
    expect([await trips(leader, NS), await trips(follower, NS)]).toEqual([0, 1]);
    expect([await trips(leader, 'other'), await trips(follower, 'other')]).toEqual([1, 2]);
  },
  LIMIT_MS,
);

test.each([
  { clocks: 'at the bound', leaderRate: 0.9, othersRate: 1.1, isStale: false },
  { clocks: 'beyond the bound', leaderRate: 0.2, othersRate: 1, isStale: true },
])(
  'a leader that is cut off, with clocks $clocks',
  async ({ leaderRate, othersRate, isStale }) => {
    const cluster = await leasedCluster(2);
    const old = cluster.leader!;
    for (const host of cluster.up)
      changeRate(host.clockError, cluster.run.scheduler.nowMs, 1 / (host === old ? leaderRate : othersRate));
    cluster.cutOff(old);
    expect(await readsStale(cluster, old)).toBe(isStale);
  },
  LIMIT_MS,
);

test(
  'a lease ends while its leader is paused',
  async () => {
    const cluster = await leasedCluster(3);
    const old = cluster.leader!;
    cluster.cutOff(old);
    old.pause(10_000);
    expect(await readsStale(cluster, old)).toBe(false);
  },
  LIMIT_MS,
);

test(
  'a leader drops its lease for a transfer, even if it never learns the result',
  async () => {
    const cluster = await leasedCluster(4);
    const old = cluster.leader!;
    const { member: to } = cluster.up.find((host) => cluster.status(host)?.role === 'follower')!;
    await old.node!.admin.askToHandOver({ group: cluster.groupOf(NS), from: old.member, to });
    for (const { member } of cluster.up) cluster.run.network.cut(member, old.member);
    expect(await readsStale(cluster, old)).toBe(false);
  },
  LIMIT_MS,
);

test(
  'a run with faults, leases and following leaders passes',
  async () => {
    expect(await simulate({ seed: 2, steps: 10_000, distant: true })).toMatchObject({ passed: true });
  },
  LIMIT_MS,
);

test(
  'the same run finds a stale read if the drift exceeds the bound',
  async () => {
    const outcome = await simulate({ seed: 2, steps: 10_000, distant: true, bug: 'driftBeyondBound' });
    expect(outcome).toMatchObject({ failure: expect.stringContaining('stale read') as string });
  },
  LIMIT_MS,
);
