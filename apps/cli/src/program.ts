import { Command, CommanderError } from 'commander';
import { programVersion } from '../../server/src/config/version';
import { prepareArguments } from './arguments';
import { diffCommand, forkCommand, mergeCommand } from './client/fork-commands';
import { rewindCommand } from './client/rewind-command';
import { leaseCommand } from './client/lease-command';
import { eraseCommand, erasureCommand } from './client/erase-commands';
import { historyCommand, listCommand, prefixesCommand, queryCommand } from './client/list-commands';
import { mcpCommand } from './client/mcp-command';
import { deleteCommand, getCommand, patchCommand, putCommand } from './client/object-commands';
import { runsCommand } from './client/run-commands';
import { searchCommand } from './client/search-command';
import { streamsCommand } from './client/stream-commands';
import { triggersCommand } from './client/trigger-commands';
import { watchCommand } from './client/watch-command';
import { clusterCommand } from './cluster/cluster-command';
import { completionCommand } from './completion/completion-command';
import { addCommand } from './dev/add-command';
import { devCommand } from './dev/dev-command';
import { protectCommand } from './dev/protect-command';
import { healthCommand } from './health-command';
import { namespacesCommand } from './namespaces/namespaces-command';
import { adminCommand } from './admin/admin-command';
import { printableTerminal } from './printable';
import { unsupportedPlatform } from './unsupported-platform';
import { backupCommand } from './restore/backup-command';
import { restoreCommand } from './restore/restore-command';
import { serveCommand } from './serve-command';
import { snapshotCommand } from './snapshot/snapshot-command';
import { CommandFailure, ExitCode, type Terminal, UsageError } from './terminal';
import { rolesCommand } from './token/roles-command';
import { tokenCommand } from './token/token-command';
import { exportCommand } from './transfer/export-command';
import { importCommand } from './transfer/import-command';
import { walCommand } from './wal/wal-command';
import { workersCommand } from './workers/workers-command';

const EXAMPLES = `
Examples:
  $ agentstate dev                                             run a node without tokens on http://127.0.0.1:8080
  $ agentstate put agent://demo task-1 '{"status":"open"}'     store an object
  $ agentstate watch agent://demo                              print changes as they happen
  $ agentstate token mint --ns agent://demo --ops PUT,GET      create a token for a client
  $ agentstate cluster status                                  show the nodes and leaders of a cluster
  $ agentstate namespaces set agent://demo --regions eu-west-1 pin a namespace to a region
  $ agentstate <command> --help                                show the options of a command, with examples
`;

/** Commands in the order of the help text. */
const COMMANDS = [
  devCommand,
  addCommand,
  serveCommand,
  protectCommand,
  healthCommand,
  getCommand,
  putCommand,
  patchCommand,
  deleteCommand,
  listCommand,
  queryCommand,
  searchCommand,
  historyCommand,
  eraseCommand,
  erasureCommand,
  diffCommand,
  forkCommand,
  mergeCommand,
  rewindCommand,
  prefixesCommand,
  watchCommand,
  leaseCommand,
  streamsCommand,
  runsCommand,
  triggersCommand,
  workersCommand,
  exportCommand,
  importCommand,
  mcpCommand,
  tokenCommand,
  rolesCommand,
  clusterCommand,
  namespacesCommand,
  snapshotCommand,
  backupCommand,
  restoreCommand,
  adminCommand,
  walCommand,
  completionCommand,
] as const;

/**
 * Runs a command line and resolves with its exit code. Resolves with `undefined` if the command still runs, as
 * `serve` does, and sets the exit code itself.
 */
export async function runProgram(args: readonly string[], given: Terminal): Promise<number | undefined> {
  const terminal = printableTerminal(given);
  try {
    await program(terminal).parseAsync([...args], { from: 'user' });
    return undefined;
  } catch (error) {
    return explain(error, terminal);
  }
}

export function program(terminal: Terminal): Command {
  const root = new Command('agentstate')
    .description('A state store for AI agents: clustered, watched live, restored to any moment.')
    .version(programVersion(), '-V, --version', 'print the version')
    .helpOption('-h, --help', 'print this help')
    .addHelpText('after', EXAMPLES)
    .showHelpAfterError('(agentstate --help lists the commands and options)')
    .showSuggestionAfterError(false)
    .exitOverride()
    .hook('preAction', prepareArguments)
    .configureOutput({ writeOut: (text) => terminal.out(text), writeErr: (text) => terminal.err(text) });
  for (const make of COMMANDS) {
    const command = make(terminal);
    configure(command, root, command.name());
    for (const inner of command.commands) configure(inner, root, `${command.name()} ${inner.name()}`);
    root.addCommand(command);
  }
  return root;
}

/**
 * Applies the root's settings to a command. A usage error then points to the help of that command. Unknown commands get
 * no suggestion: the most similar name may belong to a command that deletes data.
 */
function configure(command: Command, root: Command, words: string): void {
  command
    .copyInheritedSettings(root)
    .showSuggestionAfterError(command.commands.length === 0)
    .showHelpAfterError(`(agentstate ${words} --help shows the options and examples)`);
}

function explain(error: unknown, terminal: Terminal): number {
  if (error instanceof CommanderError) {
    // Commander has already printed its message. Requesting help or the version is not an error.
    return error.exitCode === 0 ? ExitCode.success : ExitCode.usage;
  }
  const platform = unsupportedPlatform(error);
  if (platform !== undefined) {
    terminal.err(`agentstate: ${platform}\n`);
    return ExitCode.failure;
  }
  terminal.err(`agentstate: ${error instanceof Error ? error.message : String(error)}\n`);
  if (error instanceof UsageError) return ExitCode.usage;
  if (
    !(error instanceof CommandFailure) &&
    error instanceof Error &&
    terminal.environment['DEV_MODE'] === 'true'
  ) {
    terminal.err(`${error.stack ?? ''}\n`);
  }
  return ExitCode.failure;
}
