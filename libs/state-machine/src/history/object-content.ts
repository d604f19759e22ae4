import { decodeUtf8 } from '#codec';
import { equalBytes } from '../store/key-map';
import { members } from '../json/json-spans';

/** The fields that a client can write. The others describe the version: its position, time and author. */
const CONTENT_FIELDS = ['type', 'body', 'tags', 'ttl_seconds', 'parents', 'not_before', 'attempts'];

/** Stands for the JSON of an object that doesn't exist. */
export const NO_OBJECT: Uint8Array = new Uint8Array(0);

/** Splits an object's JSON into the JSON of its fields, without parsing the body. */
export function fieldsOf(json: Uint8Array): ReadonlyMap<string, Uint8Array> {
  const fields = new Map<string, Uint8Array>();
  for (const { key, value } of members(json, 0))
    fields.set(decodeUtf8(json, key.start + 1, key.end - 1), json.subarray(value.start, value.end));
  return fields;
}

/** Returns the id in an object's JSON, which is its first field. */
export function idOfObject(json: Uint8Array): string {
  for (const { value } of members(json, 0))
    return JSON.parse(decodeUtf8(json, value.start, value.end)) as string;
  throw new Error('stored object without an id');
}

/** With `withExpiry`, a renewed time to live is a difference. */
export function hasSameContent(left: Uint8Array, right: Uint8Array, withExpiry = false): boolean {
  if (left.length === 0 || right.length === 0) return left.length === right.length;
  const [one, other] = [fieldsOf(left), fieldsOf(right)];
  const isSame = (name: string): boolean =>
    equalBytes(one.get(name) ?? NO_OBJECT, other.get(name) ?? NO_OBJECT);
  return CONTENT_FIELDS.every(isSame) && (!withExpiry || isSame('expires_at'));
}
