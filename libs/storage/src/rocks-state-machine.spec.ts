/**
 * Goal: the state machine gives the same results over RocksDB as over the store in memory, also after crashes. Method:
 * the same random histories and rules; a crash keeps the files but cuts off a part of the unsynced end of RocksDB's
 * log.
 */
import { cpSync, mkdtempSync, readdirSync, renameSync, rmSync, statSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { GroupId } from '#contracts';
import type { StateStore } from '#replication';
import { describeStateMachine } from '#testkit';
import { RocksStateStores } from './rocks-state-stores';

const GROUP = 7 as GroupId;

let root: string;
let copies = 0;
/** Folders of all groups and of the open store, and the length of the synced part of its log. */
let folder = '';
let location = '';
let syncedBytes = 0;

beforeAll(() => {
  root = mkdtempSync(join(tmpdir(), 'state-machine-'));
});
afterAll(() => rmSync(root, { recursive: true }));

/** Returns RocksDB's current log: the newest log file. The content of older ones is already in table files. */
function logOf(from: string): string {
  const logs = readdirSync(from).filter((name) => name.endsWith('.log'));
  return join(from, logs.sort((left, right) => parseInt(left, 10) - parseInt(right, 10)).at(-1) as string);
}

async function open(from: string): Promise<StateStore> {
  folder = from;
  location = join(folder, String(GROUP), '1');
  const store = await new RocksStateStores({ folder }).open(GROUP);
  syncedBytes = 0;
  const flush = store.flush.bind(store);
  store.flush = async () => {
    await flush();
    syncedBytes = statSync(logOf(location)).size;
  };
  return store;
}

describeStateMachine(
  'RocksDB',
  {
    create: () => {
      if (folder !== '') rmSync(folder, { recursive: true });
      return open(join(root, String(copies++)));
    },
    crash: async (store, luck) => {
      // Closing writes all rows to table files, so the crashed state is a copy from before.
      const crashed = join(root, 'crashed');
      cpSync(location, crashed, { recursive: true });
      await store.close();
      rmSync(location, { recursive: true });
      renameSync(crashed, location);
      const log = logOf(location);
      const unsynced = statSync(log).size - syncedBytes;
      truncateSync(log, syncedBytes + (luck % (unsynced + 1)));
      return open(folder);
    },
  },
  { runs: 30 },
);
