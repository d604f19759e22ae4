// Copies of states that write only the tables, and share the value files by hard links.
import path from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { GroupId } from '#contracts';
import type { StateStore, StateStores } from '#replication';

/** The states of the node that a restore builds. */
export interface RestoredStates {
  readonly building: string;
  readonly stores: StateStores;
  readonly opened: Map<GroupId, StateStore>;
}

const ALL_KEYS = { gte: Uint8Array.of(0), lt: Uint8Array.of(0xff) };

/** Replaces the empty state of a group by the rows of a checkpoint. */
export async function loadCheckpoint(states: RestoredStates, group: GroupId, folder: string): Promise<void> {
  const { isSnapshotRow } = await import('#replication');
  const { RocksCheckpoints } = await import('#storage');
  const draft = await new RocksCheckpoints().edit(folder, path.join(states.building, 'draft'));
  await replaceState(states, group, draft.store, isSnapshotRow).finally(() => draft.close());
}

/** Removes the bytes of deleted rows from the files of all states. */
export async function dropDeletedRows(states: RestoredStates): Promise<void> {
  const { RocksCheckpoints } = await import('#storage');
  for (const [group, store] of states.opened) await replaceState(states, group, store, () => true);
  await new RocksCheckpoints({ statesFolder: path.join(states.building, 'groups') }).wipe(() => []);
}

async function replaceState(
  { stores, opened }: RestoredStates,
  group: GroupId,
  source: StateStore,
  keeps: (key: Uint8Array) => boolean,
): Promise<void> {
  const { rowPieces } = await import('#replication');
  const next = await stores.begin(group);
  const before = opened.get(group);
  opened.set(group, next.store);
  try {
    for (const piece of rowPieces(next.rowsFrom?.(source) ?? source.scan(ALL_KEYS))) {
      next.store.write({ puts: piece.filter(([key]) => keeps(key)), deletes: [] });
      await nextTurn();
    }
    await next.install();
  } finally {
    await before?.close();
  }
  await next.cleanUp();
}
