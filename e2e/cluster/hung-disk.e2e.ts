import { writeFile } from 'node:fs/promises';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { until } from '../../tools/launcher/until';
import { Client } from '../launcher/client';
import { Cluster } from '../launcher/cluster';

const HANGING_DISK = pathToFileURL(path.join(__dirname, '../launcher/hanging-disk.mjs')).href;
/** The node detects the disk after 3 s. The deadline of a write is 10 s. */
const RELEASED_WITHIN_MS = 8_000;

/**
 * Goal: a former leader that can't apply its proposals lets their clients retry elsewhere. Method: its log's writes stop
 * to complete, while its links stay open and it learns the next leader.
 */
test("a write that waits for the leader's hung disk ends before its deadline", async () => {
  const options = { nodes: 3, environment: { RAFT_GROUPS: '1' }, isStartedByTest: true };
  await Cluster.with(options, async (cluster) => {
    const switchOf = (name: string): string => path.join(cluster.folder, `${name}.hangs`);
    await Promise.all(
      cluster.nodes.map((node) =>
        node.start({ NODE_OPTIONS: `--import ${HANGING_DISK}`, HANG_IF_EXISTS: switchOf(node.name) }),
      ),
    );
    await cluster.ready();
    const leader = await cluster.leader();
    const client = new Client(leader.url, 'a');
    await until('a write', async () => (await client.put('before', {})).status === 200);

    await writeFile(switchOf(leader.name), '');
    const startMs = performance.now();
    const { status } = await client.put('during', {});
    expect(performance.now() - startMs).toBeLessThan(RELEASED_WITHIN_MS);
    expect(status).toBe(504);
  });
});
