import { hash, randomBytes } from 'node:crypto';
import { OBJECT_BYTES, listGroup, type BackupTarget } from '#backup';
import { encodeCommand } from '#codec';
import { EntryKind, type GroupId, type LogIndex } from '#contracts';
import type { NodeManifest } from '#replication';
import { GroupBackup, type GroupBackupOptions } from './group-backup';

const CLUSTER = 'c0ffee';
const GROUP = 1 as GroupId;
const HOUR_MS = 3_600_000;
const MIB = 1_048_576;

/** A node with one group, whose log and snapshots the test writes. */
class BackedUpNode {
  nowMs = 0;
  firstIndex = 2;
  rows = Buffer.from('rows');
  duringUpload: (snapshotId: string) => unknown = () => undefined;
  records: { snapshotId: string; createdMs: number; clusterId: string; parts: object[] }[] = [];
  readonly backup: GroupBackup;
  readonly lost = jest.fn();
  log = [Buffer.alloc(0), Buffer.alloc(0)];
  private readonly target: BackupTarget = {
    put: (key, bytes) => Promise.resolve(void this.objects.set(key, Buffer.from(bytes))),
    get: (key) => Promise.resolve(this.objects.get(key)!),
    list: (prefix) => Promise.resolve([...this.objects.keys()].filter((key) => key.startsWith(prefix))),
    describe: async (prefix, after = '') =>
      (await this.target.list(prefix))
        .filter((key) => key > after)
        .map((key) => ({
          key,
          bytes: this.objects.get(key)!.length,
          version: hash('sha256', this.objects.get(key)!),
        })),
    remove: (key) => Promise.resolve(void this.objects.delete(key)),
  };

  constructor(
    options: Partial<GroupBackupOptions> = {},
    readonly objects = new Map<string, Uint8Array>(),
  ) {
    this.backup = new GroupBackup({
      target: this.target,
      root: CLUSTER,
      group: GROUP,
      skipped: [],
      onLost: this.lost,
      retentionMs: 30 * 24 * HOUR_MS,
      keptFromMs: () => -1,
      nowMs: () => this.nowMs,
      signal: new AbortController().signal,
      rowsOf: (snapshotId: string) => this.rowsOf(snapshotId),
      snapshots: {
        manifest: () => this.manifest,
        isIntact: () => true,
        committed: () => this.log.length - 1,
        entries: (_: GroupId, after: number) => [
          { index: after + 1, term: 1, kind: EntryKind.normal, data: this.log[after + 1] },
        ],
      },
      ...options,
    } as unknown as GroupBackupOptions);
  }

  /** Returns another process with a copy of this node's data, which uploads to the same target. */
  copy(options?: Partial<GroupBackupOptions>): BackedUpNode {
    const copy = new BackedUpNode(options, this.objects);
    copy.log = [...this.log];
    copy.records = [...this.records];
    return copy;
  }

  async write(entries: number, bytes = 16): Promise<LogIndex> {
    for (let count = 0; count < entries; count++) this.append(bytes);
    await this.backup.confirm();
    const last = (this.log.length - 1) as LogIndex;
    await this.backup.uploadLog(last);
    return last;
  }

  get manifest(): NodeManifest {
    const groups = [{ group: GROUP, firstIndex: this.firstIndex, applied: this.log.length - 1 }];
    return {
      clusterId: CLUSTER,
      groups,
      closedGroups: [],
      snapshots: this.records,
    } as unknown as NodeManifest;
  }

  append(bytes = 8): LogIndex {
    return (this.log.push(randomBytes(bytes)) - 1) as LogIndex;
  }

  async snapshot(snapshotId: string, bytes = 1): Promise<void> {
    const command = { kind: 'snapshot', snapshotId, createdMs: this.nowMs, groups: [GROUP] } as const;
    const index = (this.log.push(Buffer.from(encodeCommand(command, this.nowMs))) - 1) as LogIndex;
    const parts = [{ group: GROUP, index, bytes, digest: 'known' }];
    this.records.push({ snapshotId, createdMs: this.nowMs, clusterId: CLUSTER, parts });
    await this.backup.uploadLog(index);
    await this.backup.maintain(this.manifest);
  }

  async bases(): Promise<string[]> {
    const { snapshots } = await listGroup(this.target, CLUSTER, GROUP);
    return snapshots.map(({ snapshotId, isComplete }) => (isComplete ? snapshotId : 'incomplete'));
  }

  private async *rowsOf(snapshotId: string): AsyncGenerator<Uint8Array> {
    yield this.rows.subarray(0, 3);
    yield this.rows.subarray(3);
    await this.duringUpload(snapshotId);
  }
}

/** Goal: the size of a backup follows the changes, not the number of snapshots. */
describe('a snapshot becomes a base', () => {
  test('once a day', async () => {
    const node = new BackedUpNode();
    for (let hour = 0; hour < 60; hour += 4) {
      node.nowMs = hour * HOUR_MS;
      await node.snapshot(`hour-${hour}`);
    }
    expect(await node.bases()).toEqual(['hour-0', 'hour-24', 'hour-48']);
  });

  test("after a state's worth of overwrites, but not of new data", async () => {
    const node = new BackedUpNode();
    await node.snapshot('empty');
    for (const name of ['filled', 'overwritten']) {
      node.append(17 * MIB);
      await node.snapshot(name, 17 * MIB);
    }
    await node.snapshot('unchanged', 17 * MIB);
    expect(await node.bases()).toEqual(['empty', 'overwritten']);
  });

  test('after a skipped entry, and after a gap', async () => {
    const node = new BackedUpNode({ skipped: [3] });
    await node.snapshot('first');
    node.append();
    await node.snapshot('skip');
    await node.snapshot('unneeded');
    node.firstIndex = node.append() + 1;
    await node.snapshot('gap');
    expect(await node.bases()).toEqual(['first', 'skip', 'gap']);
  });
});

