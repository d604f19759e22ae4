/** Goal: the RocksDB store fulfils the contract of the port, and its folders survive a crash at every step. */
import {
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { GroupId } from '#contracts';
import { StateCorruption, StateDiskFull, type StateStore } from '#replication';
import { describeStateStore } from '#testkit';
import { StateStoreFailure, toStateError } from './rocks-state-store';
import { RocksStateStores } from './rocks-state-stores';

const GROUP = 7 as GroupId;
const bytes = (text: string): Uint8Array => Uint8Array.from(Buffer.from(text));

let root: string;
let stores: RocksStateStores;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'state-stores-'));
  stores = new RocksStateStores({ folder: join(root, 'groups') });
});
afterEach(() => rmSync(root, { recursive: true }));

const firstGeneration = (): string => join(root, 'groups', String(GROUP), '1');

let created = 0;
describeStateStore('RocksDB', {
  create: () => stores.open(++created as GroupId),
  reopen: async (store) => {
    await store.close();
    return stores.open(created as GroupId);
  },
});

test('values stay as they were read, at every size at which the binding or the store copies them differently', async () => {
  const sizes = [0, 1, 64, 65, 4_096, 4_097, 65_535, 65_536, 65_537];
  const puts = sizes.map((size, at) => [Uint8Array.of(at), new Uint8Array(size).fill(at)] as const);
  let store = await stores.open(GROUP);
  store.write({ puts, deletes: [] });
  await store.close();
  store = await stores.open(GROUP);
  const found = puts.map(([key]) => store.get(key));
  const scanned = Array.from(store.scan({ gte: Uint8Array.of(0), lt: Uint8Array.of(99) }), (row) => row[1]);
  await store.close();
  for (const values of [found, scanned])
    expect(puts.map(([, value], at) => Buffer.compare(value, values[at]!))).toEqual(sizes.map(() => 0));
});

describe('generations', () => {
  const value = async (): Promise<string | undefined> => {
    const store = await stores.open(GROUP);
    const found = store.get(bytes('k'));
    await store.close();
    return found && Buffer.from(found).toString();
  };
  const start = async (text: string): Promise<StateStore> => {
    const store = await stores.open(GROUP);
    store.write({ puts: [[bytes('k'), bytes(text)]], deletes: [] });
    return store;
  };
  const folders = (): string[] => readdirSync(join(root, 'groups', String(GROUP))).sort();

  it('become current when installed, and the previous one is removed', async () => {
    const old = await start('old');
    const next = await stores.begin(GROUP);
    next.store.write({ puts: [[bytes('k'), bytes('new')]], deletes: [] });
    await next.install();
    await old.close();
    await next.cleanUp();
    expect(Buffer.from(next.store.get(bytes('k')) ?? []).toString()).toBe('new');
    await next.store.close();
    expect(folders()).toEqual(['2', 'CURRENT']);
    expect(await value()).toBe('new');
  });

  it('that were abandoned or left incomplete are ignored', async () => {
    await (await start('old')).close();
    await (await stores.begin(GROUP)).abandon();
    const halfBuilt = await stores.begin(GROUP);
    await halfBuilt.store.close();
    writeFileSync(join(root, 'groups', String(GROUP), 'CURRENT.new'), 'agentst');
    expect(await value()).toBe('old');
    expect(folders()).toEqual(['1', 'CURRENT', 'CURRENT.new']);
  });

  it('without a pointer file leave an empty state', async () => {
    mkdirSync(join(root, 'groups', String(GROUP), '1'), { recursive: true });
    writeFileSync(join(root, 'groups', String(GROUP), '1', 'garbage'), 'x');
    expect(await value()).toBeUndefined();
  });

  it('are deleted when the replica is destroyed', async () => {
    await (await start('old')).close();
    expect(await stores.groups()).toEqual([GROUP]);
    await stores.destroy(GROUP);
    expect(existsSync(join(root, 'groups', String(GROUP)))).toBe(false);
    expect(await stores.groups()).toEqual([]);
    await stores.destroy(GROUP);
  });

  it('are rejected if the pointer is corrupt, or names a missing generation', async () => {
    await (await start('old')).close();
    const pointer = join(root, 'groups', String(GROUP), 'CURRENT');
    writeFileSync(pointer, 'agentstate-state 2\ngeneration 1\n');
    await expect(stores.open(GROUP)).rejects.toThrow(StateCorruption);
    writeFileSync(pointer, '');
    await expect(stores.open(GROUP)).rejects.toThrow(StateCorruption);
    writeFileSync(pointer, 'agentstate-state 1\ngeneration 5\n');
    await expect(stores.open(GROUP)).rejects.toThrow(StateCorruption);
  });

  it('stay on disk while the current one cannot be opened', async () => {
    await (await start('old')).close();
    const pointer = join(root, 'groups', String(GROUP), 'CURRENT');
    writeFileSync(pointer, 'agentstate-state 1\ngeneration 5\n');
    await expect(stores.open(GROUP)).rejects.toThrow(StateCorruption);
    writeFileSync(pointer, 'agentstate-state 1\ngeneration 1\n');
    expect(await value()).toBe('old');
  });

  it('that are unfinished can be removed without opening the current one, unless the pointer is corrupt', async () => {
    await (await start('old')).close();
    await (await stores.begin(GROUP)).store.close();
    const pointer = join(root, 'groups', String(GROUP), 'CURRENT');
    for (const content of ['', 'agentstate-state 1\ngeneration 5\n']) {
      writeFileSync(pointer, content);
      await stores.removeUnfinished(GROUP);
      expect(folders()).toEqual(['1', '2', 'CURRENT']);
    }
    writeFileSync(pointer, 'agentstate-state 1\ngeneration 1\n');
    await stores.removeUnfinished(GROUP);
    expect(folders()).toEqual(['1', 'CURRENT']);
    expect(await value()).toBe('old');
  });

  it('that were deleted for room leave a mark until the next one is installed', async () => {
    await (await start('old')).close();
    expect(await stores.wasDeletedForRoom(GROUP)).toBe(false);
    await stores.deleteForRoom(GROUP);
    expect(folders()).toEqual(['DELETED']);
    await (await stores.begin(GROUP)).store.close();
    expect(await stores.wasDeletedForRoom(GROUP)).toBe(true);
    await stores.removeUnfinished(GROUP);
    expect(folders()).toEqual(['DELETED']);
    const next = await stores.begin(GROUP);
    await next.install();
    await next.store.close();
    expect(folders()).toEqual(['1', 'CURRENT']);
    expect(await stores.wasDeletedForRoom(GROUP)).toBe(false);
  });

  it('cannot be opened twice at the same time', async () => {
    const store = await start('old');
    await expect(stores.open(GROUP)).rejects.toThrow(StateStoreFailure);
    await store.close();
  });
});

