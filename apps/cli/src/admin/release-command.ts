import path from 'node:path';
import { Command, Option } from 'commander';
import type { Release } from '#storage';
import { exists, expectFolder, expectNoRestore, noNodeData, notReadable } from '../data/data-folder';
import { CommandFailure, type Terminal } from '../terminal';

interface ReleaseOptions {
  readonly dataDir: string;
  readonly output: 'text' | 'json';
}

const GUIDE = 'docs/operations/upgrade.md';
const HELP = `
Also prints the section of ${GUIDE} to start at. Run it before a new release opens the folder.
Releases that share a data format are reported as the first of them. The node may be running; the folder is not changed.

Examples:
  $ agentstate admin release --data-dir ./data
  $ agentstate admin release --data-dir /var/lib/agentstate --output json
`;

export function releaseCommand(terminal: Terminal): Command {
  return new Command('release')
    .description('print the release that last wrote a data folder')
    .requiredOption('--data-dir <folder>', "the node's DATA_DIR")
    .addOption(new Option('--output <format>', 'output format').choices(['text', 'json']).default('text'))
    .addHelpText('after', HELP)
    .action(async ({ dataDir, output }: ReleaseOptions) => {
      const { name, section = null } = await releaseOf(dataDir);
      const steps =
        section === null
          ? `this program uses the same data format, so ${GUIDE} has no steps for it`
          : `to upgrade, follow ${GUIDE} from the section "${section}"`;
      terminal.out(
        output === 'json'
          ? `${JSON.stringify({ release: name, section }, null, 2)}\n`
          : `${dataDir} was last written by release ${name}\n${steps}\n`,
      );
    });
}

async function releaseOf(dataDir: string): Promise<Release> {
  const { IdentityFile } = await import('#storage');
  const { StateCorruption } = await import('#replication');
  await expectFolder(dataDir);
  await expectNoRestore(dataDir);
  const identities = new IdentityFile(dataDir);
  const advice = 'Use the folder of another node, or a copy of this one.';
  if (!(await exists(path.join(dataDir, 'node.json'))) && !(await identities.isUsed()))
    throw noNodeData(dataDir);
  const release = await identities.release().catch((error: NodeJS.ErrnoException) => {
    if (error instanceof StateCorruption) throw new CommandFailure(`${error.message}. ${advice}`);
    throw error.code === 'EACCES' ? notReadable(error.path ?? dataDir) : error;
  });
  if (release === undefined) throw new CommandFailure(`node.json is missing in ${dataDir}. ${advice}`);
  return release;
}
