import { mkdtemp, readdir, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { EntryKind, type GroupId, type LogEntry, type LogIndex, type Term } from '#contracts';
import { catalogOf, endOfLog, keysBefore, listGroup, storedEntries, type StoredGroup } from './catalog';
import { BackupCorruption } from './errors';
import { nameDigest, pieceKey, removalKey, revisionAfter, segmentKey } from './keys';
import { openTarget } from './location';
import { prune } from './prune';
import { encodeSegment } from './segment';
import { putVerified } from './target';

const CLUSTER = 'c0ffee';
const GROUP = 3 as GroupId;

const entry = (index: number): LogEntry => ({
  index: index as LogIndex,
  term: 2 as Term,
  kind: EntryKind.normal,
  data: Buffer.from(`command ${index}`),
});
const range = (first: number, last: number): readonly LogEntry[] =>
  Array.from({ length: last - first + 1 }, (_, at) => entry(first + at));

/** Goal: the stored log is read without gaps and duplicates, or not at all. Method: objects in a real folder. */
describe('a stored log', () => {
  let folder: string;
  beforeEach(async () => (folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-backup-'))));
  afterEach(() => rm(folder, { recursive: true }));

  async function stored(
    ...ranges: readonly (readonly [first: number, last: number])[]
  ): Promise<StoredGroup> {
    const target = openTarget({ folder });
    for (const [first, last] of ranges) {
      const key = segmentKey(CLUSTER, GROUP, first as LogIndex, last as LogIndex);
      await putVerified(target, key, await encodeSegment(range(first, last)));
    }
    return catalogOf(await target.list(''))[0]!.groups.get(GROUP)!;
  }

  async function read(group: StoredGroup, after: number, through: number): Promise<readonly LogEntry[]> {
    const pages: LogEntry[] = [];
    const entries = storedEntries(openTarget({ folder }), group, after as LogIndex, through as LogIndex);
    for await (const page of entries) pages.push(...page);
    return pages.map(({ data, ...rest }) => ({ ...rest, data: Buffer.from(data) }));
  }

  test('of two nodes that uploaded the same entries is read once', async () => {
    const group = await stored([2, 5], [4, 9], [6, 7], [8, 12]);
    expect(await read(group, 2, 11)).toEqual(range(3, 11));
    expect(endOfLog(group, 1 as LogIndex)).toBe(12);
  });

  test('with a missing object is rejected, and continues after the gap', async () => {
    const group = await stored([2, 5], [7, 9]);
    expect([1, 6].map((after) => endOfLog(group, after as LogIndex))).toEqual([5, 9]);
    await expect(read(group, 1, 9)).rejects.toThrow('entries from 6 to 9 are missing');
    expect(await read(group, 6, 9)).toEqual(range(7, 9));
  });

  test('with a corrupt object is rejected', async () => {
    const group = await stored([2, 5]);
    const target = openTarget({ folder });
    const key = group.segments[0]!.key;
    const bytes = Buffer.from(await target.get(key));
    bytes[bytes.length >> 1]! ^= 1;
    await target.put(key, bytes);
    await expect(read(group, 1, 5)).rejects.toThrow(BackupCorruption);
    // An object under the name of another one has a valid checksum.
    await target.put(key, await encodeSegment(range(3, 5)));
    await expect(read(group, 1, 5)).rejects.toThrow(BackupCorruption);
  });

  test('is deleted up to a snapshot, also where an object has newer entries', async () => {
    await stored([2, 5], [6, 14], [15, 16]);
    const target = openTarget({ folder });
    const pruneTo = async (timeMs: number): Promise<boolean> =>
      prune(target, CLUSTER, await listGroup(target, CLUSTER, GROUP), timeMs);
    const name = { snapshotId: 'snap-1', createdMs: 100, index: 10 as LogIndex };
    await target.put(pieceKey(CLUSTER, GROUP, name, 0, 1), Buffer.from('part'));
    expect([await pruneTo(99), await pruneTo(100), await pruneTo(100)]).toEqual([false, true, false]);
    const group = catalogOf(await target.list(''))[0]!.groups.get(GROUP)!;
    expect(group.segments.map(({ first, last }) => [first, last])).toEqual([
      [11, 14],
      [15, 16],
    ]);
    expect(await read(group, 10, 16)).toEqual(range(11, 16));
  });

  test('is only written to a folder that exists', async () => {
    const target = openTarget({ folder: path.join(folder, 'not-mounted') });
    await expect(target.put('a/b', Buffer.from('x'))).rejects.toThrow('ENOENT');
    expect(await readdir(folder)).toEqual([]);
  });
});

/** Goal: nothing that a restore needs is deleted. */
test('only objects before a complete snapshot are old', () => {
  const snapshot = (index: number, pieces: number, count: number): readonly string[] =>
    Array.from({ length: pieces }, (_, at) =>
      pieceKey(
        CLUSTER,
        GROUP,
        { snapshotId: `snap-${index}`, createdMs: index, index: index as LogIndex },
        at,
        count,
      ),
    );
  const segments = [
    [2, 5],
    [6, 12],
    [13, 20],
  ].map(([first, last]) => segmentKey(CLUSTER, GROUP, first as LogIndex, last as LogIndex));
  const keys = [
    ...snapshot(4, 2, 2),
    ...snapshot(10, 3, 3),
    ...snapshot(15, 1, 2),
    ...segments,
    'lost+found/x',
  ];
  const [cluster] = catalogOf(keys.reverse());
  const group = cluster!.groups.get(GROUP)!;
  expect(group.snapshots.map(({ index, isComplete }) => [index, isComplete])).toEqual([
    [4, true],
    [10, true],
    [15, false],
  ]);
  expect(keysBefore(group, 10 as LogIndex)).toEqual([...snapshot(4, 2, 2), segments[0]]);
});

/** Goal: a restore reads either all objects of a removal or none. */
test('rewritten objects count from the moment at which their removal is stored', () => {
  const removal = { revision: revisionAfter([]), before: 9 as LogIndex, nsDigest: nameDigest('eu') };
  const [original, rewritten] = ['', removal.revision].map((revision) =>
    segmentKey(CLUSTER, GROUP, 2 as LogIndex, 5 as LogIndex, revision),
  ) as [string, string];
  const found = (...keys: string[]) => {
    const { segments, leftovers } = catalogOf(keys)[0]!.groups.get(GROUP)!;
    return { read: segments.map(({ key }) => key), leftovers };
  };
  expect(found(original, rewritten)).toEqual({ read: [original], leftovers: [rewritten] });
  expect(found(original, rewritten, removalKey(CLUSTER, GROUP, removal))).toEqual({
    read: [rewritten],
    leftovers: [original],
  });
});
