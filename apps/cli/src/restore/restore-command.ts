import path from 'node:path';
import { Command, Option } from 'commander';
import { commitSeq, readTime } from '#contracts';
import type { RollTarget, SnapshotRecord } from '#replication';
import { withoutCorruptParts } from '../data/check-parts';
import { lockData, expectStopped, exists, snapshotIn } from '../data/data-folder';
import { withLock } from '../data/folder-changes';
import { expectComplete, gapsText } from '../data/incomplete';
import { CommandFailure, type Terminal, UsageError } from '../terminal';
import { buildFromBackup } from './from-backup';
import { ProgressBar } from './progress-bar';
import { type Restored, buildRestored } from './restore-build';
import { identityIn, planRestore, type RestorePlan } from './restore-plan';
import { explainRestored } from './restored-report';
import { withStateSnapshot } from './state-snapshot';

interface TargetOptions {
  readonly toSeq?: string;
  readonly toTime?: string;
  readonly to?: string;
}

interface RestoreOptions extends TargetOptions {
  readonly dataDir: string;
  readonly from?: string;
  readonly ns?: string;
  readonly at?: string;
  readonly cluster?: string;
  readonly history?: string;
  readonly keepErased?: readonly string[];
  readonly snapshotId?: string;
  readonly nodeId?: string;
  readonly ignoreDamagedLog?: true;
  readonly allowIncomplete?: true;
  readonly yes?: true;
}

const HELP = `
The node must be stopped. All checksums are verified before any change; if the restore fails, the folder is unchanged. The
old data stays in <folder>/before-restore-<time>/ until you remove it.

The restored node is a new cluster with a new id. Other nodes can join it with empty data folders. Commit positions
continue above every position ever assigned. A watcher that has seen newer changes receives 410 compacted and must start
from the current state.

With only --snapshot-id, the result is exactly the snapshot, less the namespaces whose removal has begun since. Without it,
the command restores the node's own state and its complete log: use this if the node is the only replica left. Writes that
other nodes acknowledged without this node are then lost. On a terminal the command asks for confirmation unless --yes is
given.

A snapshot that was taken while a group was unavailable needs --allow-incomplete. So does a backup that has lost objects, and
a moment of a backup that some groups don't reach. The command names these groups.

With --from, nothing but a backup is needed: a bucket, or a folder. Credentials, region and endpoint of S3 are read from the
usual variables, such as AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and AWS_ENDPOINT_URL.
\`agentstate backup list\` shows the times that --at accepts.

A backup can have several clusters, and several histories of each. By default, the command restores the one that has uploaded
last, or the one that has the moment of --at. If that is ambiguous, it lists the choices for --cluster and --history.

Erasures and removals that the backup records after the restored moment are repeated. To undo a mistaken one, name its
namespace with --keep-erased.

Examples:
  $ agentstate restore --data-dir ./data
  $ agentstate restore --data-dir ./data --snapshot-id snap-01HQXVGZM8N3ZQ4Y5T6W7X8Y9Z
  $ agentstate restore --data-dir ./data --snapshot-id snap-01HQXVGZM8N3ZQ4Y5T6W7X8Y9Z --to latest
  $ agentstate restore --data-dir ./data --snapshot-id snap-01HQXVGZM8N3ZQ4Y5T6W7X8Y9Z --to-time 2026-11-23T09:00:00Z
  $ agentstate restore --data-dir ./data --snapshot-id snap-01HQXVGZM8N3ZQ4Y5T6W7X8Y9Z --to-seq 12345 --yes
  $ agentstate restore --data-dir ./data --from s3://agentstate-backups/production
  $ agentstate restore --data-dir ./data --from /mnt/backups --at 2026-11-23T09:00:00Z
  $ agentstate restore --data-dir ./data --from /mnt/backups --cluster 9b081d4090ffae8c90c4bcf5830bd725 --history 1
  $ agentstate restore --data-dir ./data --from /mnt/backups --at 2026-11-23T09:00:00Z --keep-erased customers
`;

