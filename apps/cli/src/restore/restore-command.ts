import path from 'node:path';
import { Command, Option } from 'commander';
import { META_GROUP, commitSeq, readTime } from '#contracts';
import type { LostGroup, RepeatedRemoval, RollTarget, SnapshotRecord } from '#replication';
import { withoutCorruptParts } from '../data/check-parts';
import { lockData, expectStopped, exists, snapshotIn } from '../data/data-folder';
import { withLock } from '../data/folder-changes';
import { expectComplete, gapsText } from '../data/incomplete';
import { CommandFailure, type Terminal, UsageError } from '../terminal';
import { downloadBackup } from './from-backup';
import { type Restored, buildRestored } from './restore-build';
import { identityIn, planRestore, type RestorePlan } from './restore-plan';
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

A snapshot that was taken while a group was unavailable needs --allow-incomplete, and so does a moment of a backup that
some groups don't reach. The command names these groups.

With --from, nothing but a backup is needed: a bucket, or a folder. Credentials, region and endpoint of S3 are read from the
usual variables, such as AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and AWS_ENDPOINT_URL.
\`agentstate backup list\` shows the times that --at accepts.

Examples:
  $ agentstate restore --data-dir ./data
  $ agentstate restore --data-dir ./data --snapshot-id snap-01HQXVGZM8N3ZQ4Y5T6W7X8Y9Z
  $ agentstate restore --data-dir ./data --snapshot-id snap-01HQXVGZM8N3ZQ4Y5T6W7X8Y9Z --to latest
  $ agentstate restore --data-dir ./data --snapshot-id snap-01HQXVGZM8N3ZQ4Y5T6W7X8Y9Z --to-time 2026-11-23T09:00:00Z
  $ agentstate restore --data-dir ./data --snapshot-id snap-01HQXVGZM8N3ZQ4Y5T6W7X8Y9Z --to-seq 12345 --yes
  $ agentstate restore --data-dir ./data --from s3://agentstate-backups/production
  $ agentstate restore --data-dir ./data --from /mnt/backups --at 2026-11-23T09:00:00Z
`;

export function restoreCommand(terminal: Terminal): Command {
  return new Command('restore')
    .description('restore a stopped node from its own state and log, or from a snapshot')
    .requiredOption('--data-dir <folder>', "the node's DATA_DIR")
    .option('--snapshot-id <id>', 'snapshot to start from (default: the current state of the node)')
    .option('--from <location>', 'restore from a backup: s3://bucket/prefix, or a folder')
    .option('--at <time>', 'moment to restore from the backup (RFC 3339; default: its end)')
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
  const { dataDir, snapshotId, ns, nodeId, ignoreDamagedLog = false } = options;
  const isOwnState = snapshotId === undefined;
  const target = isOwnState ? targetOfState(options) : readTarget(options);
  await expectStopped(dataDir);
  await completeInterruptedRestore(dataDir, terminal);
  const bar = new ProgressBar(terminal);
  const skippedEntries = terminal.environment['RAFT_SKIP_ENTRIES'];
  const request = { dataDir, target, ns, nodeId, ignoreDamagedLog, isOwnState, skippedEntries };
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
      buildRestored(plan, building, progressOn(bar, terminal));
    if (named) return from(named);
    const node = { dataDir, nodeId, identity: await identityIn(dataDir), nowMs: terminal.nowMs() };
    return withStateSnapshot(node, (record) => approve(record).then(from));
  };
  const { kept, restored } = await replace(dataDir, terminal, build).finally(() => bar.end());
  terminal.out(explainRestored(restored, kept));
}

