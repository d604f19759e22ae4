import { cp, readdir } from 'node:fs/promises';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { Client } from '../launcher/client';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { flipByteInLog, loseLogTail, tearLogTail } from '../launcher/disk-faults';
import { memberOn, membership } from '../launcher/membership';
import { RecordedClients } from '../launcher/recording/recorded-clients';
import { checkWatchers, watchCluster } from '../launcher/watch-history';

const NS = 'agent://disks';

/**
 * Goal: a node whose disk was corrupt, torn or emptied recovers completely and never votes with an incomplete log.
 * Method: change the folder of a stopped node, start it again under load, and check all responses to clients.
 */
describe('a node of a cluster', () => {
  test('cuts a torn tail, repairs a flipped bit, and rejoins as a new member with an empty disk', async () => {
    await Cluster.with({ nodes: 3 }, async (cluster) => {
      const clients = new RecordedClients(cluster, { ns: NS, nodes: () => cluster.up });
      const watcher = watchCluster(cluster, NS, () => cluster.up);
      await clients.writes(300);
      const [torn, flipped] = await cluster.followers();
      if (torn === undefined || flipped === undefined) throw new Error('two followers expected');

      await torn.kill();
      await tearLogTail(torn.dataDir);
      const before = await memberOn(torn);
      await torn.start();
      expect(await memberOn(torn)).toBe(before);
      await clients.writes(100);

      const flippedBefore = await memberOn(flipped);
      await flipped.kill();
      await flipByteInLog(flipped.dataDir);
      await expectRepairedLog(cluster, flipped, flippedBefore);
      await clients.writes(100);

      const leader = await cluster.leader();
      const leaderBefore = await memberOn(leader);
      await leader.kill();
      await leader.emptyDisk();
      await expectNewMember(cluster, leader, leaderBefore);
      await clients.writes(100);

      // The first restarted node must now be able to complete a quorum.
      await torn.kill();
      await clients.writes(100);
      await torn.start();
      expect(await clients.check()).toEqual([]);
      expect(await checkWatchers(cluster, NS, [watcher])).toEqual([]);
      console.log(clients.summary);
    });
  });
});

describe('a node of a cluster that has lost acknowledged entries', () => {
  test('gets them again at once when its log ends before its state', async () => {
    await Cluster.with({ nodes: 3 }, async (cluster) => {
      const clients = new RecordedClients(cluster, { ns: NS, nodes: () => cluster.up });
      await clients.writes(100);
      await cluster.converged();
      const [node] = await cluster.followers();
      if (node === undefined) throw new Error('a follower expected');
      const before = await memberOn(node);
      await node.terminate();
      await loseLogTail(node.dataDir, 2_000);
      await expectRepairedLog(cluster, node, before);
      expect(await clients.check()).toEqual([]);
    });
  });

  test('stops when the leader expects more entries, and gets them at the next start', async () => {
    await Cluster.with({ nodes: 3 }, async (cluster) => {
      const clients = new RecordedClients(cluster, { ns: NS, nodes: () => cluster.up });
      await clients.writes(50);
      const [node] = await cluster.followers();
      if (node === undefined) throw new Error('a follower expected');
      const before = await memberOn(node);
      await node.terminate();
      const copy = `${node.dataDir}-copy`;
      await cp(node.dataDir, copy, { recursive: true });
      await node.start();
      await clients.writes(50);
      await cluster.converged();
      await node.kill();
      // An older copy of the folder is valid in itself, so only the leader can detect the missing entries.
      await node.emptyDisk();
      await cp(copy, node.dataDir, { recursive: true });
      expect(await node.spawn().exit).toMatchObject({ code: 1 });
      expect(node.output).toContain('acknowledged entries are missing');
      await expectRepairedLog(cluster, node, before);
      expect(await clients.check()).toEqual([]);
    });
  });
});

describe('a single node', () => {
  const scratch = new Scratch();
  afterEach(() => scratch.clear());

  test('refuses to start after a flipped bit and names the command to check the log', async () => {
    const dataDir = await scratch.folder();
    const node = await scratch.start({ dataDir });
    const client = new Client(node.url, NS);
    for (let at = 0; at < 50; at++) await client.put(`key-${at}`, { body: 'x'.repeat(100) });
    await node.kill();
    await flipByteInLog(dataDir);
    await expect(scratch.start({ dataDir })).rejects.toThrow(`agentstate wal verify --data-dir ${dataDir}`);
    expect(await quarantined(dataDir)).toEqual([]);
  });

  test('refuses to start when its log has lost its end', async () => {
    const dataDir = await scratch.folder();
    const node = await scratch.start({ dataDir });
    const client = new Client(node.url, NS);
    for (let at = 0; at < 50; at++) await client.put(`key-${at}`, { body: 'x'.repeat(100) });
    await node.stop();
    await loseLogTail(dataDir, 2_000);
    await expect(scratch.start({ dataDir })).rejects.toThrow('records had been synced');
    expect(await quarantined(dataDir)).toEqual([]);
  });
});

async function quarantined(dataDir: string): Promise<readonly string[]> {
  return (await readdir(dataDir, { recursive: true })).filter((name) => /quarantine-[^/]*$/.test(name));
}

/** Starts a node whose log is corrupt. It must remain the same member, and keep only that log aside. */
async function expectRepairedLog(cluster: Cluster, node: ClusterNode, member: number): Promise<void> {
  await node.start();
  expect(await memberOn(node)).toBe(member);
  expect(await quarantined(node.dataDir)).toEqual([expect.stringMatching(/^wal\//)]);
  await cluster.converged();
}

/** Starts a node whose data is lost and waits until it has the data again as a new member. */
async function expectNewMember(cluster: Cluster, node: ClusterNode, before: number): Promise<void> {
  const startedAtMs = performance.now();
  await node.start();
  const after = await memberOn(node);
  expect(after).toBeGreaterThan(before);
  await until(`member ${after} to vote instead of member ${before}`, async () => {
    // Both members have the same name, so the new one must have the group, and no learner may be left.
    const ready = (await (await fetch(`${node.url}/ready`)).json()) as object;
    const { voters, learners } = await membership(await cluster.leader());
    return (
      JSON.stringify(ready).includes('group_1') &&
      voters.includes(node.name) &&
      voters.length === 3 &&
      learners.length === 0
    );
  });
  await cluster.converged();
  console.log(
    `${node.name} is member ${after} instead of ${before} and votes ` +
      `after ${(performance.now() - startedAtMs).toFixed(0)} ms`,
  );
}
