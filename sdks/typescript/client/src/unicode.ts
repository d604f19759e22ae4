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

const ENCODER = new TextEncoder();
/** V8 keeps arrays up to this length on its own heap. */
const SHORT_TEXT = 64;

/** Encodes text as UTF-8. For a model's token, the encoder would spend most of its time on allocating the result. */
export function utf8Of(text: string): Uint8Array {
  if (text.length > SHORT_TEXT) return ENCODER.encode(text);
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code > 0x7f) return ENCODER.encode(text);
    bytes[at] = code;
  }
  return bytes;
}
