import { cp, readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { until } from '../../tools/launcher/until';
import { agentstate } from '../launcher/agentstate';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';

const ROOT = path.join(__dirname, '../..');
const NEXT = '99.0.0-rc.1';

/** Copies the program into the folder, gives the copy another version, and returns its path. */
async function nextRelease(folder: string): Promise<string> {
  for (const part of ['bin', 'dist/program'])
    await cp(path.join(ROOT, part), path.join(folder, part), { recursive: true });
  const file = path.join(folder, 'dist/program/package.json');
  const manifest = JSON.parse(await readFile(file, 'utf8')) as object;
  await writeFile(file, JSON.stringify({ ...manifest, version: NEXT }));
  return path.join(folder, 'bin/agentstate');
}

async function buildInfo({ url }: ClusterNode) {
  return (await (await fetch(`${url}/metrics`)).text()).match(/^agentstate_build_info.*/gm);
}

/** Returns the column VERSION of `cluster status`, once the node reaches all running nodes. */
function versionsSeenBy({ url }: ClusterNode, { up }: Cluster) {
  return until('all running nodes to respond', async () => {
    const { out } = await agentstate(['cluster', 'status'], { environment: { AGENTSTATE_ENDPOINT: url } });
    const rows = [...out.matchAll(/ (yes|NO) +\S+ +(\S+)/g)];
    const alive = rows.filter((row) => row[1] === 'yes');
    return alive.length === up.length ? rows.map((row) => row[2]) : undefined;
  });
}

/**
 * Goal: an operator can follow a rolling upgrade on any node. Method: stop one of three real nodes, and start it from a
 * copy of the program that has another version.
 */
test.each(['1', '2'])('every node reports the versions of all nodes, with SHARDS=%s', async (SHARDS) => {
  const { version } = JSON.parse(await readFile(path.join(ROOT, 'package.json'), 'utf8')) as {
    version: string;
  };
  await Cluster.with({ nodes: 3, hasDirectLinks: true, environment: { SHARDS } }, async (cluster) => {
    const [first, upgraded] = cluster.nodes as [ClusterNode, ClusterNode];
    expect(await buildInfo(upgraded)).toEqual([`agentstate_build_info{version="${version}"} 1`]);
    expect(await versionsSeenBy(first, cluster)).toEqual([version, version, version]);

    await upgraded.terminate();
    expect(await versionsSeenBy(first, cluster)).toEqual([version, '-', version]);

    await upgraded.spawn({}, await nextRelease(path.join(cluster.folder, 'next'))).started();
    expect(await buildInfo(upgraded)).toEqual([`agentstate_build_info{version="${NEXT}"} 1`]);
    for (const node of cluster.nodes)
      expect(await versionsSeenBy(node, cluster)).toEqual([version, NEXT, version]);
  });
});
