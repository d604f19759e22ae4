import type { SnapshotRecord } from './archive';
import {
  expendableSnapshots,
  expiredSnapshots,
  needsSuccessor,
  snapshotsBeyondShare,
  type SnapshotRetention,
} from './snapshot-retention';

/** An id that ends with `?` is that of an incomplete snapshot. */
function expired(ids: string, retention: SnapshotRetention, isDiskFull = false): string {
  const records = ids.split(' ').map((snapshotId, createdMs) => ({
    snapshotId,
    createdMs,
    parts: [],
    missing: snapshotId.endsWith('?') ? [1] : [],
  })) as unknown as SnapshotRecord[];
  return expiredSnapshots(records, retention, isDiskFull)
    .map(({ snapshotId }) => snapshotId)
    .join(' ');
}

/** Goal: a node deletes only the snapshots that its settings name. */
describe('the retention of snapshots', () => {
  it('keeps requested ones unless they have a limit, also on a nearly full disk', () => {
    const ids = 'snap-1 auto-2 snap-3 auto-4 snap-5';
    expect(expired(ids, { keep: 1 })).toBe('auto-2');
    expect(expired(ids, { keep: 1 }, true)).toBe('auto-2 auto-4');
    expect(expired(ids, { keep: 2, keepRequested: 2 })).toBe('snap-1');
    expect(expired(ids, { keep: 2, keepRequested: 2 }, true)).toBe('snap-1 auto-2 snap-3 auto-4');
    expect(expired(ids, { keep: 0 })).toBe('');
  });

  it('lets bases displace only each other', () => {
    expect(expired('auto-1 snap-2 auto-3-base auto-4-base auto-5-base', { keep: 2, keepRequested: 2 })).toBe(
      'auto-3-base',
    );
  });

  it('keeps the last complete one, also on a nearly full disk', () => {
    const ids = 'auto-1 auto-2 auto-3? auto-4? auto-5?';
    expect(expired(ids, { keep: 1 })).toBe('auto-1 auto-3? auto-4?');
    expect(expired(ids, { keep: 7 }, true)).toBe('auto-1 auto-3? auto-4?');
    expect(expired('auto-1 auto-2-base auto-3? auto-4?', { keep: 1 })).toBe('auto-3?');
    expect(expired('auto-1 auto-2? auto-3', { keep: 1 })).toBe('auto-1 auto-2?');
  });

  it('lets requests that ended incomplete displace only each other', () => {
    const ids = 'snap-1 snap-2 snap-3? snap-4? snap-5?';
    expect(expired(ids, { keep: 2, keepRequested: 2 })).toBe('snap-3?');
    expect(expired(ids, { keep: 2 })).toBe('snap-3?');
  });

  it('deletes a base together with the next scheduled one', () => {
    expect(expired('auto-1-base auto-2 auto-3-base auto-4 auto-5', { keep: 2 })).toBe('auto-1-base auto-2');
  });
});

describe('the share of the disk', () => {
  const records = 'snap-1 auto-2 auto-3 auto-4-base auto-5-base auto-6-base'.split(' ').map((snapshotId) => ({
    snapshotId,
    parts: [{ bytes: 1_000 }],
  })) as unknown as SnapshotRecord[];

  it.each([
    [40, ''],
    [39, 'auto-2'],
    [19, 'auto-2 auto-4-base'],
    [-1, 'auto-2 auto-4-base auto-5-base'],
    [-100, 'auto-2 auto-4-base auto-5-base auto-3'],
  ])('with %d spare bytes, and 10 unshared ones in each snapshot, deletes "%s"', (spareBytes, ids) => {
    const beyond = snapshotsBeyondShare(
      expendableSnapshots(records, { keep: 7 }),
      ({ length }) => 10 * length,
      spareBytes,
    );
    expect(beyond.map(({ snapshotId }) => snapshotId).join(' ')).toBe(ids);
  });
});

describe('checkpoints on a disk that fills', () => {
  function history(isDetached: boolean, newest = 'auto-2'): SnapshotRecord[] {
    const part = { bytes: 1_000, checkpoint: { generation: 0, isDetached } };
    return [
      { snapshotId: 'auto-1', parts: [{ ...part, digest: 'verified' }] },
      { snapshotId: newest, parts: [{ ...part, digest: '' }] },
    ] as unknown as SnapshotRecord[];
  }

  it('wait for the verification of a newer one only if the data has no other copy', () => {
    expect(expendableSnapshots(history(false), { keep: 7 })).toMatchObject([{ snapshotId: 'auto-1' }]);
    expect(expendableSnapshots(history(true), { keep: 7 })).toEqual([]);
  });

  it('need a successor once the files that they share exceed the spare room', () => {
    const freedBytes = ({ length }: readonly SnapshotRecord[]) => (length === 2 ? 100 : 0);
    expect(needsSuccessor(history(false), freedBytes, 99)).toBe(true);
    expect(needsSuccessor(history(false), freedBytes, 100)).toBe(false);
    expect(needsSuccessor(history(true), freedBytes, 99)).toBe(false);
    expect(needsSuccessor(history(false, 'snap-2'), freedBytes, 99)).toBe(false);
  });
});
