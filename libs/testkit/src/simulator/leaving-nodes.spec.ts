import { commitSeq, META_GROUP } from '#contracts';
import { DistantCluster } from './distant-cluster';

// Goal: requests that are under way succeed when their node stops cleanly or deletes its replica.

const NS = 'busy';

test('a node that stops completes the writes that it has forwarded', async () => {
  const cluster = await DistantCluster.start(1);
  const follower = cluster.up.find(
    (host) => cluster.status(host)?.role === 'follower' && !host.leads(META_GROUP),
  )!;
  await cluster.response(cluster.write(follower, 'first'));
  const write = cluster.write(follower, 'last');
  follower.stop();
  await expect(cluster.response(write)).resolves.toBeDefined();
}, 120_000);

test('a read continues at another node when the local replica is removed', async () => {
  const cluster = await DistantCluster.start(1);
  await cluster.configure(NS, { replicas: 1, homeRegion: 'ap' });
  await cluster.untilLed(NS, 'ap');
  const host = cluster.hostIn('ap');
  const replica = () => host.statuses().find(({ group }) => group === cluster.groupOf(NS));
  await cluster.response(cluster.write(host, 'first', 1, NS));
  const consistency = { kind: 'stale', minSeq: commitSeq(replica()!.commitSeq + 1) } as const;
  const read = host.node!.engine.read(
    { kind: 'get', ns: NS, id: 'next' },
    { consistency, timeoutMs: 30_000 },
  );
  const moveAndWrite = async (): Promise<void> => {
    await cluster.configure(NS, { replicas: 1, homeRegion: 'eu' });
    await cluster.until('removal of the replica', () => replica() === undefined);
    await cluster.response(cluster.write(host, 'next', 1, NS));
    await cluster.response(read);
  };
  await Promise.all([expect(read).resolves.toMatchObject({ commitSeq: consistency.minSeq }), moveAndWrite()]);
}, 120_000);
