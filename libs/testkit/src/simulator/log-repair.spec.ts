import { QuietCluster } from './quiet-cluster';

// Goal: a member repairs its log although the lost entries had added voters, of which its state has no documents.

test('a member with a corrupt log requests the logs of voters that have joined since', async () => {
  const cluster = new QuietCluster(1);
  await cluster.until('leader', () => cluster.leader !== undefined && cluster.run.membership.isSound());
  const [host, other] = cluster.up;
  const { size } = cluster.run.hosts;
  host!.crash(false);
  cluster.run.membership.grow();
  await cluster.until('new voter', () => other!.statuses()[0]!.configuration.voters.length > size);
  host!.disk.corrupt(
    host!.disk.files().find((path) => path.endsWith('.wal'))!,
    100,
    1,
  );
  host!.damaged = true;
  host!.boot();
  await cluster.until('repair', () => host!.isWhole);
  expect(host!.node!.directory.nodes.size).toBe(size + 1);
});
