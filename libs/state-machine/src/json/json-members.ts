// Splits the text of a stored object into its members, which stay text. Like all stored JSON, it must be valid and compact.
import { decodeUtf8 } from '#codec';
import { isObjectAt, members, valueEnd } from './json-spans';

/** Names that `JSON.stringify` writes unchanged. */
const PLAIN_NAME = /^\w*$/;

/** Calls `visit` for each member of the value at `open`, if that is an object. Returns the position behind the value. */
export function visitMembers(
  json: Uint8Array,
  open: number,
  visit: (name: string, json: string) => void,
): number {
  const text = decodeUtf8(json, open);
  // Positions in ASCII text are those in its bytes, and slices cost much less than decoding each member.
  const isAscii = text.length === json.length - open;
  const textOf = (start: number, end: number): string =>
    isAscii ? text.slice(start - open, end - open) : decodeUtf8(json, start, end);
  let end: number | undefined;
  for (const { key, value } of members(json, open)) {
    const name = textOf(key.start + 1, key.end - 1);
    visit(name.includes('\\') ? (JSON.parse(`"${name}"`) as string) : name, textOf(value.start, value.end));
    end = value.end + 1;
  }
  return end ?? valueEnd(json, open);
}

/** Returns the JSON text of each member of an object. */
export function fieldsAt(json: Uint8Array, start = 0): Map<string, string> {
  const fields = new Map<string, string>();
  if (isObjectAt(json, start)) visitMembers(json, start, (name, value) => fields.set(name, value));
  return fields;
}

export function memberJson(name: string, json: string): string {
  return PLAIN_NAME.test(name) ? `"${name}":${json}` : `${JSON.stringify(name)}:${json}`;
}

export function jsonOfFields(fields: Iterable<readonly [name: string, json: string]>): string {
  return `{${Array.from(fields, ([name, json]) => memberJson(name, json)).join(',')}}`;
}
