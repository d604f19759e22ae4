import { decodeSharedKey } from './signing-key';

// Goal: a key means the same bytes however its lines are wrapped, and other text never becomes a part of it.

const KEY = Buffer.alloc(128, 'key?>');
const TEXT = KEY.toString('base64');
const wrapped = (width: number, end: string): string =>
  TEXT.replace(new RegExp(`.{1,${width}}`, 'g'), `$&${end}`);

test.each([
  ['openssl', wrapped(64, '\n')],
  ['base64 on Windows', wrapped(76, '\r\n')],
  ['folded YAML', wrapped(64, ' ')],
  ['base64url', KEY.toString('base64url')],
])('reads the key of %s', (_, text) => expect(decodeSharedKey(text)).toEqual(KEY));

test.each([
  ['a title', `production\n${TEXT}`],
  ['two keys', `${TEXT}\n${TEXT}`],
  ['a word after the key', `${KEY.toString('base64url')} old`],
  ['a passphrase', 'correct horse battery staple correct horse battery staple'],
  ['31 bytes', KEY.toString('base64', 0, 31)],
])('rejects %s', (_, text) => expect(decodeSharedKey(text)).toBeUndefined());
