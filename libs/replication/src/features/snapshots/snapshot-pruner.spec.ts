import { encodeBody } from '../../protocol/json-bodies';
import type { SnapshotRecord } from './archive';
import { PeerParts, type PeerPartsOptions } from './peer-parts';
import { SnapshotPruner, type SnapshotPrunerOptions } from './snapshot-pruner';

test('SNAPSHOT_KEEP spares the last snapshot that another shard has verified', async () => {
  let records = [1, 2].map((createdMs) => ({
    snapshotId: `auto-${createdMs}`,
    createdMs,
    parts: [{ group: 0, digest: 'known' }],
    shardGroups: [1],
  })) as unknown as SnapshotRecord[];
  const digests = new Map([['auto-1', 'known']]);
  const request = (_peer: number, _kind: number, body: Uint8Array) => {
    const { snapshotId } = JSON.parse(new TextDecoder().decode(body)) as SnapshotRecord;
    const part = { group: 1, checkpoint: {}, digest: digests.get(snapshotId) ?? '' };
    return Promise.resolve(encodeBody({ part }));
  };
  const pruner = new SnapshotPruner({
    archive: { retain: (keeps: (record: SnapshotRecord) => boolean) => (records = records.filter(keeps)) },
    policy: { keep: 1 },
    log: { space: () => 'enough' },
    peerParts: new PeerParts({ shardWith: () => 2, network: { request } } as unknown as PeerPartsOptions),
    records: () => records,
    isUploading: () => false,
    isVerifying: () => false,
    observer: { changed: () => undefined },
  } as unknown as SnapshotPrunerOptions);

  await pruner.deleteExpired();
  expect(records).toHaveLength(2);
  digests.set('auto-2', 'known');
  await pruner.deleteExpired();
  expect(records.map(({ snapshotId }) => snapshotId)).toEqual(['auto-2']);
});

test.each([
  ['loses', 100, [['auto-1', 2]]],
  ['keeps', 101, []],
])(
  'the last scheduled snapshot %s a deleted state of 100 bytes if its copy lacks %d',
  async (_, missingBytes, expected) => {
    const parts = [1, 2].map((group) => ({ group, bytes: 100, digest: 'known' }));
    const records = ['auto-1', 'snap-2'].map((snapshotId) => ({ snapshotId, parts }));
    const deleted: unknown[] = [];
    const pruner = new SnapshotPruner({
      archive: { giveUp: (...part: unknown[]) => deleted.push(part) },
      policy: { keep: 1, keepRequested: 1 },
      records: () => records,
      blockedCopies: () => [{ group: 2, missingBytes }],
      isUploading: () => false,
      observer: { changed: () => undefined },
    } as unknown as SnapshotPrunerOptions);

    await pruner.deleteBlockingParts();
    expect(deleted).toEqual(expected);
  },
);