test('an old base needs a new snapshot only after a change', async () => {
  const node = new BackedUpNode();
  await node.snapshot('base');
  await node.snapshot('for-another-group');
  node.nowMs = 26 * HOUR_MS;
  expect(node.backup.needsSnapshot(node.manifest)).toBe(false);
  await node.backup.uploadLog(node.append());
  await node.snapshot('later');
  await node.backup.uploadLog(node.append());
  await node.snapshot('after-an-erasure');
  expect(node.backup.needsSnapshot(node.manifest)).toBe(false);
  node.nowMs = 52 * HOUR_MS;
  expect(node.backup.needsSnapshot(node.manifest)).toBe(true);
});

test('erasures interrupt the upload of a base only once, and the log is uploaded during it', async () => {
  const node = new BackedUpNode();
  node.rows = randomBytes(2 * OBJECT_BYTES);
  node.duringUpload = async (snapshotId) => {
    await node.backup.uploadLog(node.append());
    if (node.backup.holds(snapshotId)) return;
    node.records = [];
    throw new Error('the part was rewritten');
  };
  await node.snapshot('first');
  expect(await node.bases()).toEqual(['incomplete']);
  await node.snapshot('second');
  expect(await node.bases()).toEqual(['second']);
  expect(node.backup.holds('second')).toBe(false);
  const pieces = [...node.objects].filter(([key]) => key.includes('/snapshots/'));
  expect(Buffer.concat(pieces.map(([, bytes]) => bytes)).equals(node.rows)).toBe(true);
});

/** Goal: a node only continues objects that its own log leads to. Method: two copies of a node share a target. */
describe('a copy of a node', () => {
  async function putBack(options?: Partial<GroupBackupOptions>) {
    const original = new BackedUpNode();
    await original.write(3);
    const copy = original.copy(options);
    await original.write(5);
    return { copy, keys: [...original.objects.keys()] };
  }

  test.each([0, 4, 5, 9])('diverges, and uploads nothing, after %i entries of its own', async (entries) => {
    const { copy, keys } = await putBack();
    await expect(copy.write(entries)).rejects.toThrow('does not continue its backup');
    await expect(copy.backup.uploadLog(copy.append())).rejects.toThrow('does not continue its backup');
    expect([copy.backup.hasDiverged, [...copy.objects.keys()]]).toEqual([true, keys]);
  });

  test.each([
    ['diverges if another copy has claimed the history', true],
    ['continues after a gap otherwise', false],
  ])('whose log is trimmed %s', async (_, isSuspect) => {
    const { copy } = await putBack({ isSuspect });
    for (let count = 0; count < 9; count++) copy.firstIndex = copy.append() + 1;
    await copy.write(1).catch(() => undefined);
    expect(copy.backup.hasDiverged).toBe(isSuspect);
  });

  test('continues if it has all stored entries, and then makes the original diverge', async () => {
    const original = new BackedUpNode();
    await original.write(3);
    const copy = original.copy({ isSuspect: true });
    expect(copy.backup.restores(await copy.write(2))).toBe(true);
    await expect(original.write(2)).rejects.toThrow('does not continue its backup');
  });

  test('diverges from a base whose log is deleted', async () => {
    const original = new BackedUpNode();
    const copy = original.copy();
    await original.snapshot('lost');
    for (const key of original.objects.keys()) if (key.includes('/log/')) original.objects.delete(key);
    await expect(copy.snapshot('own')).rejects.toThrow('does not continue its backup');
  });
});

/** Goal: the next round notices what others do to the objects of the newest moment, and repairs it. */
describe('an object of the log', () => {
  async function withSegment() {
    const node = new BackedUpNode();
    // Gzip stores these random bytes as they are, so the segments of all histories have the same size.
    await node.write(2, 1_000);
    const last = await node.write(2);
    const [key, bytes] = [...node.objects][0]!;
    return { node, last, key, bytes };
  }

  test('that is deleted is reported, and uploaded again', async () => {
    const { node, last, key } = await withSegment();
    node.objects.delete(key);
    await node.backup.confirm();
    expect([node.backup.restores(last), node.lost.mock.calls]).toEqual([false, [[[]]]]);
    expect(node.backup.restores(await node.write(0))).toBe(true);
  });

  test.each(['cut', 'replaced by that of another history'])(
    'that is %s is deleted, and uploaded again',
    async (how) => {
      const { node, key, bytes } = await withSegment();
      node.objects.set(key, how === 'cut' ? bytes.subarray(0, -1) : (await withSegment()).bytes);
      await node.backup.confirm();
      expect(node.backup.objectState).toBe('altered');
      await node.backup.maintain(node.manifest);
      expect(node.lost.mock.calls).toEqual([[[key]]]);
      await node.write(0);
      expect([node.backup.objectState, Buffer.compare(node.objects.get(key)!, bytes)]).toEqual(['intact', 0]);
    },
  );

  test('that is altered before its first listing is not taken for intact', async () => {
    const { node } = await withSegment();
    const [key, bytes] = [...node.objects].at(-1)!;
    node.objects.set(key, Buffer.from(bytes).fill(0, 20, 24));
    await node.backup.confirm();
    expect(node.backup.objectState).toBe('altered');
  });

  test('from an earlier process is read once', async () => {
    const restarted = (await withSegment()).node.copy();
    await restarted.backup.confirm();
    expect(restarted.backup.objectState).toBe('unread');
    await restarted.backup.maintain(restarted.manifest);
    expect([restarted.backup.objectState, restarted.lost.mock.calls]).toEqual(['intact', []]);
  });
});
