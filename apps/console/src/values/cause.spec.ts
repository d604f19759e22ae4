import { causeOf, patternOfCause } from './cause';

/** Goal: failures are named and grouped by their cause. Method: errors as both SDKs store them. */
const FRAME = '  File "/app/agent.py", line 7, in handle\n    await model(input)\n          ^^^^^\n';
const traceback = (exception: string): string => `Traceback (most recent call last):\n${FRAME}${exception}\n`;

test.each([
  ['a traceback', traceback('ValueError: retired'), 'ValueError: retired'],
  ['a traceback without its beginning', `in call\n${FRAME.repeat(300)}KeyError: 'a'\n`, "KeyError: 'a'"],
  ['a message of several lines', traceback('HTTPError: 503\nFor more information, see'), 'HTTPError: 503'],
  ['a chain', `${traceback('OSError: reset')}\nDuring handling:\n\n${traceback('Failed: x')}`, 'Failed: x'],
  ['a failed child', traceback(`ChildRunError: has failed: ${traceback('OSError: x')}`), 'OSError: x'],
  [
    'a group of exceptions',
    `${traceback('OSError: x').replace(/^(?=.)/gm, '    | ')}    +---------\n`,
    'OSError: x',
  ],
  [
    'a stack',
    '\nTypeError: fetch failed\n    at handle (file:///app/agent.js:7:3)',
    'TypeError: fetch failed',
  ],
  ['an empty error', '', ''],
])('finds the cause of %s', (_, error, cause) => {
  expect(causeOf(error)).toBe(cause);
});

test.each([
  ['Error: order 17 took 1.5 s', 'Error: order 1,204 took 30 s'],
  ['Error: 0b9f6c1e-aaaa-4bcd-8def-0123456789ab', 'Error: ffffffff-1111-4bcd-beef-abcdefabcdef'],
  ['Error: no card for cus_NffrFeUfNV', 'Error: no card for cus_9s6XKzkNRi'],
  ['timeout at 10.0.0.7:443', 'timeout at 10.0.12.130:8443'],
])('groups "%s" with "%s"', (left, right) => {
  expect(patternOfCause(left)).toBe(patternOfCause(right));
});

test.each([
  ["KeyError: 'user_name'", "KeyError: 'user_email'"],
  ['Http2Error: closed', 'Http3Error: closed'],
])('keeps "%s" apart from "%s"', (left, right) => {
  expect(patternOfCause(left)).not.toBe(patternOfCause(right));
});
