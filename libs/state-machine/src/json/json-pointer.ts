import { JsonNumber } from '#contracts';

/** A parsed JSON Pointer (RFC 6901): the member names and array indexes that lead to a value. */
export type JsonPointer = readonly string[];

/** Parses a JSON Pointer. Returns `undefined` if `text` is malformed. */
export function parseJsonPointer(text: string): JsonPointer | undefined {
  if (text === '') return [];
  if (!text.startsWith('/') || /~(?![01])/.test(text)) return undefined;
  return text
    .slice(1)
    .split('/')
    .map((token) => token.replaceAll('~1', '/').replaceAll('~0', '~'));
}

const INDEX = /^(?:0|[1-9]\d{0,14})$/;

/** Returns the array index of a pointer's token, or `undefined` if it has a sign or a leading zero. */
export function arrayIndex(token: string): number | undefined {
  return INDEX.test(token) ? Number(token) : undefined;
}

/** A JSON object as parsed by `JSON.parse`. `__proto__` is a key like any other, and always an own property. */
export type JsonObject = Record<string, unknown>;

export function isJsonObject(value: unknown): value is JsonObject {
  return (
    typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof JsonNumber)
  );
}

export function memberOf(object: JsonObject, key: string): unknown {
  return Object.hasOwn(object, key) ? object[key] : undefined;
}
