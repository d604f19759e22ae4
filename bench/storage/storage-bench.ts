import { execFileSync, spawn } from 'node:child_process';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { killPrograms } from '../../tools/launcher/program';
import { Scratch } from '../../tools/launcher/scratch';
import { AGENTSTATE } from '../../tools/launcher/server-process';
import { CannotMount, mountVolume } from '../../tools/launcher/volume';
import { agentstateNodes } from '../cluster/agentstate-nodes';
import { type ThreeNodes, urlsOf } from '../cluster/three-nodes';
import { runCommand, takeSnapshot } from '../snapshots';
import { BODY_BYTES, Memories } from './memories';
import { Month } from './month';

export interface StorageSettings {
  readonly rows: readonly string[] | undefined;
  /** Divides the data and the volumes. */
  readonly divisor: number;
  readonly days: number;
  readonly seconds: number;
  /** Replaces the size of the data. */
  readonly objects: number | undefined;
  readonly print: (line: string) => void;
}

const MIB = 2 ** 20;
/** The limits of the deployment guide. */
const VOLUME_BYTES = 10_240 * MIB;
const MEMORY_MIB = 512;
const SEGMENT_BYTES = 64 * MIB;
const SKIPPED_EXIT_CODE = 77;

const ROWS = new Map([
  ['three', { nodes: 3, dataBytes: 3e9 }],
  ['one', { nodes: 1, dataBytes: 2e9 }],
]);

/** Runs a shortened month on volumes of a fixed size. Throws if a write is refused, a limit is exceeded, or data is lost. */
export async function storageBench(settings: StorageSettings): Promise<void> {
  // A signal would end the process without the handlers that unmount the volumes.
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));
  process.once('exit', killPrograms);
  try {
    for (const name of settings.rows ?? ROWS.keys()) {
      const row = ROWS.get(name);
      if (row === undefined) throw new Error(`unknown row ${name}; use ${[...ROWS.keys()].join(' or ')}`);
      const objects = settings.objects ?? Math.round(row.dataBytes / settings.divisor / BODY_BYTES);
      await runRow(row.nodes, objects, settings);
    }
  } catch (error) {
    if (!(error instanceof CannotMount)) throw error;
    settings.print(`skipped: ${error.message}`);
    process.exitCode = SKIPPED_EXIT_CODE;
  }
}

async function runRow(nodes: number, objects: number, settings: StorageSettings): Promise<void> {
  const { divisor, print } = settings;
  const volumeBytes = Math.round(VOLUME_BYTES / divisor);
  const scratch = new Scratch();
  const unmounts: (() => void)[] = [];
  try {
    const folder = await scratch.folder();
    const dataDirs = Array.from({ length: nodes }, (_, at) => path.join(folder, `node-${at + 1}`));
    for (const dataDir of dataDirs) unmounts.push(mountVolume(dataDir, volumeBytes));
    print(`\n${(objects * BODY_BYTES) / 1e6} MB on ${nodes} x ${(volumeBytes / MIB).toFixed()} MiB`);
    const cluster = await agentstateNodes(folder, environmentOf(settings), nodes);
    const memories = new Memories(urlsOf(cluster)[0]!, objects);
    const month = new Month({ cluster, dataDirs, memories, ...settings });
    const snapshotId = await runToSnapshot(month, cluster, print);
    // A restore keeps the old data, so it gets a larger disk.
    const copy = path.join(folder, 'restored');
    execFileSync('cp', ['-a', dataDirs.at(-1)!, copy]);
    for (const unmount of unmounts.splice(0)) unmount();
    print(await restore(copy, snapshotId, memories));
    const tooLarge = month.usages.find(({ peak }) => peak.memory > MEMORY_MIB);
    if (tooLarge) throw new Error(`${tooLarge.name} has used more than ${MEMORY_MIB} MiB of memory`);
  } finally {
    for (const unmount of unmounts) unmount();
    await scratch.clear();
  }
}

/** Only times and the size of the log's files are scaled. The limits of the log and of snapshots are the defaults. */
function environmentOf({ divisor, seconds }: StorageSettings): NodeJS.ProcessEnv {
  return {
    RAFT_GROUPS: undefined,
    MEMORY_LIMIT_BYTES: `${MEMORY_MIB}MiB`,
    // Node derives this from the limit of a container.
    NODE_OPTIONS: `--max-old-space-size=${MEMORY_MIB / 2}`,
    HISTORY_RETENTION_SECONDS: `${seconds}`,
    ERASURE_ROUNDS_PER_DAY: '86400',
    WAL_SEGMENT_BYTES: `${Math.round(SEGMENT_BYTES / divisor)}`,
    // The margin of the disk includes a flush of the write buffers.
    WRITE_BUFFER_BYTES: divisor > 1 ? '16MiB' : undefined,
  };
}

/** Stops the cluster afterwards. Resolves with the id of a snapshot that has all writes. */
async function runToSnapshot(
  month: Month,
  cluster: ThreeNodes,
  print: StorageSettings['print'],
): Promise<string> {
  try {
    await month.run();
    return (await takeSnapshot(cluster.nodes.at(-1)!)).snapshotId;
  } catch (error) {
    for (const [at, { output }] of cluster.nodes.entries())
      print(`The last output of node-${at + 1}:\n${output.replaceAll(/^.*"audit":true.*\n/gm, '')}`);
    throw error;
  } finally {
    await month.stop();
    await cluster.kill();
    month.printPeaks();
  }
}

async function restore(dataDir: string, snapshotId: string, memories: Memories): Promise<string> {
  const { seconds, peakMib } = await runCommand([
    'restore',
    '--data-dir',
    dataDir,
    '--snapshot-id',
    snapshotId,
    '--yes',
  ]);
  const dump = spawn(AGENTSTATE, ['admin', 'dump', '--data-dir', dataDir], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const count = await memories.expectIn(createInterface({ input: dump.stdout })).finally(() => dump.kill());
  return `restored all ${count} objects in ${seconds.toFixed(1)} s, with ${peakMib.toFixed()} MiB of memory`;
}
