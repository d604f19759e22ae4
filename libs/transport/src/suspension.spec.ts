import { suspensionMeter } from './suspension';

test.each([
  ['a suspension', { wall: 9_000, uptime: 9_000 }, 9_000],
  ['a suspension with a step', { wall: 99_000, uptime: 9_000 }, 9_000],
  ['a step', { wall: 9_000 }, 0],
  ['a pause that the monotonic clock includes', { wall: 9_000, uptime: 9_000, monotonic: 9_000 }, 0],
])('measures the suspended time of %s', (_, later, expectedMs) => {
  const ms = { wall: 0, monotonic: 0, uptime: 0 };
  const suspendedMs = suspensionMeter(
    () => ms.wall,
    () => ms.monotonic,
    () => ms.uptime,
  );
  suspendedMs();
  Object.assign(ms, later);
  expect([suspendedMs(), suspendedMs()]).toEqual([expectedMs, expectedMs]);
});
