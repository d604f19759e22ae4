import { ByteWriter } from '#codec';
import { valueEnd } from '../json/json-spans';

const COMMA = 0x2c;
const OPEN_ARRAY = 0x5b;
const CLOSE_ARRAY = 0x5d;
const SPACE = 0x20;

/**
 * Converts the valid JSON text of an append to the stored form: messages that each end with a comma. The elements of an
 * array are separate messages. The result is empty for an empty array.
 */
export function toMessages(json: Uint8Array): Uint8Array {
  const writer = new ByteWriter(json.length + 1);
  const add = (start: number, end: number): void => {
    writer.copy(json, start, end);
    writer.u8(COMMA);
  };
  let at = skipSpace(json, 0);
  if (json[at] !== OPEN_ARRAY) {
    let end = json.length;
    while ((json[end - 1] ?? COMMA) <= SPACE) end--;
    add(at, end);
    return writer.finish();
  }
  at = skipSpace(json, at + 1);
  while (json[at] !== CLOSE_ARRAY) {
    const end = valueEnd(json, at);
    add(at, end);
    at = skipSpace(json, end);
    if (json[at] === COMMA) at = skipSpace(json, at + 1);
  }
  return writer.finish();
}

function skipSpace(json: Uint8Array, start: number): number {
  let at = start;
  while ((json[at] ?? COMMA) <= SPACE) at++;
  return at;
}

/** Yields each message, with its comma. */
export function* splitMessages(messages: Uint8Array): Generator<Uint8Array> {
  for (let at = 0; at < messages.length;) yield messages.subarray(at, (at = valueEnd(messages, at) + 1));
}

export function countMessages(messages: Uint8Array): number {
  let count = 0;
  for (let at = 0; at < messages.length; at = valueEnd(messages, at) + 1) count++;
  return count;
}

/** Returns the length of the first `count` messages; `undefined` if there are fewer. */
export function lengthOfMessages(messages: Uint8Array, count: number): number | undefined {
  let at = 0;
  for (let left = count; left > 0; left--) {
    if (at >= messages.length) return undefined;
    at = valueEnd(messages, at) + 1;
  }
  return at;
}

/** Whether a message begins or ends at this position. */
export function isBetweenMessages(messages: Uint8Array, position: number): boolean {
  let at = 0;
  while (at < position) at = valueEnd(messages, at) + 1;
  return at === position;
}
