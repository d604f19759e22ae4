import { encodeUtf8 } from '#codec';
import type { SingularPath } from './singular-path';

const QUOTE = 0x22;
const COMMA = 0x2c;
const BACKSLASH = 0x5c;
const OPEN_ARRAY = 0x5b;
const OPEN_OBJECT = 0x7b;
const CLOSE_ARRAY = 0x5d;
const CLOSE_OBJECT = 0x7d;

/** Bytes `start` (inclusive) to `end` (exclusive) of compact JSON text. */
export interface JsonSpan {
  readonly start: number;
  readonly end: number;
}

export function isObjectAt(json: Uint8Array, start: number): boolean {
  return json[start] === OPEN_OBJECT;
}

export function isContainerAt(json: Uint8Array, start: number): boolean {
  return json[start] === OPEN_OBJECT || json[start] === OPEN_ARRAY;
}

/** Finds the value at a path inside the value at `start`, without parsing the JSON. */
export function findValue(json: Uint8Array, start: number, path: SingularPath): JsonSpan | undefined {
  let at: number | undefined = start;
  for (const step of path) {
    at = typeof step === 'number' ? elementAt(json, at, step) : memberAt(json, at, step);
    if (at === undefined) return undefined;
  }
  return { start: at, end: valueEnd(json, at) };
}

/**
 * Returns the start of a member's value. Compares the bytes of names, because stored names are encoded as by
 * `JSON.stringify`.
 */
export function memberAt(json: Uint8Array, open: number, name: string): number | undefined {
  if (!isObjectAt(json, open)) return undefined;
  const wanted = encodeUtf8(JSON.stringify(name));
  for (let at = open + 1; json[at] === QUOTE;) {
    const keyEnd = stringEnd(json, at);
    if (isNameAt(json, at, keyEnd, wanted)) return keyEnd + 1;
    const end = valueEnd(json, keyEnd + 1);
    at = json[end] === COMMA ? end + 1 : end;
  }
  return undefined;
}

/** Whether the string from `start` to `end` is `name`. Both include their quotes. */
export function isNameAt(json: Uint8Array, start: number, end: number, name: Uint8Array): boolean {
  if (end - start !== name.length) return false;
  // Names of one object tend to differ at their ends.
  for (let at = name.length - 2; at > 0; at--) if (json[start + at] !== name[at]) return false;
  return true;
}

/** Returns the start of an array element. Negative indexes count from the end. */
function elementAt(json: Uint8Array, open: number, index: number): number | undefined {
  if (json[open] !== OPEN_ARRAY || json[open + 1] === CLOSE_ARRAY) return undefined;
  const starts: number[] = [];
  for (let at = open + 1; ;) {
    if (starts.length === index) return at;
    starts.push(at);
    const end = valueEnd(json, at);
    if (json[end] !== COMMA) return starts.at(index < 0 ? index : starts.length);
    at = end + 1;
  }
}

/** Yields the members of the value at `open`, if it is an object. */
export function* members(json: Uint8Array, open: number): Iterable<{ key: JsonSpan; value: JsonSpan }> {
  if (!isObjectAt(json, open)) return;
  let at = open + 1;
  while (json[at] === QUOTE) {
    const keyEnd = stringEnd(json, at);
    const end = valueEnd(json, keyEnd + 1);
    yield { key: { start: at, end: keyEnd }, value: { start: keyEnd + 1, end } };
    at = json[end] === COMMA ? end + 1 : end;
  }
}

/** Returns the position after the string whose opening quote is at `start`. */
export function stringEnd(json: Uint8Array, start: number): number {
  let at = start + 1;
  // This is the hottest loop of a query. A comparison with the length in it takes half as long again.
  while ((json[at] ?? QUOTE) !== QUOTE) at += json[at] === BACKSLASH ? 2 : 1;
  if (json[at] === undefined) throw new Error('stored body is not valid JSON');
  return at + 1;
}

/** Returns the position after the value at `start`. */
export function valueEnd(json: Uint8Array, start: number): number {
  let depth = 0;
  let at = start;
  for (;;) {
    const byte = json[at];
    if (byte === undefined) throw new Error('stored body is not valid JSON');
    if (byte === QUOTE) {
      at = stringEnd(json, at);
      if (depth === 0) return at;
      continue;
    }
    const closes = byte === CLOSE_OBJECT || byte === CLOSE_ARRAY;
    if (depth === 0 && (closes || byte === COMMA)) return at;
    if (byte === OPEN_OBJECT || byte === OPEN_ARRAY) depth++;
    else if (closes && --depth === 0) return at + 1;
    at++;
  }
}
