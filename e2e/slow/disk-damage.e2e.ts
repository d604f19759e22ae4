// Goal: after any damage to any file, a node serves the right data or refuses clearly, and a cluster repairs itself from an
// intact copy. Method: each seed writes to real processes, stops one or two, damages one file of each, and starts them again.
// `DAMAGE_SEEDS=1-300` runs other seeds.
import path from 'node:path';
import { seededRandom } from '#testkit';
import { until } from '../../tools/launcher/until';
import { agentstate } from '../launcher/agentstate';
import { Cluster } from '../launcher/cluster';
import type { ClusterNode } from '../launcher/cluster-node';
import { damageFile, DAMAGES, endRecorded, filesIn } from '../launcher/disk-faults';
import { KnownObjects } from '../launcher/known-objects';
import { membership } from '../launcher/membership';
import { place } from '../launcher/namespace-admin';
import { admin, takeSnapshot } from '../launcher/restores/snapshots';

/** The default has the log of a cluster, and a single node's `CURRENT`, snapshot, table and end mark. */
const SEEDS = (process.env['DAMAGE_SEEDS'] ?? '2,9,25,33,41').split(',').flatMap((range) => {
  const [first = 1, last = first] = range.split('-').map(Number);
  return Array.from({ length: last - first + 1 }, (_, at) => first + at);
});
const SHAPES = ['single node', 'cluster', 'grown cluster', 'restored cluster'] as const;
/** Their number has no common factor with that of the shapes, so 60 consecutive seeds try each kind in each shape. */
const FILE_KINDS = [
  /^groups\/1\/\d+\/MANIFEST/,
  /\.wal$/,
  /\.sst$/,
  /^groups\/0\/\d+\/(MANIFEST|.*\.sst)/,
  /\.blob$/,
  /\.wal$/,
  /^(groups\/)?node\.json$/,
  /\/MANIFEST-/,
  /^groups\/\d+\/CURRENT$/,
  /^snapshots\//,
  /^wal\/end-/,
  /\.wal$/,
  /^groups\/\d+\/\d+\/(CURRENT|IDENTITY|LOCK|OPTIONS|\d+\.log)/,
  /owner$|^incarnation$|^wal\/next/,
  /./,
];
const ENVIRONMENT = { WRITE_BUFFER_BYTES: '16MiB', WAL_SEGMENT_BYTES: '1MiB' };
const REGIONS = ['eu', 'us', 'asia'];

type Random = (bound: number) => number;

/** Writes enough for table files, blob files and several log segments, with later rows that are in none of the tables. */
async function fill(
  node: ClusterNode,
  objects: KnownObjects,
  batches: number,
  random: Random,
): Promise<void> {
  for (let batch = 0; batch < batches; batch++) {
    const first = random(400);
    const ids = Array.from({ length: 40 }, (_, at) => `o${first + at}`);
    await objects.put(node.url, ids, random(3) === 0 ? 3_000 : 900);
    if (random(4) === 0) await objects.remove(node.url, `o${first}`);
  }
}

async function build(
  cluster: Cluster,
  shape: (typeof SHAPES)[number],
  write: () => Promise<void>,
): Promise<void> {
  const [first] = cluster.nodes as [ClusterNode];
  if (shape === 'restored cluster') {
    await first.start({ CLUSTER_NODES: '', REGION: cluster.regionOf(first) });
    await write();
    await first.terminate();
    expect(await agentstate(['restore', '--data-dir', first.dataDir])).toMatchObject({ code: 0 });
  }
  await Promise.all(cluster.nodes.map((node) => node.start()));
  if (shape !== 'restored cluster') await write();
  if (shape === 'grown cluster') await (await cluster.addJoiningNode('node-3')).start();
  for (const group of [0, 1]) {
    const isComplete = async () => (await membership(first, group)).voters.length === cluster.nodes.length;
    await until(`all voters of group ${group}`, isComplete);
  }
}

async function readiness({ url }: ClusterNode): Promise<string> {
  return fetch(`${url}/ready`).then(
    (response) => response.text(),
    () => '',
  );
}

async function checkSingleNode(node: ClusterNode, objects: KnownObjects): Promise<string> {
  const tables = async () =>
    (await filesIn(node.dataDir)).filter((file) => /^groups\/1\/.*\.(sst|blob)$/.test(file));
  const before = await tables();
  const started = node.spawn();
  await until(
    'a start or a refusal',
    async () => !node.isUp || /"status":"ready"|damaged/.test(await readiness(node)),
  );
  if (!node.isUp) {
    expect(await started.exit).toEqual({ code: 1, signal: null });
    expect(node.output).toMatch(/^agentstate: DATA_DIR=.*(corrupt|missing|format version|cannot read)/m);
    expect(await tables()).toEqual(expect.arrayContaining(before));
    return 'refuses to start';
  }
  if (await objects.areServedBy(node.url)) return 'serves all';
  expect(await readiness(node)).toMatch(/damaged.*restore/);
  return 'refuses some reads';
}

