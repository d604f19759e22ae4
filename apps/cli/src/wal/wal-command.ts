import { Command, Option } from 'commander';
import type { LogDamage, LogReport } from '#wal';
import { foldersOfShards, notReadable } from '../data/data-folder';
import { CommandFailure, type Terminal } from '../terminal';

interface VerifyOptions {
  readonly dataDir: string;
  readonly output: 'text' | 'json';
}

const HELP = `
Changes nothing. Stop the node first: a log that is being written can look incomplete. A crash can leave an incomplete last
write. The next start removes it, and the exit code is 0. For any other corruption the exit code is 1.

Examples:
  $ agentstate wal verify --data-dir ./data
  $ agentstate wal verify --data-dir /var/lib/agentstate --output json
`;

export function walCommand(terminal: Terminal): Command {
  const verify = new Command('verify')
    .description('verify the complete log of a stopped node')
    .requiredOption('--data-dir <folder>', "the node's DATA_DIR")
    .addOption(new Option('--output <format>', 'output format').choices(['text', 'json']).default('text'))
    .addHelpText('after', HELP)
    .action((options: VerifyOptions) => verifyDataDir(options, terminal));
  return new Command('wal').description('check the write-ahead log').addCommand(verify);
}

async function verifyDataDir({ dataDir, output }: VerifyOptions, terminal: Terminal): Promise<void> {
  const { verifyLog } = await import('#wal');
  const folders = await foldersOfShards(dataDir, 'wal');
  const reports = folders.map((folder) => readReport(() => verifyLog(folder), folder));
  const [first, ...shards] = reports;
  if (output === 'json')
    terminal.out(`${JSON.stringify({ ...first, ...(shards.length > 0 && { shards }) }, null, 2)}\n`);
  else
    reports.forEach((report, at) =>
      terminal.out(`${at === 0 ? '' : `\n${folders[at]}:\n`}${explainReport(report)}`),
    );
  if (reports.some(({ damage }) => damage !== undefined && damage.kind !== 'tornTail')) {
    throw new CommandFailure('the log is corrupt (details above). See agentstate restore --help.');
  }
}

function readReport<Report>(read: () => Report, folder: string): Report {
  try {
    return read();
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ENOTDIR')
      throw new CommandFailure(`${folder} contains no log. Check --data-dir.`);
    if (code === 'EACCES') throw notReadable(folder);
    throw error;
  }
}

/** Formats a report: segments, groups and corruption. */
function explainReport({ segments, groups, damage }: LogReport): string {
  const records = segments.reduce((sum, segment) => sum + segment.records, 0);
  const bytes = segments.reduce((sum, segment) => sum + segment.usedBytes, 0);
  return [
    ...segments.map(
      ({ name, records: held, usedBytes }) => `segment ${name}: ${held} records, ${usedBytes} bytes`,
    ),
    ...groups.map(
      ({ group, floorIndex, lastIndex, hardState }) =>
        `group ${group}: entries ${floorIndex + 1} to ${lastIndex}, term ${hardState.term}, commit ${hardState.commit}`,
    ),
    `${records} valid records, ${bytes} bytes, in ${segments.length} segments`,
    damage === undefined ? 'ok' : explainDamage(damage),
    '',
  ].join('\n');
}

function explainDamage(damage: LogDamage): string {
  switch (damage.kind) {
    case 'tornTail':
      return `ok, with an incomplete last write: ${damage.bytes} bytes at offset ${damage.offset} of ${damage.segment}; the next start removes them`;
    case 'corruption':
      return `CORRUPT at offset ${damage.offset} of ${damage.segment}: ${damage.reason}`;
    case 'unsupportedVersion':
      return `UNSUPPORTED: ${damage.segment} has format version ${damage.version}, which this version does not support`;
  }
}
