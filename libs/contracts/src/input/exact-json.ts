import { JsonNumber } from './json-number';
import { type JsonScan, scanJson } from './json-scan';

type Members = Record<string, unknown>;

/** Like `JSON.parse`, but a number that JavaScript would print differently becomes a {@link JsonNumber}. */
export function parseExactJson(text: string): unknown {
  const value: unknown = JSON.parse(text);
  return withWrittenNumbers(value, text, scanJson(text));
}

/**
 * Replaces the scanned numbers in `value`, the result of `JSON.parse`, in place. With `within`, only numbers inside
 * members with these names are replaced.
 *
 * Node 20 doesn't expose the text of numbers. So the text is parsed again with these numbers in quotes: a string at the
 * position of a number is that number's text.
 */
export function withWrittenNumbers(
  value: unknown,
  text: string,
  { numbers }: JsonScan,
  within?: ReadonlySet<string>,
): unknown {
  if (numbers.length === 0) return value;
  const pieces: string[] = [];
  let from = 0;
  for (const [start, end] of numbers) {
    pieces.push(text.slice(from, start), text.slice(start, end));
    from = end;
  }
  pieces.push(text.slice(from));
  return restored(value, JSON.parse(pieces.join('"')), within);
}

function restored(value: unknown, quoted: unknown, within: ReadonlySet<string> | undefined): unknown {
  if (typeof value === 'number')
    return typeof quoted === 'string' && !within ? new JsonNumber(quoted) : value;
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length; at++)
      value[at] = restored(value[at], (quoted as unknown[])[at], within);
  } else if (typeof value === 'object' && value !== null) {
    const members = value as Members;
    // An own `__proto__` is assigned like any other member.
    for (const key of Object.keys(members))
      members[key] = restored(members[key], (quoted as Members)[key], within?.has(key) ? undefined : within);
  }
  return value;
}

/** Like `JSON.stringify` for parsed JSON, but writes the text of each {@link JsonNumber}. */
export function stringifyExactJson(value: unknown): string {
  if (value instanceof JsonNumber) return value.text;
  const roundings = JsonNumber.roundings;
  const text = JSON.stringify(value);
  return roundings === JsonNumber.roundings ? text : written(value);
}

function written(value: unknown): string {
  if (value instanceof JsonNumber) return value.text;
  if (typeof value !== 'object' || value === null) return JSON.stringify(value) ?? 'null';
  if (Array.isArray(value)) return `[${value.map(written).join(',')}]`;
  const members = Object.entries(value).filter(([, member]) => member !== undefined);
  return `{${members.map(([key, member]) => `${JSON.stringify(key)}:${written(member)}`).join(',')}}`;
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
