/** Goal: copies only start if all of them fit beside ordinary writes, and stop before these would fail. */
import { DiskAccount, type RoomRequest } from './disk-account';
import { missingBytesOf } from './no-room';

const MARGIN = 100;
const HEADROOM = 40;
const LOG_LIMIT = 50;

/** The shards of a node, over a disk whose free space the test sets. */
function nodeWith(freeBytes: number, shards = 1) {
  const disk = { freeBytes, logBytes: 0, nowMs: 0 };
  const stats = () => ({
    freeBytes: disk.freeBytes,
    bytes: disk.logBytes,
    marginBytes: MARGIN,
    lowWaterBytes: HEADROOM,
    activeSegments: 1,
    pendingMs: 0,
  });
  const accounts: DiskAccount[] = Array.from(
    { length: shards },
    (_, shard) =>
      new DiskAccount({
        node: 'node-1',
        log: { stats, checkSpace: () => Promise.resolve() },
        clock: { monotonicMs: () => disk.nowMs },
        logLimitBytes: LOG_LIMIT,
        otherShards: () =>
          Promise.resolve(accounts.filter((_, at) => at !== shard).map((other) => other.status())),
      }),
  );
  return { disk, accounts, account: accounts[0]! };
}

/** Returns 0 if the copy fits. */
function missing(account: DiskAccount, request: Partial<RoomRequest>): Promise<number | undefined> {
  return account
    .reserve({ work: 'move', bytes: 0, ...request })
    .then((room) => (room.release(), 0), missingBytesOf);
}

test('reservations add up above the margin and the headroom, and shrink as their copy is written', async () => {
  const { disk, account } = nodeWith(MARGIN + HEADROOM + 300);
  const first = await account.reserve({ work: 'erasure', bytes: 200 });
  expect([await missing(account, { bytes: 100 }), await missing(account, { bytes: 130 })]).toEqual([0, 30]);
  disk.freeBytes -= 150;
  first.wrote(150);
  expect([account.status().reservedBytes, await missing(account, { bytes: 130 })]).toEqual([50, 30]);
  first.release();
  expect(await missing(account, { bytes: 150 })).toBe(0);
});

test('a refusal names the node and the missing bytes, and is reported until the copy stops asking', async () => {
  const { disk, account } = nodeWith(MARGIN + HEADROOM);
  await expect(account.reserve({ work: 'move', ns: 'large', bytes: 2_048 })).rejects.toMatchObject({
    code: 'storage_full',
    message: expect.stringContaining('the move needs 2 KiB more free disk space on node-1') as string,
  });
  await missing(account, { work: 'erasure', bytes: 500, isUpperBound: true });
  expect(account.status().waits).toEqual([{ work: 'move', ns: 'large', missingBytes: 2_048 }]);
  disk.nowMs += 60_000;
  expect(account.status().waits).toEqual([]);
});

test('copies share the room by which the log can still grow', async () => {
  const { disk, account } = nodeWith(1_000);
  await account.reserve({ work: 'move', bytes: 10, logBytes: 5_000 });
  await account.reserve({ work: 'fork', bytes: 10, logBytes: 5_000 });
  expect(account.status().reservedBytes).toBe(20 + LOG_LIMIT);
  disk.logBytes = 2 * LOG_LIMIT;
  expect(account.status().reservedBytes).toBe(20);
});

test('a nearly full disk accepts only empty copies, and those that may use the margin', async () => {
  const { account } = nodeWith(MARGIN - 10);
  const requests = [
    { bytes: 0 },
    { bytes: 5 },
    { bytes: 80, mayUseMargin: true },
    { bytes: 95, mayUseMargin: true },
  ];
  const results = [];
  for (const request of requests) results.push(await missing(account, request));
  expect(results).toEqual([0, 20, 0, 5]);
});

test('an underestimated copy stops above the margin, and does not start again with the same room', async () => {
  const { disk, account } = nodeWith(MARGIN + HEADROOM + 200);
  const room = await account.reserve({ work: 'move', bytes: 100 });
  disk.freeBytes -= 210;
  room.wrote(210);
  disk.freeBytes -= 20;
  expect(() => room.wrote(230)).toThrow('no room');
  room.release();
  disk.freeBytes += 230;
  expect(await missing(account, { bytes: 100 })).toBeGreaterThan(0);
  disk.freeBytes += 100;
  expect(await missing(account, { bytes: 100 })).toBe(0);
});

test('two shards that reserve at the same time do not both get the same room', async () => {
  const { accounts } = nodeWith(MARGIN + HEADROOM + 300, 2);
  const results = await Promise.allSettled(
    accounts.map((account) => account.reserve({ work: 'shards', bytes: 200 })),
  );
  expect(results.map(({ status }) => status)).toContain('rejected');
  expect(accounts.reduce((sum, account) => sum + account.status().reservedBytes, 0)).toBeLessThanOrEqual(200);
});
