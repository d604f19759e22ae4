import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { connect } from '@nats-io/transport-node';
import type { NatsServer } from '../../tools/launcher/nats-server';
import { until } from '../../tools/launcher/until';
import { Client } from '../launcher/client';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { filesWith, newCanary } from '../../tools/launcher/folder-search';
import { place, type NamespaceResponse } from '../launcher/namespace-admin';
import { NATS_SECRETS, natsEnvironment, startNatsRegions } from '../launcher/services/nats-regions';
import { admin, listSnapshots } from '../launcher/restores/snapshots';
import { Watcher } from '../launcher/watcher';

const EU = 'eu-west-1';
const US = 'us-west-2';
const AP = 'ap-southeast-1';
const REGIONS = [EU, EU, EU, US, US, AP];
const NS = 'agent://moves';
/** Six processes and three NATS servers on a busy machine. Limits a hang; not a performance requirement. */
const TEST_TIMEOUT_MS = 400_000;

async function snapshot(node: ClusterNode): Promise<void> {
  await until('a named snapshot', async () => {
    return (await fetch(`${node.url}/admin/snapshot`, { method: 'POST' })).status === 200 ? true : undefined;
  });
}

async function stateOf(node: ClusterNode): Promise<string> {
  const response = await fetch(`${node.url}/admin/namespaces/${encodeURIComponent(NS)}`);
  return ((await response.json()) as NamespaceResponse).state;
}

/** Subscribes to all subjects that a region's user may try; returns the received messages and denied subjects. */
async function listen(region: string, server: NatsServer) {
  const connection = await connect({
    servers: server.url,
    user: `agentstate-${region}`,
    pass: NATS_SECRETS.NATS_PASSWORD,
  });
  const received: Uint8Array[] = [];
  const denied: string[] = [];
  for (const subject of ['>', 'agentstate.>', 'agentstate.*.default.*', `agentstate.*.in+${region}.*`]) {
    connection.subscribe(subject, {
      callback: (error, message) => {
        if (error) denied.push(subject);
        else received.push(message.data);
      },
    });
  }
  await connection.flush();
  return { received, denied, close: () => connection.close() };
}

/**
 * Goal: a namespace that has moved to another region leaves no data in the old one, neither in the state nor in the log
 * nor in named snapshots. A third region never receives any of it on disk, on a link, or over NATS. Method: random
 * bytes in ids, tags, values, leases and the history; every file is searched for them.
 */
test(
  'a moved namespace is erased from its old region and never reaches a third one',
  async () => {
    const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-nats-'));
    const nats = await startNatsRegions(folder);
    const canary = newCanary();
    const bytes = Buffer.from(canary);
    const listener = await listen(AP, nats.get(AP) as NatsServer);
    try {
      const environmentOf = (region: string) => natsEnvironment(region, nats.get(region) as NatsServer);
      const environment = { WAL_SEGMENT_BYTES: '1048576' };
      await Cluster.with({ nodes: 6, regions: REGIONS, environment, environmentOf }, async (cluster) => {
        const [first, , , us, otherUs, ap] = cluster.nodes as [
          ...[ClusterNode, ClusterNode, ClusterNode, ClusterNode, ClusterNode, ClusterNode],
        ];
        const leaks: string[] = [];
        cluster.searchLinks([ap], bytes, (link) => leaks.push(link));
        await place(ap, NS, { regions: [EU] });
        const client = new Client(first.url, NS);
        const watchers = [new Watcher(client), new Watcher(new Client(cluster.nodes[1]!.url, NS))];
        for (const watcher of watchers) cluster.atEnd(() => void watcher.stop());
        const write = async (count: number): Promise<void> => {
          for (let at = 0; at < count; at++) {
            const object = { body: { note: canary, at }, tags: { [canary]: canary } };
            const response = await client.put(`${canary}-${at % 30}`, object, {
              'idempotency-key': `${canary}-${at}`,
            });
            expect(response.status).toBe(200);
          }
        };
        await write(100);
        await client.remove(`${canary}-3`);
        const lease = await fetch(`${first.url}/v1/${encodeURIComponent(NS)}/lease/acquire`, {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify({ key: canary, owner: canary, ttl: 600 }),
        });
        expect(lease.status).toBe(200);
        await snapshot(first);
        const [taken] = await listSnapshots(first.url);
        await write(40);

        // The new region serves the namespace at once. The old region rewrites its snapshot without it.
        const before = (await client.list('?limit=1000')).body;
        await fetch(`${ap.url}/admin/namespaces/${encodeURIComponent(NS)}`, {
          method: 'PUT',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify({ regions: [US] }),
        });
        await until('the move', async () => (await stateOf(ap)) !== 'moving');
        expect((await new Client(us.url, NS).list('?limit=1000')).body).toEqual(before);
        expect((await client.put('x', {})).status).toBe(451);
        await until('the rows to be removed', async () => {
          const dump = await fetch(`${first.url}/admin/dump`).then((response) => response.text());
          return !dump.includes(canary);
        });
        await until('the data to be erased', async () => (await stateOf(ap)) === 'active');
        for (const node of cluster.nodes) {
          const found = await filesWith(node.dataDir, bytes);
          if ([us, otherUs].includes(node)) expect(found.length).toBeGreaterThan(0);
          else expect([node.name, found]).toEqual([node.name, []]);
        }
        expect((await listSnapshots(first.url))[0]?.snapshot_id).toBe(taken?.snapshot_id);
        expect(await admin(ap.url, 'GET', `namespaces/${encodeURIComponent(NS)}`)).toMatchObject({
          restore_points_given_up: [{ kind: 'roll_forward' }],
        });
        expect(leaks).toEqual([]);
        expect(listener.denied).toEqual(expect.arrayContaining(['>', 'agentstate.>']));
        expect(listener.received.filter((message) => Buffer.from(message).includes(bytes))).toEqual([]);
      });
    } finally {
      await listener.close();
      for (const server of nats.values()) server.kill();
      await rm(folder, { recursive: true, force: true });
    }
  },
  TEST_TIMEOUT_MS,
);
