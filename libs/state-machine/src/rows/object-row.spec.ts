import { ByteWriter, decodeUtf8 } from '#codec';
import { formatTime, writeTime } from './object-row';

// Stored objects contain these texts, so every release must produce the same ones.
test('times are formatted like `toISOString`', () => {
  const minutes = [0, Date.UTC(2028, 1, 29, 23, 59), Date.UTC(9999, 11, 31, 23, 59)];
  const times = minutes.flatMap((ms) => [-1, 0, 7, 999, 1_000, 59_999, 60_000].map((rest) => ms + rest));
  expect(times.map(formatTime)).toEqual(times.map((ms) => new Date(ms).toISOString()));
  const writer = new ByteWriter(0);
  for (const ms of times) writeTime(writer, ms);
  expect(decodeUtf8(writer.finish())).toBe(times.map(formatTime).join(''));
});

test('positions are written like `String` writes them', () => {
  const numbers = [
    0,
    9,
    10,
    99,
    100,
    999_999_999,
    1_000_000_000,
    2 ** 31 - 1,
    2 ** 31,
    Number.MAX_SAFE_INTEGER,
  ];
  const writer = new ByteWriter(0);
  for (const number of numbers) writer.decimal(number);
  expect(decodeUtf8(writer.finish())).toBe(numbers.join(''));
});
