import { rmSync } from 'node:fs';
import path from 'node:path';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { agentstate, dumped, type CommandResult } from '../launcher/agentstate';
import { Client } from '../launcher/client';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { place } from '../launcher/namespace-admin';

const EU = 'eu-west-1';
const US = 'us-west-2';
const NS = 'agent://demo';
const HERE = 'agent://us';
const ELSEWHERE = 'agent://eu';
const OBJECTS = 20;

const restore = (dataDir: string, ...args: readonly string[]): Promise<CommandResult> =>
  agentstate(['restore', '--data-dir', dataDir, '--yes', ...args]);

async function put(client: Client, id: string): Promise<number> {
  const stored = await until(`${id} to be written`, async () => {
    const response = await client.put(id, { body: id });
    return response.status === 200 ? response : undefined;
  });
  return stored.body.commit_seq;
}

/**
 * Goal: all data of a replica can be restored from its folder alone. Method: real processes, two of three folders
 * destroyed, no named snapshot.
 */
test('a cluster is restored from the only folder that is left', async () => {
  await Cluster.with({ nodes: 3, regions: [EU, EU, US] }, async (cluster) => {
    const [one, two, survivor] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
    await cluster.ready();
    await place(one, HERE, { regions: [US] });
    await place(one, ELSEWHERE, { regions: [EU] });
    await place(one, 't/eu/*', { regions: [EU] });
    await put(new Client(one.url, ELSEWHERE), 'elsewhere');
    await put(new Client(survivor.url, HERE), 'here');
    const ids = Array.from({ length: OBJECTS }, (_, at) => `object-${String(at).padStart(2, '0')}`);
    let last = 0;
    for (const id of ids) last = await put(new Client(two.url, NS), id);
    await cluster.converged();
    await Promise.all(cluster.nodes.map((node) => node.kill()));
    for (const node of [one, two]) await node.emptyDisk();

    const ran = await restore(survivor.dataDir);
    expect(ran).toMatchObject({ code: 0, err: '' });
    expect(ran.out).toContain('writes that other nodes acknowledged without this node are not included');
    expect(ran.out).toMatch(
      /^group \d+ had no replica on this node; these namespaces are unavailable, .*: agent:\/\/eu, t\/eu\/\*$/m,
    );

    await Promise.all(cluster.nodes.map((node) => node.start()));
    const client = new Client(one.url, NS);
    expect(await put(client, 'after')).toBeGreaterThan(last);
    expect((await client.list()).body.map(({ body }) => body)).toEqual(['after', ...ids]);
    expect((await new Client(survivor.url, HERE).get('here')).body).toMatchObject({ body: 'here' });
    const resumed = await fetch(client.watchUrl(), { headers: { 'last-event-id': String(last) } });
    expect([resumed.status, await resumed.json()]).toEqual([
      410,
      expect.objectContaining({ code: 'compacted' }),
    ]);

    // The lost group of the EU blocks neither snapshots nor a new pin to its region, and its namespace doesn't look empty.
    await cluster.ready();
    const snapshot = await fetch(`${survivor.url}/admin/snapshot`, { method: 'POST' });
    expect([snapshot.status, await snapshot.json()]).toMatchObject([200, {}]);
    await place(one, 'agent://eu-2', { regions: [EU] });
    await put(new Client(one.url, 'agent://eu-2'), 'new');
    expect((await new Client(one.url, ELSEWHERE).get('elsewhere')).status).toBe(503);
    const inner = await fetch(`${one.url}/admin/namespaces/${encodeURIComponent('t/eu/new/*')}`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ regions: [EU] }),
    });
    expect([inner.status, await inner.text()]).toEqual([409, expect.stringContaining('was given up')]);
  });
}, 240_000);

/** Goal: errors name the missing part and the next step. Method: parts of a folder are removed one after another. */
test('a folder without its identity or its log can be restored with the matching option', async () => {
  const scratch = new Scratch();
  try {
    const dataDir = await scratch.folder();
    const server = await scratch.start({ dataDir });
    await put(new Client(server.url, NS), 'kept');
    // Stops cleanly, so that the state includes the whole log.
    await server.stop();
    rmSync(path.join(dataDir, 'node.json'));
    expect(await restore(dataDir)).toMatchObject({
      code: 1,
      err: expect.stringContaining('node.json is missing') as string,
    });
    expect(await restore(dataDir, '--node-id', 'node-1')).toMatchObject({ code: 0, err: '' });
    expect(await dumped(dataDir)).toEqual({ kept: 'kept' });

    rmSync(path.join(dataDir, 'wal'), { recursive: true });
    expect(await restore(dataDir)).toMatchObject({
      code: 1,
      err: expect.stringContaining('mount it') as string,
    });
    expect(await restore(dataDir, '--ignore-damaged-log')).toMatchObject({ code: 0, err: '' });
    const again = await scratch.start({ dataDir });
    expect((await new Client(again.url, NS).get('kept')).body).toMatchObject({ body: 'kept' });
  } finally {
    await scratch.clear();
  }
}, 120_000);
