import { parseBytes, parseDurationMs, parseSwitch, unquoted } from './quantities';

// Goal: a typed value means what its author meant, or is refused. Method: tables of spellings.

test.each([
  ['1048576', 1_048_576],
  ['1_000_000', 1_000_000],
  ['1GiB', 2 ** 30],
  ['1 gib\r', 2 ** 30],
  ['512Mi', 2 ** 29],
  ['1.5KiB', 1_536],
  ['2MB', 2_000_000],
  ...['512m', '1G', '1.000', '1.500MB', '1,5GiB', '0.5', '-1', '', 'GiB', '1e6', '9999999TiB'].map(
    (text): [string, undefined] => [text, undefined],
  ),
])('the size %j is %p bytes', (text, bytes) => expect(parseBytes(text)).toBe(bytes));

test.each([
  ['90', 90_000],
  ['0.5', 500],
  ['500ms', 500],
  ['7d', 604_800_000],
  ['7 Days', 604_800_000],
  ['1h30m', 5_400_000],
  ['1H 30M', 5_400_000],
  ['1.5h', 5_400_000],
  ...['1M', '1 month', '1h30', '3.600', '1,5h', '-1s', 'h', ''].map((text): [string, undefined] => [
    text,
    undefined,
  ]),
])('the duration %j is %p ms', (text, ms) => expect(parseDurationMs(text)).toBe(ms));

test('a duration without a unit has the unit of its setting', () => {
  expect(['250', '2s'].map((text) => parseDurationMs(text, 1))).toEqual([250, 2_000]);
});

test('a switch has several spellings', () => {
  expect(['TRUE', '1', 'Yes', 'on\r'].map(parseSwitch)).toEqual([true, true, true, true]);
  expect(['False', '0', 'no', 'OFF'].map(parseSwitch)).toEqual([false, false, false, false]);
  expect(['2', 'maybe', ''].map(parseSwitch)).toEqual([undefined, undefined, undefined]);
});

test('only one pair of quotes around the whole value is removed', () => {
  expect(['"a b"\r', "\uFEFF'a'", ' a ', '"a","b"', '"a', `'["a"]'`].map(unquoted)).toEqual([
    'a b',
    'a',
    'a',
    '"a","b"',
    '"a',
    '["a"]',
  ]);
});
