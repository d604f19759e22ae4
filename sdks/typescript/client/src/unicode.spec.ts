import { utf8Of } from './unicode.js';

test.each(['', 'token \x7f', 'a\x80', 'é€😀', 'a\ud83d', 'a'.repeat(65)])(
  'encodes %j as TextEncoder does',
  (text) => {
    expect([...utf8Of(text)]).toEqual([...new TextEncoder().encode(text)]);
  },
);
