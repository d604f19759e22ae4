import { randomBytes } from 'node:crypto';
import { OBJECT_BYTES, listGroup, type BackupTarget } from '#backup';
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
  readonly objects = new Map<string, Uint8Array>();
  private readonly log = [Buffer.alloc(0), Buffer.alloc(0)];
  private readonly target: BackupTarget = {
    put: (key, bytes) => Promise.resolve(void this.objects.set(key, Buffer.from(bytes))),
    get: (key) => Promise.resolve(this.objects.get(key)!),
    list: (prefix) => Promise.resolve([...this.objects.keys()].filter((key) => key.startsWith(prefix))),
    remove: (key) => Promise.resolve(void this.objects.delete(key)),
  };

  constructor(skipped: number[] = []) {
    this.backup = new GroupBackup({
      target: this.target,
      clusterId: CLUSTER,
      group: GROUP,
      skipped,
      retentionMs: 30 * 24 * HOUR_MS,
      keptFromMs: () => -1,
      nowMs: () => this.nowMs,
      signal: new AbortController().signal,
      rowsOf: (snapshotId: string) => this.rowsOf(snapshotId),
      snapshots: {
        manifest: () => this.manifest,
        isIntact: () => true,
        entries: (_: GroupId, after: number) => [
          { index: after + 1, term: 1, kind: EntryKind.normal, data: this.log[after + 1] },
        ],
      },
    } as unknown as GroupBackupOptions);
  }

  get manifest(): NodeManifest {
    const groups = [{ group: GROUP, firstIndex: this.firstIndex }];
    return { clusterId: CLUSTER, groups, snapshots: this.records } as unknown as NodeManifest;
  }

  append(bytes = 1): LogIndex {
    return (this.log.push(randomBytes(bytes)) - 1) as LogIndex;
  }

  async snapshot(snapshotId: string, bytes = 1): Promise<void> {
    const index = this.append();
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
    const node = new BackedUpNode([3]);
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
