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
    if (text !== undefined)
      parts.push(NEEDS_NO_ESCAPE.test(key) ? `"${key}":${text}` : `${JSON.stringify(key)}:${text}`);
  });
  return `{${parts.join(',')}}`;
}

/** This test takes a fraction of the time of `JSON.stringify`. */
const NEEDS_NO_ESCAPE = /^[\w .:/-]*$/;

/**
 * Returns parsed JSON in which each {@link JsonNumber} is its nearest double, and whether that has kept the decimal value of
 * every number. Only the arrays and objects that contain such a number are copied.
 */
export function toDoubles(written: unknown): { readonly value: unknown; readonly isExact: boolean } {
  let isExact = true;
  const convert = (value: unknown): unknown => {
    if (typeof value !== 'object' || value === null) return value;
    if (!(value instanceof JsonNumber))
      return Array.isArray(value) ? mapItems(value, convert) : mapMembers(value as Members, convert);
    isExact &&= value.survivesAsDouble;
    return value.double;
  };
  const value = convert(written);
  return { value, isExact };
}

type Members = Record<string, unknown>;

function mapItems(items: readonly unknown[], convert: (item: unknown) => unknown): readonly unknown[] {
  let copy: unknown[] | undefined;
  for (let at = 0; at < items.length; at++) {
    const item = convert(items[at]);
    if (item !== items[at]) (copy ??= items.slice())[at] = item;
  }
  return copy ?? items;
}

/** Lists the keys only once: for an object with many of them, that costs as much as parsing it. */
function mapMembers(members: Members, convert: (member: unknown) => unknown): Members {
  const keys = Object.keys(members);
  const values = keys.map((key) => members[key]);
  const converted = mapItems(values, convert);
  if (converted === values) return members;
  const copy: Members = {};
  keys.forEach((key, at) => setMember(copy, key, converted[at]));
  return copy;
}

/** Sets a member. Also works for `__proto__`, where an assignment would set the prototype. */
export function setMember(object: Members, key: string, value: unknown): void {
  if (key === '__proto__') {
    Object.defineProperty(object, key, { value, writable: true, enumerable: true, configurable: true });
  } else {
    object[key] = value;
  }
}

/** Returns parsed JSON in which each {@link JsonNumber} is its nearest double. */
export function withDoubles(value: unknown): unknown {
  return toDoubles(value).value;
}

/** Whether {@link withDoubles} keeps the decimal value of every number. */
export function isWithinDoubles(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return true;
  if (value instanceof JsonNumber) return value.survivesAsDouble;
  if (Array.isArray(value)) return value.every(isWithinDoubles);
  return Object.keys(value).every((key) => isWithinDoubles((value as Members)[key]));
}
