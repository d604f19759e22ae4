import { Command } from 'commander';
import { META_GROUP, NAMESPACE_PATTERN, type GroupId, type LogEntry, type LogIndex } from '#contracts';
import type { NodeIdentity } from '#replication';
import type { LogReader } from '#wal';
import { lockData, expectNoRestore, expectStopped, exists, foldersIn, noNodeData } from '../data/data-folder';
import { sha256 } from '../data/sha256';
import { CommandFailure, outAndWait, type Terminal, UsageError } from '../terminal';
import { nodeStates, openNodeLog } from '../data/stored-groups';
import { releaseCommand } from './release-command';

interface DumpOptions {
  readonly dataDir: string;
  readonly ns?: string;
}

const HELP = `
Prints one JSON object per line, in the format of a GET response: all live objects of the node, or those of one
namespace. The node must be stopped; for a running node use GET /admin/dump. The dump includes log entries that are not
applied yet. The data folder is not changed.

Examples:
  $ agentstate admin dump --data-dir ./data | head -10
  $ agentstate admin dump --data-dir ./data --ns agent://production > production.ndjson
`;
const PIECE_BYTES = 262_144;

export function adminCommand(terminal: Terminal): Command {
  const dump = new Command('dump')
    .description('print the live objects of a stopped node')
    .requiredOption('--data-dir <folder>', "the node's DATA_DIR")
    .option('--ns <namespace>', 'only this namespace')
    .addHelpText('after', HELP)
    .action((options: DumpOptions) => dumpDataDir(options, terminal));
  return new Command('admin')
    .description('read the data folder of a node')
    .addCommand(dump)
    .addCommand(releaseCommand(terminal));
}

async function dumpDataDir({ dataDir, ns }: DumpOptions, terminal: Terminal): Promise<void> {
  if (ns !== undefined && !NAMESPACE_PATTERN.test(ns)) {
    throw new UsageError(`${JSON.stringify(ns)} is not a valid namespace. Example: --ns agent://production`);
  }
  await expectStopped(dataDir);
  await expectNoRestore(dataDir);
  const { IdentityFile } = await import('#storage');
  const { OverlaidStore, rollForward, withoutSkipped } = await import('#replication');
  const { readApplied } = await import('#state-machine');
  const { groups: folder, wal } = foldersIn(dataDir);
  const identity = await new IdentityFile(dataDir).load();
  if (identity === undefined || !(await exists(folder)) || !(await exists(wal))) {
    throw noNodeData(dataDir);
  }
  const lock = await lockData(dataDir, 'untouched');
  let log: LogReader | undefined;
  try {
    log = await openNodeLog(dataDir);
    for await (const [group, stored] of nodeStates(dataDir)) {
      if (group === META_GROUP) continue;
      const state = new OverlaidStore(stored);
      const all = committedEntries(log, group, readApplied(state).appliedIndex, identity);
      const entries = withoutSkipped(group, all, terminal.environment['RAFT_SKIP_ENTRIES']);
      await rollForward({ store: state, digest: sha256, entries, target: { kind: 'latest' } });
      await print(state, ns, terminal);
    }
  } finally {
    log?.close();
    await lock.release();
  }
}

/** Yields the committed log entries that the state lacks. On a single node, the whole log counts as committed. */
function* committedEntries(
  log: LogReader,
  group: GroupId,
  applied: LogIndex,
  { founder, founders }: NodeIdentity,
): Generator<LogEntry, void> {
  const state = log.groups.get(group);
  if (state === undefined) return;
  if (state.floorIndex > 0 && applied === 0)
    throw new CommandFailure(
      `the state of group ${group} is missing: it was lost, or deleted to make room. Start the node so that it gets a new copy, or dump another node.`,
    );
  if (state.floorIndex > applied)
    throw new CommandFailure(
      `the state of group ${group} is corrupt: it ends at entry ${applied}, but its log begins after ${state.floorIndex}.`,
    );
  const through = founder && founders.length === 1 ? state.lastIndex : state.hardState.commit;
  for (const entry of log.entries(group, (applied + 1) as LogIndex)) {
    if (entry.index > through) return;
    yield entry;
  }
}

async function print(
  state: Parameters<typeof import('#state-machine').openDump>[0],
  ns: string | undefined,
  terminal: Terminal,
): Promise<void> {
  const { openDump, readOwnerships } = await import('#state-machine');
  const ownerships = readOwnerships(state);
  // Namespaces that are still moving in, or not erased yet after moving away, are served by another group.
  const isServed = (name: string): boolean =>
    !['released', 'loading'].includes(ownerships.get(name)?.state ?? '');
  const dump = openDump(state, { ns, isServed });
  try {
    for (;;) {
      const objects = dump.next(PIECE_BYTES);
      if (objects.length === 0) return;
      await outAndWait(terminal, objects.map((json) => `${Buffer.from(json).toString()}\n`).join(''));
    }
  } finally {
    dump.close();
  }
}
