import { advanceRetentionTime, type RetentionTime } from './retention-time';

const DAY_MS = 86_400_000;

test.each([
  ['counts after the retention', [365, 365, 365, 365], [0, 0, 365, 365]],
  ['that is corrected never counts', [365, 365, 0, 365], [0, 0, 0, 0]],
  ['is not hastened by an earlier one', [1, 1, 365, 365], [0, 0, 1, 1]],
])('a step of the clock %s', (_, daysAhead, expected) => {
  let time: RetentionTime = { timeMs: -DAY_MS };
  const counted = daysAhead.map((ahead, day) => {
    time = advanceRetentionTime(time, {
      elapsedMs: DAY_MS,
      nowMs: (day + ahead) * DAY_MS,
      retentionMs: 2 * DAY_MS,
    });
    return time.timeMs / DAY_MS - day;
  });
  expect(counted).toEqual(expected);
});
