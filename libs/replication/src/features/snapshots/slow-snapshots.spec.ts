import type { GroupId, MemberId, SnapshotCommand } from '#contracts';
import { MemoryStateStore, SimClock } from '#testkit';
import type { Replica } from '../../group/replica';
import type { PartWriter, SnapshotPart, SnapshotRecord } from './archive';
import { NamedSnapshots, type NamedSnapshotsOptions } from './named-snapshots';
import { PeerParts, type PeerPartsOptions } from './peer-parts';

/** Goal: only a lack of progress ends a snapshot, or the wait for it. Method: a slow archive in simulated time. */
const MINUTE_MS = 60_000;
const WAIT_MS = 5 * MINUTE_MS;
const GROUP = 1 as GroupId;
/** Each fills a piece. */
const ROWS = 30;
const ROW_BYTES = 70_000;

let clock: SimClock;
let snapshots: NamedSnapshots;
let pieceMs: number;

beforeEach(() => {
  clock = new SimClock();
  pieceMs = MINUTE_MS;
  const records: SnapshotRecord[] = [];
  const writer: PartWriter = {
    writtenBytes: 0,
    write: () => new Promise((resolve) => clock.after(pieceMs, resolve)),
    finish: (part) => Promise.resolve({ ...part, bytes: 0 }),
  };
  const ignore = (): void => undefined;
  snapshots = new NamedSnapshots({
    identity: { clusterId: 'cluster' },
    clock,
    archive: {
      begin: () => writer,
      records: () => records,
      publish: (record: SnapshotRecord) => Promise.resolve(records.push(record)),
      discard: () => Promise.resolve(),
    },
    checkpoints: { formOf: () => 'rows' },
    digest: () => 'digest',
    replica: () => ({}),
    shardWith: () => undefined,
    isDamaged: () => false,
    room: {
      claim: () => Promise.resolve({ expect: () => Promise.resolve(), wrote: ignore, release: ignore }),
      noteFailure: ignore,
    },
    observer: { taken: ignore, warning: ignore },
    onPublished: ignore,
  } as unknown as NamedSnapshotsOptions);
});

function take(snapshotId: string, groups = [GROUP]): void {
  const store = new MemoryStateStore();
  const puts = Array.from(
    { length: ROWS },
    (_, row) => [Uint8Array.of(1, row), new Uint8Array(ROW_BYTES)] as const,
  );
  store.write({ puts, deletes: [] });
  const command: SnapshotCommand = { kind: 'snapshot', snapshotId, createdMs: 0, groups };
  snapshots.take({ group: GROUP, applied: 1, store } as unknown as Replica, command);
}

async function drive<Result>(work: Promise<Result>): Promise<Result> {
  let isSettled = false;
  const settle = (): boolean => (isSettled = true);
  work.then(settle, settle);
  do await new Promise(setImmediate);
  while (!isSettled && clock.runNext());
  return work;
}

function partFromPeer(snapshotId: string): Promise<SnapshotPart | undefined> {
  const parts: PeerParts = new PeerParts({
    lone: { isExposed: () => false },
    clock,
    snapshots: () => snapshots,
    holders: () => [2 as MemberId],
    network: { request: (_: MemberId, __: number, body: Uint8Array) => Promise.resolve(parts.answer(body)) },
  } as unknown as PeerPartsOptions);
  return parts.fetch(snapshotId, GROUP, WAIT_MS);
}

test('a snapshot of half an hour completes, as does one that waits behind it', async () => {
  take('snap-1');
  take('snap-2');
  await drive(Promise.all(['snap-1', 'snap-2'].map((id) => snapshots.published(id, WAIT_MS))));
  expect(clock.monotonicMs()).toBeGreaterThanOrEqual(60 * MINUTE_MS);
});

test('an erasure waits until it is published', async () => {
  take('snap-1');
  await drive(snapshots.settled());
  expect(snapshots.record('snap-1')).toBeDefined();
});

test('a node without the group waits for the part of a peer that is writing it', async () => {
  take('snap-1');
  expect(await drive(partFromPeer('snap-1'))).toMatchObject({ group: GROUP, rows: ROWS });
  await expect(drive(partFromPeer('unknown'))).rejects.toMatchObject({ code: 'timeout' });
});

test('a disk that hangs ends the wait, and later the snapshot', async () => {
  take('snap-1');
  clock.after(19.5 * MINUTE_MS, () => (pieceMs = Infinity));
  await expect(drive(snapshots.published('snap-1', WAIT_MS))).rejects.toMatchObject({ code: 'timeout' });
  expect(clock.monotonicMs()).toBe(25 * MINUTE_MS);
  await drive(snapshots.settled());
  expect([clock.monotonicMs(), snapshots.isGathering('snap-1')]).toEqual([30 * MINUTE_MS, false]);
});

test('the progress of other snapshots does not keep one that lacks a group', async () => {
  take('snap-1', [GROUP, 2 as GroupId]);
  take('snap-2');
  await drive(snapshots.published('snap-2', WAIT_MS));
  expect(snapshots.isGathering('snap-1')).toBe(false);
});
