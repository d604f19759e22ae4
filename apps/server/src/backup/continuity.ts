import {
  isCommand,
  lastIndexOf,
  readSegment,
  removedBefore,
  unlessCorrupt,
  type BackupTarget,
  type StoredGroup,
} from '#backup';
import { decodeCommand } from '#codec';
import type { LogEntry, LogIndex } from '#contracts';
import type { SnapshotOperations } from '#replication';

/** `unknown`: this node's log no longer has a command that the objects have. */
export type Continuity = 'continues' | 'diverges' | 'unknown';

export interface ContinuityOptions {
  readonly target: BackupTarget;
  readonly snapshots: Pick<SnapshotOperations, 'manifest' | 'committed' | 'entries'>;
}

/**
 * Compares this node's log with objects that it has not uploaded. Indexes and terms prove nothing: a data folder that was put
 * back repeats both. A command has the time of its proposal, so the newest one that both have decides for all before it.
 */
export async function continuityOf(stored: StoredGroup, options: ContinuityOptions): Promise<Continuity> {
  const { target, snapshots } = options;
  const { group } = stored;
  const lastIndex = lastIndexOf(stored);
  if (lastIndex === 0) return 'continues';
  const manifest = await snapshots.manifest();
  const held = manifest.groups.find((other) => other.group === group);
  if (manifest.closedGroups.includes(group)) throw new Error(`group ${group} is closed for its repair`);
  if (held === undefined) return 'unknown';
  // The objects were listed before this read, and contain only committed entries.
  if (lastIndex > held.applied && lastIndex > (await snapshots.committed(group))) return 'diverges';
  // A purge has rewritten the stored entries up to its index.
  const floor = Math.max(held.firstIndex - 1, removedBefore(stored));
  const ownEntry = async (index: LogIndex): Promise<LogEntry | undefined> =>
    (await snapshots.entries(group, (index - 1) as LogIndex, index, 1))[0];

  const base = stored.snapshots.at(-1);
  if (base?.index === lastIndex) {
    // A state has the index of the entry that names its snapshot.
    if (lastIndex > floor)
      return snapshotNamedBy(await ownEntry(lastIndex)) === base.snapshotId ? 'continues' : 'diverges';
    if (manifest.snapshots.some(({ snapshotId }) => snapshotId === base.snapshotId)) return 'continues';
  }
  for (const segment of stored.segments.filter(({ last }) => last > floor).reverse()) {
    const entries = (await readSegment(target, segment).catch(unlessCorrupt)) ?? [];
    for (const entry of entries.filter(({ index }) => index > floor).reverse()) {
      if (!isSameEntry(entry, await ownEntry(entry.index))) return 'diverges';
      if (isCommand(entry)) return 'continues';
    }
  }
  return 'unknown';
}

const isSameEntry = (stored: LogEntry, own: LogEntry | undefined): boolean =>
  own?.term === stored.term && own.kind === stored.kind && Buffer.compare(own.data, stored.data) === 0;

function snapshotNamedBy(entry: LogEntry | undefined): string | undefined {
  const command = entry && isCommand(entry) ? decodeCommand(entry.data).command : undefined;
  return command?.kind === 'snapshot' ? command.snapshotId : undefined;
}