async function restoreBackup(from: string, options: RestoreOptions, terminal: Terminal): Promise<void> {
  const { dataDir, snapshotId, toSeq, toTime, to, at } = options;
  if ([snapshotId, toSeq, toTime, to].some((one) => one !== undefined)) {
    throw new UsageError('--from can only be combined with --at, --node-id, --allow-incomplete and --yes');
  }
  const atMs = at === undefined ? undefined : timeOption(at, '--at');
  if (await exists(dataDir)) await expectStopped(dataDir);
  await completeInterruptedRestore(dataDir, terminal);
  await confirm(options, terminal);
  const nodeId = options.nodeId ?? (await identityIn(dataDir))?.name;
  const bar = new ProgressBar(terminal);
  const build = async (building: string): Promise<Restored> => {
    // The folder is removed with everything that remains in it, also after a crash.
    const into = path.join(building, 'backup');
    const { snapshotId, timeMs, gaps } = await downloadBackup({
      ...{ from, atMs, into, environment: terminal.environment },
      allowIncomplete: options.allowIncomplete === true,
      onProgress: (what) => bar.show(what, 0),
    });
    const record = await snapshotIn(into, snapshotId);
    const plan = await planRestore(
      {
        ...{ dataDir: into, record, nodeId, isBackup: true, isOwnState: false, ignoreDamagedLog: false },
        ...{ target: { kind: 'latest' }, skippedEntries: terminal.environment['RAFT_SKIP_ENTRIES'] },
      },
      () => undefined,
    );
    bar.end();
    terminal.out(`restoring ${from} as of ${new Date(timeMs).toISOString()}\n`);
    terminal.out('repeat the erasures and removals that were requested after this time\n');
    const { describeGaps, groupsOfGaps } = await import('#replication');
    if (groupsOfGaps(gaps).length > 0) terminal.out(`the backup is incomplete: ${describeGaps(gaps)}\n`);
    return buildRestored(
      { ...plan, record: { ...record, missing: gaps.missing } },
      building,
      progressOn(bar, terminal),
    );
  };
  const { kept, restored } = await replace(dataDir, terminal, build).finally(() => bar.end());
  terminal.out(explainRestored(restored, kept));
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

const progressOn = (bar: ProgressBar, terminal: Terminal): Parameters<typeof buildRestored>[2] => ({
  nowMs: terminal.nowMs(),
  onProgress: (what, share) => bar.show(what, share),
});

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

function explainRestored(restored: Restored, kept: string): string {
  const { identity, groups, rolled, lost, missing, removals } = restored;
  const data = groups.filter(({ group }) => group !== META_GROUP);
  return [
    ...rolled.map(
      ({ group, entries, commitSeq, timeMs }) =>
        `group ${group}: applied ${entries} log entries, up to position ${commitSeq} at ${new Date(timeMs).toISOString()}`,
    ),
    ...lost.filter(({ isEmpty }) => !isEmpty).map((one) => explainLost(one, missing.includes(one.group))),
    ...removals.map(explainRemoval),
    `restored node ${identity.name} as the only node of the new cluster ${identity.clusterId}`,
    ...data.map(({ group, commitSeq }) => `group ${group} continues at position ${commitSeq + 1}`),
    `the old data is in ${kept}`,
    '',
  ].join('\n');
}

function explainRemoval({ ns, hasBegun }: RepeatedRemoval): string {
  return hasBegun
    ? `the removal of ${ns} was requested after this moment, and continues`
    : `the removal of ${ns} can't continue; repeat it after the start: agentstate namespaces remove ${ns}`;
}

const EARLIER_MOMENT =
  '  to get its data, restore an earlier moment; for a backup, choose one from `agentstate backup list` and pass --at';

function explainLost(lost: LostGroup, isMissing: boolean): string {
  const { group, namespaces, patterns, isAllowed, isDefault, isGivenUp } = lost;
  const others = isDefault ? ['its namespaces without settings'] : [];
  const what = [...namespaces, ...patterns, ...others].join(', ');
  const after = isAllowed
    ? 'these namespaces are now empty'
    : 'these namespaces are unavailable, because they are pinned to other regions';
  const effect = what === '' ? 'it served no namespace' : `${after}: ${what}`;
  if (isGivenUp)
    return `group ${group} had been given up, for example by an earlier restore; ${effect}\n${EARLIER_MOMENT}`;
  const why = isMissing ? 'was unavailable and is missing' : 'had no replica on this node';
  return `group ${group} ${why}; ${effect}`;
}

const WIDTH = 30;
const REDRAW_MS = 100;

/** Draws a progress bar on one line if the program runs in a terminal. */
class ProgressBar {
  private drawnMs = 0;
  private isDrawn = false;

  constructor(private readonly terminal: Terminal) {}

  show(what: string, share: number): void {
    const { terminal } = this;
    if (terminal.person === undefined) return;
    const nowMs = terminal.nowMs();
    if (share < 1 && nowMs < this.drawnMs + REDRAW_MS) return;
    this.drawnMs = nowMs;
    this.isDrawn = true;
    const full = Math.round(Math.min(1, share) * WIDTH);
    const percent = String(Math.floor(Math.min(1, share) * 100)).padStart(3);
    terminal.err(`\r${'#'.repeat(full)}${'.'.repeat(WIDTH - full)} ${percent} %  ${what.padEnd(24)}`);
  }

  end(): void {
    if (this.isDrawn) this.terminal.err('\n');
    this.isDrawn = false;
  }
}
