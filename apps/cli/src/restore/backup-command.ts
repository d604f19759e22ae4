import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { Command } from 'commander';
import { table } from '../cluster/table';
import { sha256 } from '../data/sha256';
import { CommandFailure, type Terminal } from '../terminal';
import {
  historiesIn,
  lostCheckpointsText,
  nameOf,
  openBackup,
  timeText,
  type OpenedBackup,
} from './open-backup';
import { describeLosses } from './restore-point';

interface ListOptions {
  readonly from: string;
  readonly json?: true;
  readonly verify?: true;
}

interface ListedRange {
  readonly from: string;
  readonly until: string;
  readonly cluster_id: string;
  readonly history: string;
}

const EXAMPLES = `
Examples:
  $ agentstate backup list --from s3://agentstate-backups/production
  $ agentstate backup list --from /mnt/backups --json
  $ agentstate backup list --from /mnt/backups --verify
`;

const LIST_HELP = `
\`agentstate restore --from <location> --at <time>\` accepts every time of a listed range, including both ends. Where
ranges overlap, it also needs --cluster or --history. No node has to run. Credentials, region and endpoint of S3 are
read from the usual variables, such as AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and AWS_ENDPOINT_URL.

The command notices missing objects. To notice objects that were altered after their upload, add --verify: it downloads
all of them, omits the times that need a corrupt one, and then exits with code 1.
${EXAMPLES}`;

export function backupCommand(terminal: Terminal): Command {
  const list = new Command('list')
    .description('list the time ranges to which a backup can be restored')
    .requiredOption('--from <location>', 'the backup: s3://bucket/prefix, or a folder')
    .option('--json', 'print JSON')
    .option('--verify', 'download every object and verify its checksums')
    .addHelpText('after', LIST_HELP)
    .action((options: ListOptions) => listRanges(options, terminal));
  return new Command('backup')
    .description('inspect a backup in a bucket or a folder')
    .addHelpText('after', EXAMPLES)
    .addCommand(list);
}

async function listRanges({ from, json, verify }: ListOptions, terminal: Terminal): Promise<void> {
  const backup = await openBackup(from, terminal.environment);
  const corrupt = verify === true ? await corruptKeys(backup, terminal) : new Set<string>();
  const { RestorePoints } = await import('#backup');
  const ranges: ListedRange[] = [];
  for (const history of await historiesIn(backup)) {
    const points =
      corrupt.size === 0 ? history.points : await RestorePoints.read(backup.target, history, corrupt);
    const end = points.end();
    const losses = end === undefined ? 'it has no base of group 0' : await describeLosses(end);
    if (losses !== '') terminal.err(`the end of the backup of ${nameOf(history)} is incomplete: ${losses}\n`);
    if (history.lacksCheckpoints) terminal.err(`${lostCheckpointsText(history)}\n`);
    const name = { cluster_id: history.stored.clusterId, history: history.stored.history };
    for (const { fromMs, untilMs } of points.ranges)
      ranges.push({ from: timeText(fromMs), until: timeText(untilMs), ...name });
  }
  ranges.sort((left, right) => left.from.localeCompare(right.from));
  if (json === true) terminal.out(`${JSON.stringify({ ranges })}\n`);
  else if (ranges.length === 0) terminal.err(`${from} contains no complete backup\n`);
  else
    terminal.out(
      table([
        ['FROM', 'UNTIL', 'CLUSTER', 'HISTORY'],
        ...ranges.map((one) => [one.from, one.until, one.cluster_id, one.history]),
      ]),
    );
  if (corrupt.size > 0) throw new CommandFailure('the backup has corrupt objects; a restore skips them');
}

async function corruptKeys({ target, keys }: OpenedBackup, terminal: Terminal): Promise<ReadonlySet<string>> {
  const { BackupCorruption, catalogOf, downloadPart, readSegment } = await import('#backup');
  const { SnapshotCorruption, readPart } = await import('#snapshots');
  const { nodeDisk } = await import('#wal');
  const corrupt = new Set<string>();
  const check = async (own: readonly string[], read: () => Promise<unknown>): Promise<void> => {
    await read().catch((error: unknown) => {
      if (!(error instanceof BackupCorruption || error instanceof SnapshotCorruption)) throw error;
      for (const key of own) corrupt.add(key);
      terminal.err(`corrupt: ${own.join(', ')}\n`);
    });
  };
  const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-verify-'));
  const file = path.join(folder, 'part');
  try {
    for (const { segments, snapshots } of catalogOf(keys).flatMap(({ groups }) => [...groups.values()])) {
      for (const segment of segments) await check([segment.key], () => readSegment(target, segment));
      for (const snapshot of snapshots.filter(({ isComplete }) => isComplete)) {
        await downloadPart(target, snapshot, file);
        await check(snapshot.pieces, () =>
          readPart({ disk: nodeDisk, path: file, digest: sha256, onPiece: () => undefined }),
        );
        await rm(file);
      }
    }
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
  return corrupt;
}
