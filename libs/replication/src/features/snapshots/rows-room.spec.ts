/** Goal: a snapshot has reserved each part before it writes it, also if the state was smaller when the snapshot began. */
import { DiskAccount } from '../../disk/disk-account';
import { missingBytesOf } from '../../disk/no-room';
import { RowsRoom } from './rows-room';

async function roomWith({ freeBytes, estimatedBytes }: { freeBytes: number; estimatedBytes: number }) {
  const stats = { freeBytes, bytes: 0, marginBytes: 0, lowWaterBytes: 0, activeSegments: 1, pendingMs: 0 };
  const disk = new DiskAccount({
    node: 'node-1',
    log: { stats: () => stats, checkSpace: () => Promise.resolve() },
    clock: { monotonicMs: () => 0 },
    logLimitBytes: 0,
    otherShards: () => Promise.resolve([]),
  });
  const reserve = (bytes: number) => disk.reserve({ work: 'snapshot', bytes });
  const room = new RowsRoom(await reserve(estimatedBytes), estimatedBytes, reserve);
  return { room, reserved: () => disk.status().reservedBytes };
}

test('parts only add the bytes beyond the estimate, and the room shrinks as they are written', async () => {
  const { room, reserved } = await roomWith({ freeBytes: 1_000, estimatedBytes: 100 });
  await room.expect(80);
  expect(reserved()).toBe(100);
  await room.expect(420);
  expect(reserved()).toBe(500);
  room.wrote(60);
  expect(reserved()).toBe(440);
  room.wrote(350);
  expect(reserved()).toBe(150);
  room.release();
  expect(reserved()).toBe(0);
});

test('a state that has arrived after the estimate is refused if it does not fit', async () => {
  const { room } = await roomWith({ freeBytes: 1_000, estimatedBytes: 100 });
  expect(await room.expect(1_300).catch(missingBytesOf)).toBe(300);
});

test('a snapshot that ends while a part waits for room keeps none', async () => {
  const { room, reserved } = await roomWith({ freeBytes: 1_000, estimatedBytes: 100 });
  const expected = room.expect(500);
  room.release();
  await expected;
  expect(reserved()).toBe(0);
});
