// Stored values can have megabytes, 256 levels and keys such as `__proto__`. All results here have a bounded size.
import { JsonNumber } from '#client';

export const isContainer = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !(value instanceof JsonNumber);

export const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  isContainer(value) && !Array.isArray(value);

export const member = (value: unknown, key: string): unknown =>
  isContainer(value) && Object.hasOwn(value, key) ? value[key] : undefined;

export const firstKeys = (value: object, limit: number): string[] =>
  Object.keys(Array.isArray(value) ? value.slice(0, limit) : value).slice(0, limit);

export const clipped = (text: string, length: number): string =>
  text.length > length ? `${text.slice(0, Math.max(0, length))}…` : text;

/** A 128-bit integer is never cut. */
const NUMBER_CHARACTERS = 40;

/** A value on one line of about `length` characters. */
export function preview(value: unknown, length = 80): string {
  if (value instanceof JsonNumber) return clipped(value.text, Math.max(length, NUMBER_CHARACTERS));
  if (!isContainer(value))
    return JSON.stringify(typeof value === 'string' ? clipped(value, length) : value) ?? '';
  const isArray = Array.isArray(value);
  let text = '';
  for (const key of firstKeys(value, Math.max(1, length))) {
    if (text !== '') text += ', ';
    if (text.length >= length) {
      text += '…';
      break;
    }
    if (!isArray) text += `${clipped(key, 30)}: `;
    text += preview(value[key], length - text.length - 2);
  }
  return isArray ? `[${text}]` : `{${text}}`;
}

/** A changed field. A side is `undefined` if the field is absent there. */
export interface Difference {
  readonly path: string;
  readonly before: unknown;
  readonly after: unknown;
}

/** Returns the first `limit` fields in which two values differ. */
export function differences(left: unknown, right: unknown, limit: number): Difference[] {
  const found: Difference[] = [];
  const compare = (before: unknown, after: unknown, path: string): void => {
    if (Array.isArray(before) && Array.isArray(after)) {
      for (let at = 0; at < Math.max(before.length, after.length) && found.length < limit; at++)
        if (before[at] !== after[at]) compare(before[at], after[at], `${path}[${at}]`);
    } else if (isRecord(before) && isRecord(after)) {
      const added = Object.keys(after).filter((key) => !Object.hasOwn(before, key));
      for (const key of Object.keys(before).concat(added)) {
        if (found.length >= limit) return;
        compare(member(before, key), member(after, key), `${path && `${path}.`}${clipped(key, 60)}`);
      }
    } else if (!isSameScalar(before, after)) found.push({ path, before, after });
  };
  compare(left, right, '');
  return found;
}

const isSameScalar = (left: unknown, right: unknown): boolean =>
  left instanceof JsonNumber && right instanceof JsonNumber ? left.text === right.text : left === right;

/** Previews of both sides. Long texts begin shortly before their first difference. */
export function excerpts({ before, after }: Difference, length: number): readonly [string, string] {
  if (typeof before === 'string' && typeof after === 'string') {
    let same = 0;
    while (same < before.length && before[same] === after[same]) same++;
    const rest = (text: string) => preview(`…${text.slice(same - length / 4)}`, length);
    if (same > length / 2) return [rest(before), rest(after)];
  }
  return [preview(before, length), preview(after, length)];
}
