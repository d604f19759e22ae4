/** Goal: a deletion reaches every shard of every node, or names the nodes that it has missed. Method: a real cluster. */
import { until } from '../../tools/launcher/until';
import { agentstate } from '../launcher/agentstate';
import { Cluster } from '../launcher/cluster';
import { filesIn } from '../launcher/restores/checkpoints';
import { listSnapshots, takeSnapshot } from '../launcher/restores/snapshots';

const ENVIRONMENT = { WAL_SEGMENT_BYTES: '1MiB', RAFT_GROUPS: '2', SHARDS: '2' };

jest.setTimeout(240_000);

test('a node that was down deletes the snapshot when the command is repeated', async () => {
  await Cluster.with({ nodes: 3, environment: ENVIRONMENT }, async ({ nodes }) => {
    const first = nodes[0]!;
    const down = nodes[2]!;
    const remove = (...args: string[]) =>
      agentstate(['snapshot', 'delete', ...args, '--endpoint', first.url]);
    const holders = (id: string) =>
      nodes.filter(({ dataDir }) => filesIn(dataDir, new RegExp(id)).length > 0).map(({ name }) => name);
    const take = async (): Promise<string> => {
      const { snapshot_id: id } = await until('a snapshot', () =>
        takeSnapshot(first.url).catch(() => undefined),
      );
      for (const { url } of nodes)
        await until('its copies', async () =>
          (await listSnapshots(url)).some((one) => one.snapshot_id === id),
        );
      return id;
    };

    const older = await take();
    expect(await remove(older)).toMatchObject({ code: 1, err: expect.stringContaining('--yes') as string });
    expect(holders(older)).toHaveLength(3);
    const newer = await take();

    await down.terminate();
    const partial = await remove(older);
    expect([partial.code, holders(older)]).toEqual([1, [down.name]]);
    expect(partial.err).toContain(`may remain on ${down.name}`);

    await down.start();
    const repeated = await until('the deletion', async () => {
      const { code, out } = await remove(older);
      return code === 0 && out;
    });
    expect([repeated, holders(older)]).toEqual([`deleted ${older} on ${down.name}\n`, []]);
    expect(holders(newer)).toHaveLength(3);
  });
});
