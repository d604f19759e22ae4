import { META_GROUP, type GroupId } from '#contracts';
import type { LogGroupState } from '#replication';
import type { StateReader } from '#state-machine';
import type { LogReader } from '#wal';
import { CommandFailure } from '../terminal';
import { foldersOfShards } from './data-folder';

// Reads the groups of a stopped node, whichever shards hold them. The meta group comes from the first shard. A group that
// was moving between two shards comes from the one that is ahead.

/** Opens the logs of all shards as one. Throws like `openLogReader`. */
export async function openNodeLog(dataDir: string): Promise<LogReader> {
  const { openLogReader } = await import('#wal');
  const readers: LogReader[] = [];
  const close = (): void => readers.forEach((reader) => reader.close());
  const groups = new Map<GroupId, LogGroupState>();
  const holders = new Map<GroupId, LogReader>();
  try {
    for (const folder of await foldersOfShards(dataDir, 'wal')) readers.push(openLogReader(folder));
  } catch (error) {
    close();
    throw error;
  }
  for (const reader of readers) {
    for (const [group, state] of reader.groups) {
      const known = groups.get(group);
      if (known !== undefined && (group === META_GROUP || known.lastIndex >= state.lastIndex)) continue;
      groups.set(group, state);
      holders.set(group, reader);
    }
  }
  return { groups, entries: (group, low) => holders.get(group)?.entries(group, low) ?? [], close };
}

/** Yields the state of each group, in order. A state is closed when the loop continues. */
export async function* nodeStates(dataDir: string): AsyncGenerator<readonly [GroupId, StateReader]> {
  const { RocksStateViews } = await import('#storage');
  const { readApplied } = await import('#state-machine');
  const { OUTVOTED_KEY } = await import('#replication');
  const holders = new Map<GroupId, string[]>();
  for (const folder of await foldersOfShards(dataDir, 'groups')) {
    for (const group of await new RocksStateViews(folder).groups())
      if (group !== META_GROUP || !holders.has(group))
        holders.set(group, [...(holders.get(group) ?? []), folder]);
  }
  for (const [group, folders] of [...holders].sort(([left], [right]) => left - right)) {
    const views = [];
    try {
      for (const folder of folders) views.push(await new RocksStateViews(folder).open(group));
      const newer = (left: StateReader, right: StateReader): StateReader =>
        readApplied(right).appliedIndex > readApplied(left).appliedIndex ? right : left;
      const state = views.map((view) => view.state).reduce(newer);
      if (state.get(OUTVOTED_KEY) !== undefined)
        throw new CommandFailure(`the state of group ${group} differs from that of the other replicas. Use the folder of another node.`);
      yield [group, state];
    } finally {
      for (const view of views) await view.close();
    }
  }
}
