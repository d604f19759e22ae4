import { SimJobs } from '#testkit';
import { encodeBody } from '../../protocol/json-bodies';
import type { SnapshotRecord } from './archive';
import { PeerParts, type PeerPartsOptions } from './peer-parts';
import { SnapshotPruner, type SnapshotPrunerOptions } from './snapshot-pruner';

test.each([
  ['has not verified', { part: { group: 1, checkpoint: {}, digest: '' } }],
  ['only links to its lone state', { part: { group: 1, checkpoint: {}, digest: 'known' }, isExposed: true }],
])('SNAPSHOT_KEEP spares the snapshot before one that another shard %s', async (_, first) => {
  let records = [1, 2].map((createdMs) => ({
    snapshotId: `auto-${createdMs}`,
    createdMs,
    parts: [{ group: 0, digest: 'known' }],
    shardGroups: [1],
  })) as unknown as SnapshotRecord[];
  const responses = new Map([['auto-2', first]]);
  const request = (_peer: number, _kind: number, body: Uint8Array) => {
    const { snapshotId } = JSON.parse(new TextDecoder().decode(body)) as SnapshotRecord;
    const part = { group: 1, checkpoint: {}, digest: 'known' };
    return Promise.resolve(encodeBody(responses.get(snapshotId) ?? { part }));
  };
  const pruner = new SnapshotPruner({
    archive: { retain: (keeps: (record: SnapshotRecord) => boolean) => (records = records.filter(keeps)) },
    policy: { keep: 1 },
    log: { space: () => 'enough' },
    peerParts: new PeerParts({
      shardWith: () => 2,
      lone: { isExposed: () => false },
      network: { request },
    } as unknown as PeerPartsOptions),
    records: () => records,
    isUploading: () => false,
    isVerifying: () => false,
    observer: { changed: () => undefined },
  } as unknown as SnapshotPrunerOptions);

  await pruner.deleteExpired();
  expect(records).toHaveLength(2);
  responses.clear();
  await pruner.deleteExpired();
  expect(records.map(({ snapshotId }) => snapshotId)).toEqual(['auto-2']);
});

/** Group 2 has a deleted state of 100 bytes. The files of these snapshots are shared, so only deleting all frees them. */
async function blockedBy(snapshotIds: readonly string[], missingBytes: number) {
  const parts = [1, 2].map((group) => ({ group, bytes: 100, digest: 'known' }));
  const deleted: unknown[] = [];
  const warnings: string[] = [];
  const pruner = new SnapshotPruner({
    archive: {
      giveUp: (...part: unknown[]) => deleted.push(part),
      bytes: (some: SnapshotRecord[]) =>
        some.length === snapshotIds.length ? 100 * some[0]!.parts.length : 0,
    },
    records: () => snapshotIds.map((snapshotId) => ({ snapshotId, parts })),
    blockedCopies: () => [{ group: 2, missingBytes }],
    isUploading: () => false,
    observer: {
      changed: () => undefined,
      warning: (_: string, { message }: Error) => warnings.push(message),
    },
  } as unknown as SnapshotPrunerOptions);
  await pruner.deleteBlockingParts();
  if (deleted.length === 0) await pruner.deleteBlockingParts();
  return { deleted, warnings };
}

test('the last scheduled snapshot loses a deleted state only if the new copy then fits', async () => {
  expect(await blockedBy(['auto-1'], 100)).toEqual({ deleted: [['auto-1', 2]], warnings: [] });
  expect(await blockedBy(['auto-1'], 101)).toEqual({ deleted: [], warnings: [] });
});

test('if a requested snapshot has the same files, none loses them, and one warning names it', async () => {
  expect(await blockedBy(['auto-1', 'snap-2'], 100)).toEqual({
    deleted: [],
    warnings: ['the requested snapshot snap-2 keeps the old files of group 2'],
  });
});

test('a snapshot that cannot be deleted fails the job', async () => {
  const jobs = new SimJobs();
  const records = ['auto-1', 'auto-2'].map((snapshotId) => ({ snapshotId, parts: [{ digest: 'known' }] }));
  const newest = () => Promise.resolve(records[1]);
  const pruner = new SnapshotPruner({
    archive: {
      retain: () => Promise.reject(new Error('EPERM')),
      forgetSizes: () => undefined,
      bytes: () => 0,
    },
    clock: jobs.simClock,
    policy: { keep: 1 },
    log: { space: () => 'ok', stats: () => ({ freeBytes: 1_000, marginBytes: 0 }) },
    peerParts: { lastThat: newest, lastIndependent: newest },
    records: () => records,
    blockedCopies: () => [],
    isUploading: () => false,
    isVerifying: () => false,
  } as unknown as SnapshotPrunerOptions);
  jobs.add(pruner.job);
  await jobs.advance(500);
  expect(jobs.report()).toMatchObject([{ name: 'snapshot_pruning', state: 'failing', lastError: 'EPERM' }]);
});
