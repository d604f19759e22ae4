import { JsonNumber, stringifyUnlessRounded } from './json-number';
import { scanJson } from './json-scan';
import { withWrittenNumbers } from './written-numbers';

/** Like `JSON.parse`, but a number that JavaScript would print differently becomes a {@link JsonNumber}. */
export function parseExactJson(text: string): unknown {
  const value: unknown = JSON.parse(text);
  return withWrittenNumbers(value, text, scanJson(text));
}

/** Like `JSON.stringify` for parsed JSON, but writes the text of each {@link JsonNumber}. */
export function stringifyExactJson(value: unknown): string {
  return stringifyUnlessRounded(value) ?? (written(value) as string);
}

/** Returns `undefined` for a value without a {@link JsonNumber}, which `JSON.stringify` writes faster. */
function written(value: unknown): string | undefined {
  if (typeof value !== 'object' || value === null) return undefined;
  if (value instanceof JsonNumber) return value.text;
  return Array.isArray(value) ? writtenArray(value) : writtenObject(value as Record<string, unknown>);
}

function writtenArray(items: readonly unknown[]): string | undefined {
  let parts: string[] | undefined;
  let from = 0;
  for (let at = 0; at <= items.length; at++) {
    const text = written(items[at]);
    if (text === undefined && (at < items.length || !parts)) continue;
    parts ??= [];
    if (at > from) parts.push(JSON.stringify(items.slice(from, at)).slice(1, -1));
    if (text !== undefined) parts.push(text);
    from = at + 1;
  }
  return parts && `[${parts.join(',')}]`;
}

function writtenObject(members: Readonly<Record<string, unknown>>): string | undefined {
  const keys = Object.keys(members);
  const texts = keys.map((key) => written(members[key]));
  if (texts.every((text) => text === undefined)) return undefined;
  const parts: string[] = [];
  keys.forEach((key, at) => {
    const text = texts[at] ?? JSON.stringify(members[key]);
    if (text !== undefined) parts.push(`${JSON.stringify(key)}:${text}`);
  });
  return `{${parts.join(',')}}`;
}

/** Returns a copy of parsed JSON in which each {@link JsonNumber} is its nearest double. */
export function withDoubles(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (value instanceof JsonNumber) return value.double;
  if (Array.isArray(value)) return value.map(withDoubles);
  return Object.fromEntries(Object.entries(value).map(([key, member]) => [key, withDoubles(member)]));
}

/** Whether {@link withDoubles} keeps the decimal value of every number. */
export function isWithinDoubles(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return true;
  return value instanceof JsonNumber ? value.survivesAsDouble : Object.values(value).every(isWithinDoubles);
}
