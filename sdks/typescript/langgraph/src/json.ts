// The JSON form of values and filters.
import { parseJson, stringifyJson } from '@agentstate/client';

/** The server and Python's parser both limit the nesting, and a request adds some levels. */
const BODY_DEPTH = 128;
const SURROGATES = /\p{Surrogate}/gu;

export const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** Returns a copy with only the types of JSON, in which dates are strings. Throws for NaN and Infinity. */
export const asJson = (value: unknown, exactNumbers = false): unknown =>
  parseJson(stringifyJson(value), exactNumbers);

/** Converts sets to arrays and maps to objects, which JSON would show as empty. */
export function plain(value: unknown): unknown {
  if (value instanceof Set || Array.isArray(value)) return [...(value as Iterable<unknown>)].map(plain);
  if (value instanceof Map) return plain(Object.fromEntries(value));
  if (!isRecord(value) || Object.getPrototypeOf(value) !== Object.prototype) return value;
  return Object.fromEntries(Object.entries(value).map(([key, member]) => [key, plain(member)]));
}

export const jsonBytes = (value: unknown): number => Buffer.byteLength(stringifyJson(value));

export const isWellFormed = (text: string): boolean => text.search(SURROGATES) < 0;

/** Replaces each half of a character, which embedding models reject. */
export const wellFormed = (text: string): string => text.replace(SURROGATES, '\ufffd');

/** Whether the server stores this JSON value unchanged as a part of a request, apart from its size. */
export function fitsABody(value: unknown, depth = 1): boolean {
  if (typeof value === 'string') return isWellFormed(value);
  if (typeof value !== 'object' || value === null) return true;
  if (depth >= BODY_DEPTH) return false;
  return Object.entries(value).every(([key, member]) => isWellFormed(key) && fitsABody(member, depth + 1));
}

/** Orders texts by their code points, as the server and Python do. */
export const compareTexts = (left: string, right: string): number =>
  Buffer.compare(Buffer.from(left), Buffer.from(right));