export function restoreCommand(terminal: Terminal): Command {
  return new Command('restore')
    .description('restore a stopped node from its own state and log, or from a snapshot')
    .requiredOption('--data-dir <folder>', "the node's DATA_DIR")
    .option('--snapshot-id <id>', 'snapshot to start from (default: the current state of the node)')
    .option('--from <location>', 'restore from a backup: s3://bucket/prefix, or a folder')
    .option('--at <time>', 'moment to restore from the backup (RFC 3339; default: its end)')
    .option('--cluster <id>', 'cluster to restore from the backup')
    .option('--history <id>', 'history of that cluster to restore')
    .option(
      '--keep-erased <namespace>',
      "don't repeat the later erasures or the removal of this namespace (repeatable)",
      (ns: string, earlier: readonly string[] = []) => [...earlier, ns],
    )
    .option('--to-seq <position>', 'roll forward to this commit_seq, inclusive')
    .option(
      '--ns <namespace>',
      'namespace that --to-seq refers to, if there are several groups; all are restored',
    )
    .option('--to-time <time>', 'roll forward to this time (RFC 3339)')
    .addOption(new Option('--to <where>', 'roll forward to the end of the log').choices(['latest']))
    .option('--node-id <name>', 'NODE_ID of the restored node (default: unchanged)')
    .option(
      '--ignore-damaged-log',
      'restore exactly the snapshot or the state if the log is missing or corrupt',
    )
    .option('--allow-incomplete', 'restore even if groups are missing, or are from an earlier moment')
    .option('-y, --yes', 'do not ask for confirmation')
    .addHelpText('after', HELP)
    .action((options: RestoreOptions) => {
      if (options.ns !== undefined && options.toSeq === undefined)
        throw new UsageError('--ns requires --to-seq; a restore always includes all namespaces');
      return options.from === undefined
        ? restore(options, terminal)
        : restoreBackup(options.from, options, terminal);
    });
}

async function restore(options: RestoreOptions, terminal: Terminal): Promise<void> {
  if (options.at !== undefined) throw new UsageError('--at requires --from; for a snapshot, use --to-time');
  if ((options.cluster ?? options.history) !== undefined)
    throw new UsageError('--cluster and --history require --from');
  const { dataDir, snapshotId, ns, nodeId, keepErased = [], ignoreDamagedLog = false } = options;
  const isOwnState = snapshotId === undefined;
  const target = isOwnState ? targetOfState(options) : readTarget(options);
  await expectStopped(dataDir);
  await completeInterruptedRestore(dataDir, terminal);
  const bar = new ProgressBar(terminal);
  const skippedEntries = terminal.environment['RAFT_SKIP_ENTRIES'];
  const request = { dataDir, target, ns, nodeId, ignoreDamagedLog, isOwnState, skippedEntries, keepErased };
  const approve = async (record: SnapshotRecord): Promise<RestorePlan> => {
    if (options.allowIncomplete !== true) await expectComplete(record);
    const plan = await planRestore({ record: withoutCorruptParts(record), ...request }, (bytes) =>
      bar.show(`checking, ${Math.round(bytes / 1_000_000)} MB`, 0),
    ).finally(() => bar.end());
    terminal.out(explainPlan(plan));
    const gaps = await gapsText(record);
    if (gaps !== undefined) terminal.out(`the snapshot is incomplete: ${gaps}\n`);
    await confirm(options, terminal);
    return plan;
  };
  // A named snapshot is checked without the lock, which needs a writable disk with free space.
  const named = isOwnState ? undefined : await approve(await snapshotIn(dataDir, snapshotId));
  const build = async (building: string): Promise<Restored> => {
    const from = (plan: RestorePlan): Promise<Restored> =>
      buildRestored(plan, building, {
        nowMs: terminal.nowMs(),
        onProgress: (what, share) => bar.show(what, share),
      });
    if (named) return from(named);
    const node = { dataDir, nodeId, identity: await identityIn(dataDir), nowMs: terminal.nowMs() };
    return withStateSnapshot(node, (record) => approve(record).then(from));
  };
  const { kept, restored } = await replace(dataDir, terminal, build).finally(() => bar.end());
  report(restored, kept, keepErased, terminal);
}

async function restoreBackup(from: string, options: RestoreOptions, terminal: Terminal): Promise<void> {
  const { dataDir, snapshotId, toSeq, toTime, to, at, cluster, history, keepErased = [] } = options;
  if ([snapshotId, toSeq, toTime, to].some((one) => one !== undefined)) {
    throw new UsageError(
      '--from can only be combined with --at, --cluster, --history, --keep-erased, --node-id, --allow-incomplete and --yes',
    );
  }
  const atMs = at === undefined ? undefined : timeOption(at, '--at');
  if (await exists(dataDir)) await expectStopped(dataDir);
  await completeInterruptedRestore(dataDir, terminal);
  await confirm(options, terminal);
  const nodeId = options.nodeId ?? (await identityIn(dataDir))?.name;
  const bar = new ProgressBar(terminal);
  const allowIncomplete = options.allowIncomplete === true;
  const request = { from, atMs, cluster, history, nodeId, keepErased, allowIncomplete };
  const build = (building: string): Promise<Restored> =>
    buildFromBackup(request, building, { terminal, bar });
  const { kept, restored } = await replace(dataDir, terminal, build).finally(() => bar.end());
  report(restored, kept, keepErased, terminal);
}

function report(restored: Restored, kept: string, keepErased: readonly string[], terminal: Terminal): void {
  terminal.out(explainRestored(restored, kept));
  for (const ns of keepErased) {
    if (!restored.skippedErasures.some(({ command }) => command.ns === ns))
      terminal.err(
        `--keep-erased ${ns} had no effect: that namespace has no later erasure or removal to repeat\n`,
      );
  }
}

