import { formatTime } from './object-row';

// Stored objects contain these texts, so every release must produce the same ones.
test('times are formatted like `toISOString`', () => {
  const minutes = [0, Date.UTC(2028, 1, 29, 23, 59), Date.UTC(9999, 11, 31, 23, 59)];
  const times = minutes.flatMap((ms) => [-1, 0, 7, 999, 1_000, 59_999, 60_000].map((rest) => ms + rest));
  expect(times.map(formatTime)).toEqual(times.map((ms) => new Date(ms).toISOString()));
});
