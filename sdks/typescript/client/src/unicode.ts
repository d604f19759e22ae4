// `slice` and the tokens of a model can cut a character such as an emoji between its two UTF-16 units. UTF-8 has no
// encoding for such a lone surrogate.

import { stringifyJson } from './json.js';

/** `JSON.stringify` escapes only lone surrogates. An escaped backslash is matched so that it can't start an escape. */
const SURROGATE_ESCAPE = /\\\\|\\ud[89a-f][\da-f]{2}/g;

/** Encodes a value as JSON, with U+FFFD in place of lone surrogates, as `TextEncoder` does. */
export function wellFormedJson(value: object): string {
  const json = stringifyJson(value);
  if (!json.includes('\\ud')) return json;
  return json.replace(SURROGATE_ESCAPE, (escape) => (escape === '\\\\' ? escape : '\ufffd'));
}

export const hasLoneSurrogate = (text: string): boolean => /\p{Surrogate}/u.test(text);

/** Whether a text ends with the first half of a character. */
export const endsInsideCharacter = (text: string): boolean => /[\ud800-\udbff]/.test(text.slice(-1));

/** Returns the complete characters of a text that fit into a number of bytes of UTF-8. */
export function beginningOf(text: string, bytes: number): string {
  return text.slice(0, new TextEncoder().encodeInto(text, new Uint8Array(bytes)).read);
}