function targetOfState({ toSeq, toTime }: RestoreOptions): RollTarget {
  if (toSeq === undefined && toTime === undefined) return { kind: 'latest' };
  throw new UsageError('--to-seq and --to-time require --snapshot-id');
}

/** Reads the target of a restore; the default is exactly the snapshot. */
function readTarget({ toSeq, toTime, to }: TargetOptions): RollTarget {
  if ([toSeq, toTime, to].filter((one) => one !== undefined).length > 1) {
    throw new UsageError('--to-seq, --to-time and --to cannot be combined');
  }
  if (toSeq !== undefined) {
    const seq = /^\d{1,16}$/.test(toSeq) ? Number(toSeq) : NaN;
    if (!Number.isSafeInteger(seq)) {
      throw new UsageError(`${JSON.stringify(toSeq)} is not a commit position. Example: --to-seq 12345`);
    }
    return { kind: 'seq', seq: commitSeq(seq) };
  }
  if (toTime !== undefined) return { kind: 'time', timeMs: timeOption(toTime, '--to-time') };
  return to === undefined ? { kind: 'snapshot' } : { kind: 'latest' };
}

function timeOption(text: string, option: string): number {
  const { timeMs, reason } = readTime(text);
  if (reason === undefined) return timeMs;
  throw new UsageError(`${option}: ${JSON.stringify(text)} ${reason}.`);
}

/** Completes a restore that was interrupted in its last step, before anything else is read. */
async function completeInterruptedRestore(dataDir: string, terminal: Terminal): Promise<void> {
  const { RestoreSwitch } = await import('#snapshots');
  if (!(await exists(path.join(dataDir, 'restore.json')))) return;
  const lock = await lockData(dataDir);
  try {
    const kept = await new RestoreSwitch(dataDir).resume();
    if (kept !== undefined) terminal.err(`completed an interrupted restore; the old data is in ${kept}\n`);
  } finally {
    await lock.release();
  }
}

async function confirm({ dataDir, yes }: RestoreOptions, { person }: Terminal): Promise<void> {
  if (yes === true || person === undefined) return;
  const answer = await person.ask(`Replace the data in ${dataDir}? [y/N] `);
  if (!/^y(es)?$/i.test(answer.trim())) throw new CommandFailure('canceled; nothing was changed');
}

/** Replaces the node in the data folder with the one that `build` creates in a new folder. */
async function replace(
  dataDir: string,
  terminal: Terminal,
  build: (building: string) => Promise<Restored>,
): Promise<{ readonly kept: string; readonly restored: Restored }> {
  const { BUILDING_FOLDER, RestoreSwitch, nodeFolders, shardsIn, spreadSnapshots } =
    await import('#snapshots');
  const { nodeDisk } = await import('#wal');
  return withLock(dataDir, terminal, async () => {
    const folders = new RestoreSwitch(dataDir);
    await folders.resume();
    await nodeFolders.makeFolder(dataDir, BUILDING_FOLDER);
    const restored = await build(path.join(dataDir, BUILDING_FOLDER)).catch(async (error: unknown) => {
      await nodeFolders.remove(dataDir, BUILDING_FOLDER);
      throw error;
    });
    // The restored node has one shard, and keeps the snapshots of all.
    if (shardsIn(dataDir).length > 1) await spreadSnapshots(nodeDisk, dataDir, 1);
    return { kept: await folders.begin(terminal.nowMs()), restored };
  });
}

function explainPlan(plan: RestorePlan): string {
  const { record, identity, target, dataDir, damagedLog, isOwnState } = plan;
  const where = {
    snapshot: 'exactly the snapshot',
    latest: 'the snapshot and the complete log',
    seq: `the snapshot and the log up to position ${target.kind === 'seq' ? target.seq : 0}`,
    time: `the snapshot and the log up to ${target.kind === 'time' ? new Date(target.timeMs).toISOString() : ''}`,
  }[target.kind];
  const parts = record.parts.map(
    ({ group, index, commitSeq, rows }) =>
      `  group ${group}: log index ${index}, position ${commitSeq}, ${rows} rows, all checksums valid`,
  );
  return [
    `snapshot ${record.snapshotId} of ${new Date(record.createdMs).toISOString()}, created on ${record.node.name}`,
    ...parts,
    `restoring ${where}`,
    identity === undefined
      ? `into ${dataDir}, which contains no node data`
      : `replacing node ${identity.name} in ${dataDir}; the old data is kept in before-restore-<time>`,
    ...(isOwnState ? ['writes that other nodes acknowledged without this node are not included'] : []),
    ...(damagedLog === undefined ? [] : [`the log is corrupt and is ignored: ${damagedLog}`]),
    '',
  ].join('\n');
}
