// Splits the text of a stored object into its members, which stay text. Like all stored JSON, it must be valid and compact.
import { decodeUtf8 } from '#codec';

const QUOTE = 0x22;
const COMMA = 0x2c;
const BACKSLASH = 0x5c;
const OPEN_ARRAY = 0x5b;
const OPEN_OBJECT = 0x7b;
const CLOSE_ARRAY = 0x5d;
const CLOSE_OBJECT = 0x7d;

/** Names that `JSON.stringify` writes unchanged. */
const PLAIN_NAME = /^\w*$/;

/**
 * Calls `visit` for each member of the value at `open`, if that is an object. Returns the position behind the value. Slices of
 * one text cost much less than decoding each member from bytes.
 */
export function visitMembers(
  text: string,
  open: number,
  visit: (name: string, json: string) => void,
): number {
  if (text.charCodeAt(open) !== OPEN_OBJECT || text.charCodeAt(open + 1) !== QUOTE)
    return valueEnd(text, open);
  for (let at = open + 1; ;) {
    const nameEnd = stringEnd(text, at);
    const end = valueEnd(text, nameEnd + 1);
    const name = text.slice(at + 1, nameEnd - 1);
    visit(name.includes('\\') ? (JSON.parse(`"${name}"`) as string) : name, text.slice(nameEnd + 1, end));
    at = end + 1;
    if (text.charCodeAt(end) !== COMMA) return at;
  }
}

/** Returns the JSON text of each member of an object. */
export function fieldsAt(json: Uint8Array, start = 0): Map<string, string> {
  const fields = new Map<string, string>();
  visitMembers(decodeUtf8(json, start), 0, (name, value) => fields.set(name, value));
  return fields;
}

export function memberJson(name: string, json: string): string {
  return PLAIN_NAME.test(name) ? `"${name}":${json}` : `${JSON.stringify(name)}:${json}`;
}

export function jsonOfFields(fields: Iterable<readonly [name: string, json: string]>): string {
  return `{${Array.from(fields, ([name, json]) => memberJson(name, json)).join(',')}}`;
}

function stringEnd(text: string, start: number): number {
  for (let at = text.indexOf('"', start + 1); at >= 0; at = text.indexOf('"', at + 1)) {
    let backslashes = 0;
    while (text.charCodeAt(at - 1 - backslashes) === BACKSLASH) backslashes++;
    if (backslashes % 2 === 0) return at + 1;
  }
  throw notJson();
}

function valueEnd(text: string, start: number): number {
  let depth = 0;
  for (let at = start; at < text.length;) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) {
      at = stringEnd(text, at);
      if (depth === 0) return at;
      continue;
    }
    const closes = code === CLOSE_OBJECT || code === CLOSE_ARRAY;
    if (depth === 0 && (closes || code === COMMA)) return at;
    if (code === OPEN_OBJECT || code === OPEN_ARRAY) depth++;
    else if (closes && --depth === 0) return at + 1;
    at++;
  }
  if (depth > 0) throw notJson();
  return text.length;
}

const notJson = (): Error => new Error('stored body is not valid JSON');
