import { DistantCluster } from './distant-cluster';

// Goal: a write that waits for a leader that is cut off ends soon after the election, long before its timeout of 5 s.

test.each([
  { node: 'a follower', hasReplica: true },
  { node: 'a node without a replica', hasReplica: false },
])(
  '$node abandons a write to a leader that is cut off, and the retry succeeds',
  async ({ hasReplica }) => {
    const cluster = await DistantCluster.start(1);
    await cluster.until('the planned replicas', () => cluster.up.some((one) => !cluster.status(one)));
    await cluster.wait(1_000);
    const leader = cluster.leader!;
    const host = cluster.up.find((one) => one !== leader && !cluster.status(one) !== hasReplica)!;
    await cluster.response(cluster.write(host, 'a'));
    await cluster.wait(100);
    const { scheduler } = cluster.run;
    const cutAtMs = scheduler.nowMs;
    cluster.cutOff(leader);
    await expect(cluster.response(cluster.write(host, 'a'))).rejects.toMatchObject({ code: 'timeout' });
    await cluster.response(cluster.write(host, 'a'));
    expect(scheduler.nowMs - cutAtMs).toBeLessThan(3_000);
  },
  120_000,
);

test('a leader that is cut off abandons its own writes', async () => {
  const cluster = await DistantCluster.start(1);
  const { scheduler } = cluster.run;
  const [leader, cutAtMs] = [cluster.leader!, scheduler.nowMs];
  cluster.cutOff(leader);
  await expect(cluster.response(cluster.write(leader, 'a'))).rejects.toMatchObject({ code: 'timeout' });
  expect(scheduler.nowMs - cutAtMs).toBeLessThan(1_000);
}, 120_000);
