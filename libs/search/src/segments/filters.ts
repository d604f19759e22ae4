// The keys by which a segment applies the filter of a search without reading its objects.
import { encodeUtf8 } from '#codec';
import { type QueryRequest, stringifyExactJson, type Tags, type WhereCondition } from '#contracts';
import { meets } from '#state-machine';
import { isRecord } from '../bodies';
import { Dictionary } from './dictionary';
import type { Segment } from './segment';

export type SearchFilter = Pick<QueryRequest, 'tags' | 'type' | 'prefix' | 'where'>;

/** Limits of the fields that are recorded for an object. A search reads the object to compare any other. */
const FIELDS = 32;
const FIELD_DEPTH = 4;
const PATH_CHARACTERS = 128;
const VALUE_CHARACTERS = 64;
/** The key of the rows whose fields are not all recorded. */
const INCOMPLETE = '';
/** The result of a condition besides 0 and 1. Its lowest bit keeps the row. */
const UNKNOWN = 3;

export function labelKeys(type: string | undefined, tags: Tags = {}): readonly string[] {
  const labels = [...(type === undefined ? [] : [[type]]), ...Object.entries(tags)];
  return labels.map((label) => JSON.stringify(label));
}

/** Returns a key for each member of a body: its path, followed by its value if that is short and no object. */
export function fieldKeys(body: unknown): readonly string[] {
  const keys: string[] = [];
  const visit = (value: unknown, path: readonly string[]): boolean =>
    !isRecord(value) ||
    path.length === FIELD_DEPTH ||
    Object.keys(value).every((name) => {
      const inner = [...path, name];
      const key = JSON.stringify(inner);
      if (keys.length === FIELDS || key.length > PATH_CHARACTERS) return false;
      keys.push(key + shortJson(value[name]));
      return visit(value[name], inner);
    });
  return visit(body, []) ? keys : [...keys, INCOMPLETE];
}

function shortJson(value: unknown): string {
  const isLong = (typeof value === 'string' || Array.isArray(value)) && value.length > VALUE_CHARACTERS;
  const json = isLong || isRecord(value) ? '' : stringifyExactJson(value);
  return json.length > VALUE_CHARACTERS ? '' : json;
}

/** Returns `false` if the ids or labels of a segment show at once that none of its rows passes a filter. */
export function mayPass(segment: Segment, { prefix = '', type, tags }: SearchFilter): boolean {
  const [start, end] = prefix ? new Dictionary(segment, 'ids').range(encodeUtf8(prefix)) : [0, 1];
  const hasLabel = (key: string): boolean =>
    new Dictionary(segment, 'labels').postingsOf(encodeUtf8(key)).length > 0;
  return start < end && labelKeys(type, tags).every(hasLabel);
}

/** Clears the rows that fail a filter. Returns `false` if only their objects can show that the others meet its `where`. */
export function applyFilter(segment: Segment, filter: SearchFilter, rows: Uint8Array): boolean {
  const keepOnly = (postings: Uint32Array): void => {
    for (let at = 0; at < postings.length; at++) rows[postings[at]!]! <<= 1;
    for (let row = 0; row < rows.length; row++) rows[row]! >>= 1;
  };
  if (filter.prefix) {
    const ids = new Dictionary(segment, 'ids');
    const [start, end] = ids.range(encodeUtf8(filter.prefix));
    if (end - start < ids.size) keepOnly(ids.postingsAt(start, end));
  }
  for (const key of labelKeys(filter.type, filter.tags))
    keepOnly(new Dictionary(segment, 'labels').postingsOf(encodeUtf8(key)));
  return (filter.where ?? []).map((condition) => applyCondition(segment, condition, rows)).every(Boolean);
}

/** Compares each distinct value of the field once. */
function applyCondition(segment: Segment, condition: WhereCondition, rows: Uint8Array): boolean {
  const { path } = condition;
  if (path.length === 0 || path.length > FIELD_DEPTH || path.some((step) => typeof step === 'number'))
    return false;
  const onValue = [{ ...condition, path: ['v'] }];
  const holds = (json: string): number => Number(meets(encodeUtf8(json), 0, onValue));
  const fields = new Dictionary(segment, 'fields');
  const results = new Uint8Array(rows.length).fill(holds('{}'));
  for (const row of fields.postingsOf(encodeUtf8(INCOMPLETE))) results[row] = UNKNOWN;
  const prefix = JSON.stringify(path);
  for (let [at, end] = fields.range(encodeUtf8(prefix)); at < end; at++) {
    const postings = fields.postingsAt(at);
    if (!postings.some((row) => rows[row] === 1)) continue;
    const value = fields.keyAt(at).slice(prefix.length);
    const result = value === '' ? UNKNOWN : holds(`{"v":${value}}`);
    for (const row of postings) results[row] = result;
  }
  let isDecided = true;
  for (let row = 0; row < rows.length; row++) {
    rows[row]! &= results[row]!;
    if (rows[row] === 1 && results[row] === UNKNOWN) isDecided = false;
  }
  return isDecided;
}
