import { readableLine } from './readable-log';

const line = (record: object) =>
  readableLine(
    JSON.stringify({ level: 'warn', time: new Date(2026, 0, 2, 14, 3, 7).toISOString(), ...record }),
  );

test('shows the local time, the level, the message and the fields', () => {
  expect(line({ msg: 'disk is slow', seconds: 3, path: '/a', why: 'two words', ids: [1] })).toBe(
    '14:03:07 warn  disk is slow seconds=3 path=/a why="two words" ids=[1]\n',
  );
});

test('shows a stack only for errors', () => {
  const record = { msg: 'failed', err: { message: 'gone', stack: 'Error: gone\n    at f (a.js:1:1)' } };
  expect(line(record)).toBe('14:03:07 warn  failed error=gone\n');
  expect(line({ ...record, level: 'error' })).toBe('14:03:07 error failed error=gone\n    at f (a.js:1:1)\n');
});

test('escapes control characters', () => {
  expect(line({ msg: 'a\nb', id: '\u001b[2J\u202e' })).toBe(
    '14:03:07 warn  a\\u000ab id=\\u001b[2J\\u202e\n',
  );
});
