import { readdir } from 'node:fs/promises';
import { Scratch } from '../../tools/launcher/scratch';
import { until } from '../../tools/launcher/until';
import { agentstate } from '../launcher/agentstate';
import { Client } from '../launcher/client';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { place } from '../launcher/namespace-admin';
import { moment, restorableRanges } from '../launcher/restores/backups';
import { takeSnapshot } from '../launcher/restores/snapshots';

const NS = 'agent://us';

const scratch = new Scratch();
afterEach(() => scratch.clear());

/**
 * Goal: a start without the volume costs no data, the printed command ends the wait, the other groups' backups
 * continue, and a volume that returns after that keeps its files.
 * Method: real processes; the only replica of a group is in the second shard of a node.
 */
test('a node without its volume waits until the volume is back or given up', async () => {
  const [eu, us] = [await scratch.folder(), await scratch.folder()];
  const environmentOf = (region: string) => ({
    SHARDS: region === 'us' ? '2' : '1',
    BACKUP_INTERVAL: '1',
    BACKUP_TARGETS: `eu=${eu},us=${us}`,
  });
  await Cluster.with({ nodes: 3, regions: ['eu', 'eu', 'us'], environmentOf }, async (cluster) => {
    const [one, , last] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
    const groupsOfShard = () => readdir(`${last.dataDir}/shards/1/groups`).catch((): string[] => []);
    await cluster.ready();
    await until('the second shard', async () => (await groupsOfShard()).includes('0'));
    await place(one, NS, { regions: ['us'] });
    await until('its replica', async () => (await groupsOfShard()).includes('2'));
    const client = new Client(last.url, NS);
    await until('a write', async () => (await client.put('kept', { body: 1 })).status === 200);

    const unmounted = { DATA_DIR: `${cluster.folder}/unmounted` };
    await last.kill();
    last.spawn(unmounted);
    const advice = /no quorum in group 2\. .*?agentstate (cluster [^"]+)/;
    const command = await until('the advice', () => advice.exec(last.output)?.[1]);
    expect(await (await fetch(`${last.url}/ready`)).text()).toMatch(advice);
    await last.restart();
    await until('the object', async () => (await client.get('kept')).status === 200);

    await last.kill();
    const empty = last.spawn(unmounted);
    await until(
      'the removal',
      async () => (await agentstate([...command.split(' '), '--endpoint', one.url])).code === 0,
    );
    await empty.started();
    await takeSnapshot(one.url);
    await until('the list', async () => (await fetch(`${last.url}/v1/namespaces`)).ok);
    const afterMs = await moment();
    await until('a later restore point', async () =>
      (await restorableRanges(us)).some(({ untilMs }) => untilMs > afterMs),
    );

    await last.kill();
    last.spawn();
    await last.ended();
    expect(last.output).toContain('may have the last copy');
    expect(await groupsOfShard()).toContain('2');
  });
}, 180_000);
