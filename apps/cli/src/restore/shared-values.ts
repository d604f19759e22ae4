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

const PIECE_ROWS = 512;
const PIECE_BYTES = 1_048_576;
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
  const next = await stores.begin(group);
  const before = opened.get(group);
  opened.set(group, next.store);
  try {
    const piece: (readonly [Uint8Array, Uint8Array])[] = [];
    let bytes = 0;
    for (const row of next.rowsFrom?.(source) ?? source.scan(ALL_KEYS)) {
      if (keeps(row[0])) piece.push(row);
      bytes += row[1].length;
      if (piece.length < PIECE_ROWS && bytes < PIECE_BYTES) continue;
      next.store.write({ puts: piece.splice(0), deletes: [] });
      bytes = 0;
      await nextTurn();
    }
    next.store.write({ puts: piece, deletes: [] });
    await next.install();
  } finally {
    await before?.close();
  }
  await next.cleanUp();
}