async function checkCluster(
  cluster: Cluster,
  victims: readonly ClusterNode[],
  objects: KnownObjects,
  random: Random,
) {
  // Like a supervisor: a node ends if its leader reveals that its log has lost entries.
  const supervised = (check: (node: ClusterNode) => Promise<boolean>) => async () => {
    for (const node of victims) if (!node.isUp) node.spawn();
    return (await Promise.all(victims.map(check))).every(Boolean);
  };
  await until(
    'the right data',
    supervised((node) => objects.areServedBy(node.url)),
  );
  const isRepaired = async (node: ClusterNode) =>
    (await objects.areServedBy(node.url)) &&
    /^(?!.*"group_[01]":"damaged).*"ready"/.test(await readiness(node));
  await until('the repair', supervised(isRepaired));
  // The damaged nodes must now be able to complete a quorum, and to serve the data without the intact one.
  const intact = cluster.nodes.find((node) => !victims.includes(node)) as ClusterNode;
  if (victims.length === 1) await intact.kill();
  await fill(victims[0] as ClusterNode, objects, 1, random);
  await until('the right data without the intact node', supervised(isRepaired));
}

/** Replaces random choices of a seed. */
interface Choices {
  readonly isKilled?: boolean;
  readonly damage?: (typeof DAMAGES)[number];
  readonly share?: number;
}

async function checkSeed(seed: number, fixed: Choices = {}): Promise<void> {
  const random = seededRandom(seed);
  const shape = SHAPES[(seed - 1) % SHAPES.length] as (typeof SHAPES)[number];
  const nodes = { 'single node': 1, cluster: 3, 'grown cluster': 2, 'restored cluster': 3 }[shape];
  const hasRegions = nodes === 3;
  const options = {
    nodes,
    environment: ENVIRONMENT,
    isStartedByTest: true,
    regions: hasRegions ? REGIONS : undefined,
  };
  await Cluster.with(options, async (cluster) => {
    const [shared, pinned] = [new KnownObjects('shared'), new KnownObjects('pinned')];
    const [first] = cluster.nodes as [ClusterNode];
    await build(cluster, shape, () => fill(first, shared, 10, random));
    const at = random(cluster.nodes.length);
    const victim = cluster.nodes[at] as ClusterNode;
    const victims =
      nodes > 1 && random(4) === 0 ? [victim, cluster.nodes[(at + 1) % 3] as ClusterNode] : [victim];
    const pinnedGroup = hasRegions
      ? (await place(victim, pinned.ns, { regions: [REGIONS[at]] })).group_id
      : undefined;
    if (pinnedGroup !== undefined) await fill(victim, pinned, 2, random);
    const { snapshot_id: snapshot } = await takeSnapshot(victim.url);
    if (random(2) === 0) await admin(victim.url, 'POST', `trim-wal?snapshot_id=${snapshot}`);
    await fill(first, shared, 45, random);
    if (pinnedGroup !== undefined && random(2) === 0) await fill(victim, pinned, 1, random);

    // The guarantee has a window for the only copy of a group, and needs one copy with all entries.
    const onlyCopy = nodes === 1 ? 1 : pinnedGroup;
    if (onlyCopy !== undefined) await endRecorded(victim, onlyCopy);
    if (victims.length > 1) await cluster.converged();
    const isKilled = fixed.isKilled ?? random(3) > 0;
    for (const node of victims) await (isKilled ? node.kill() : node.terminate());
    const done: string[] = [];
    for (const node of victims) {
      const all = await filesIn(node.dataDir);
      const ofKind = all.filter((file) => FILE_KINDS[(seed - 1) % FILE_KINDS.length]?.test(file));
      // Only a random seed may find no file of its kind, for example no snapshot on a second victim.
      if (!process.env['DAMAGE_SEEDS']) expect(ofKind).not.toEqual([]);
      const files = ofKind.length > 0 ? ofKind : all;
      // The newest file, and the end of a file, are the hardest to tell from a crash.
      const file = (random(2) === 0 ? files.at(-1) : files[random(files.length)]) as string;
      const damage = fixed.damage ?? DAMAGES[random(DAMAGES.length)];
      const share = fixed.share ?? (random(2) === 0 ? 1 - (1 + random(100)) / 1_000 : random(1_000) / 1_000);
      done.push(`${damage} of ${file} at ${await damageFile(path.join(node.dataDir, file), damage, share)}`);
    }
    const what = `seed ${seed}, ${shape}, ${isKilled ? 'killed' : 'stopped'}: ${done.join(' and ')}`;
    let result = 'failed';
    try {
      if (nodes === 1) return void (result = await checkSingleNode(victim, shared));
      await checkCluster(cluster, victims, shared, random);
      // The only replica may be lost only if the damage has hit its own state, or entries that are in no table file.
      const mayBeLost =
        done[0]?.includes(`groups/${pinnedGroup}/`) || (isKilled && done[0]?.includes('.wal'));
      const isReported = async () =>
        (await readiness(victim)).match(`"group_${pinnedGroup}":"damaged.*estore`) !== null;
      result = await until('the pinned namespace', async () => {
        if (await pinned.areServedBy(victim.url)) return 'repaired';
        return mayBeLost && (await isReported()) ? 'repaired, and refuses the only replica' : undefined;
      });
    } finally {
      process.stdout.write(`${what}: ${result}\n`);
    }
  });
}

test.each(SEEDS)('damage to a file loses nothing (DAMAGE_SEEDS=%i)', (seed) => checkSeed(seed));

// Few seeds hit this case, in which RocksDB forgets its newest table file without an error.
test('a manifest that has lost its last record in a crash loses nothing', () =>
  checkSeed(1, { isKilled: true, damage: 'truncation', share: 0.9 }));
