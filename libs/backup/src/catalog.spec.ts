import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { encodeCommand } from '#codec';
import { EntryKind, type GroupId, type LogEntry, type LogIndex, type Term } from '#contracts';
import { catalogOf, endOfLog, keysBefore, listGroup, type StoredGroup } from './catalog';
import { BackupCorruption } from './errors';
import { nameDigest, pieceKey, purgeKeys, revisionAfter, segmentKey, unfinishedKey } from './keys';
import { openTarget } from './location';
import { prune } from './prune';
import { encodeSegment } from './segment';
import { storedEntries } from './stored-log';
import { putVerified } from './target';

const CLUSTER = 'c0ffee';
const GROUP = 3 as GroupId;

const entry = (index: number, startMs = 1_000): LogEntry => ({
  index: index as LogIndex,
  term: 2 as Term,
  kind: EntryKind.normal,
  data: Buffer.from(encodeCommand({ kind: 'expire', limit: 1 }, startMs + index)),
});
const range = (first: number, last: number, startMs?: number): readonly LogEntry[] =>
  Array.from({ length: last - first + 1 }, (_, at) => entry(first + at, startMs));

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

  test.each([
    ['begins after it', 6],
    ['overlaps it', 4],
  ])('is rejected where an object of another history %s', async (_, first) => {
    const target = openTarget({ folder });
    const put = async (startMs: number) => {
      const segment = await encodeSegment(range(first, 9, startMs), entry(first - 1, startMs));
      await target.put(segmentKey(CLUSTER, GROUP, first as LogIndex, 9 as LogIndex), segment);
      return stored([2, 5]);
    };
    expect(await read(await put(1_000), 1, 9)).toEqual(range(2, 9));
    await expect(read(await put(2_000), 1, 9)).rejects.toThrow('continues another history');
  });

  test('is listed without the files and folders of others', async () => {
    const { segments } = await stored([2, 5]);
    const unfinished = unfinishedKey(segments[0]!.key);
    const strays = [
      'lost+found/x',
      `${CLUSTER}/group-3/@eaDir/x`,
      `${CLUSTER}/group-3/log/notes.tmp`,
      `${CLUSTER}/checkpoints/.DS_Store`,
    ];
    for (const key of [unfinished, ...strays]) {
      await mkdir(path.dirname(path.join(folder, key)), { recursive: true });
      await writeFile(path.join(folder, key), 'x');
    }
    const keys = await openTarget({ folder }).list('');
    // These folders may be unreadable.
    expect(keys.filter((key) => key.endsWith('/x'))).toEqual([]);
    const [history] = catalogOf(keys);
    expect(history!.checkpoints).toEqual([]);
    expect(history!.groups.get(GROUP)).toMatchObject({ segments, leftovers: [unfinished] });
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

/** Goal: a restore reads either all objects of a purge or none. */
test('rewritten objects count from the moment at which their purge is stored', () => {
  const purge = { revision: revisionAfter([]), before: 9 as LogIndex, nsDigest: nameDigest('eu') };
  const [original, rewritten] = ['', purge.revision].map((revision) =>
    segmentKey(CLUSTER, GROUP, 2 as LogIndex, 5 as LogIndex, revision),
  ) as [string, string];
  const found = (...keys: string[]) => {
    const { segments, leftovers } = catalogOf(keys)[0]!.groups.get(GROUP)!;
    return { read: segments.map(({ key }) => key), leftovers };
  };
  expect(found(original, rewritten)).toEqual({ read: [original], leftovers: [rewritten] });
  for (const marker of purgeKeys(CLUSTER, GROUP, purge))
    expect(found(original, rewritten, marker)).toEqual({ read: [rewritten], leftovers: [original] });
  // Both markers are lost.
  expect(found(rewritten)).toEqual({ read: [rewritten], leftovers: [] });
});