describe('a failed sync', () => {
  /** Makes the syncs of an open file fail: its descriptor becomes one of /dev/null, which cannot be synced. */
  function replaceByNull(name: string): void {
    const isOpen = (descriptor: string): boolean =>
      existsSync(`/proc/self/fd/${descriptor}`) && readlinkSync(`/proc/self/fd/${descriptor}`).endsWith(name);
    const descriptor = Number(readdirSync('/proc/self/fd').find(isOpen));
    closeSync(descriptor);
    const others: number[] = [];
    // The kernel assigns the lowest free number.
    for (let next = openSync('/dev/null', 'r+'); next !== descriptor; next = openSync('/dev/null', 'r+'))
      others.push(next);
    others.forEach(closeSync);
  }

  it('makes all later syncs fail, because the kernel would skip the lost pages and report success', async () => {
    const store = await stores.open(GROUP);
    store.write({ puts: [[bytes('k'), bytes('v')]], deletes: [] });
    await nextTurn();
    replaceByNull(readdirSync(firstGeneration()).find((name) => name.startsWith('MANIFEST')) as string);
    await expect(store.flush()).rejects.toThrow('Invalid argument');
    store.write({ puts: [], deletes: [bytes('k')] });
    await expect(store.flush()).rejects.toThrow('Invalid argument');
    await store.close();
  });
});

test('a full disk has its own error, because the same write can succeed later', () => {
  const cause = {
    message: 'IO error: No space left on device: While appending to file',
  };
  expect(toStateError('here', cause)).toBeInstanceOf(StateDiskFull);
  expect(toStateError('here', { ...cause, message: 'IO error: lock' })).toBeInstanceOf(StateStoreFailure);
});

describe('corruption', () => {
  const tableFile = async (): Promise<string> => {
    let store = await stores.open(GROUP);
    for (let count = 0; count < 4_000; count++) {
      store.write({ puts: [[bytes(`k${count}`), Buffer.alloc(1_000, String(count))]], deletes: [] });
    }
    await store.close();
    store = await stores.open(GROUP);
    await store.close();
    const folder = join(root, 'groups', String(GROUP), '1');
    return join(folder, readdirSync(folder).find((name) => name.endsWith('.sst')) as string);
  };
  const readAll = async (): Promise<void> => {
    const store = await stores.open(GROUP);
    try {
      for (const [key] of store.scan({ gte: bytes('a'), lt: bytes('z') })) store.get(key);
    } finally {
      await store.close();
    }
  };

  it('found by a read is reported to onCorruption and thrown', async () => {
    const path = await tableFile();
    const content = readFileSync(path);
    const middle = Math.floor(content.length / 2);
    content.fill(0x55, middle, middle + 64);
    writeFileSync(path, content);
    const reported: string[] = [];
    stores.onCorruption = (group, { location }) => reported.push(`${group} ${location}`);
    const store = await stores.open(GROUP);
    expect(() => [...store.scan({ gte: bytes('a'), lt: bytes('z') })]).toThrow(StateCorruption);
    expect(reported).toEqual([`${GROUP} ${firstGeneration()}`]);
    await store.close();
  });

  it('of a table file is detected by its checksum', async () => {
    const path = await tableFile();
    const content = readFileSync(path);
    const middle = Math.floor(content.length / 2);
    content.fill(0x55, middle, middle + 64);
    writeFileSync(path, content);
    await expect(readAll()).rejects.toThrow(StateCorruption);
  }, 60_000);

  it('does not prevent a new state in the same place after the corrupt one was moved', async () => {
    const path = await tableFile();
    const content = readFileSync(path);
    content.fill(0x55, content.length >> 1, (content.length >> 1) + 64);
    writeFileSync(path, content);
    const store = await stores.open(GROUP);
    const overwrite = (): void => {
      for (let count = 0; count < 100_000; count++)
        store.write({ puts: [[bytes(`k${count % 4_000}`), Buffer.alloc(10_000)]], deletes: [] });
    };
    // RocksDB stops writing once it has read the corrupt block to merge it.
    expect(overwrite).toThrow(StateCorruption);
    await store.close();
    renameSync(join(root, 'groups'), join(root, 'aside'));
    const next = await stores.open(GROUP);
    next.write({ puts: [[bytes('new'), bytes('1')]], deletes: [] });
    expect([...next.scan({ gte: bytes('a'), lt: bytes('z') })]).toHaveLength(1);
    await next.close();
    expect(existsSync(path.replace('groups', 'aside'))).toBe(true);
  });

  it('from a missing table file is detected', async () => {
    rmSync(await tableFile());
    await expect(readAll()).rejects.toThrow(StateCorruption);
  }, 60_000);
});
