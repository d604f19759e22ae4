import { compareBytes, prefixEnd } from '#codec';
import type { WhereCondition } from '#contracts';
import { fieldKey, fieldPrefix } from '../store/keys';
import type { KeyRange } from '../store/state-reader';
import { type FieldIndex, isSamePath } from '../rows/field-indexes';
import { fieldValue, kindBytes } from '../rows/field-value';

/** The index rows that contain every object matching some of a query's conditions. */
export interface FieldSource {
  readonly index: FieldIndex;
  /**
   * `values`: one key prefix for each requested value; the rows of a prefix are in id order. `span`: a range of
   * values, whose rows are in the order of the values.
   */
  readonly rows:
    | { readonly kind: 'values'; readonly prefixes: readonly Uint8Array[] }
    | { readonly kind: 'span'; readonly range: KeyRange };
  /**
   * Conditions that select the rows, so that they don't count as a scan. They are still evaluated for each object,
   * because neighbouring integers beyond 2^53 share their rows.
   */
  readonly covered: ReadonlySet<WhereCondition>;
}

const NO_ID = new Uint8Array(0);

/**
 * Returns a source for each complete index that can serve the query. `ne` and `exists: false` have none, because
 * objects without the value have no rows.
 */
export function fieldSources(
  ns: number,
  indexes: readonly FieldIndex[],
  where: readonly WhereCondition[],
): FieldSource[] {
  const sources: FieldSource[] = [];
  for (const index of indexes) {
    if (index.state !== 'ready') continue;
    const about = where.filter(({ path }) => isSamePath(path, index.path));
    const source = valuesOf(ns, index, about) ?? spanOf(ns, index, about);
    if (source) sources.push(source);
  }
  return sources;
}

/** Returns the paths of conditions whose index is still being built. */
export function buildingPaths(indexes: readonly FieldIndex[], where: readonly WhereCondition[]): string[] {
  const building = indexes.filter(({ state }) => state === 'building');
  const texts = where.filter(({ path }) => building.some((index) => isSamePath(path, index.path)));
  return [...new Set(texts.map(({ text }) => text))];
}

function valuesOf(ns: number, index: FieldIndex, about: readonly WhereCondition[]): FieldSource | undefined {
  // `eq` requests the fewest values. One condition is enough, because the others are compared.
  const condition =
    about.find(({ operator }) => operator === 'eq') ?? about.find(({ operator }) => operator === 'in');
  if (condition === undefined) return undefined;
  const { operator, value } = condition;
  const values = (operator === 'eq' ? [value] : (value as readonly unknown[])).map(fieldValue);
  const prefixes: Uint8Array[] = [];
  for (const { bytes } of values) {
    const prefix = fieldKey(ns, index.number, bytes, NO_ID);
    // Equal values, such as 1 and 1.0, and long strings with the same beginning share their rows.
    if (!prefixes.some((known) => compareBytes(known, prefix) === 0)) prefixes.push(prefix);
  }
  const isExact = values.every((one) => one.isExact);
  return { index, rows: { kind: 'values', prefixes }, covered: new Set(isExact ? [condition] : []) };
}

function spanOf(ns: number, index: FieldIndex, about: readonly WhereCondition[]): FieldSource | undefined {
  const whole = fieldPrefix(ns, index.number);
  let gte = whole;
  let lt = prefixEnd(whole);
  const covered = new Set<WhereCondition>();
  let isBounded = false;
  for (const condition of about) {
    const { operator, value } = condition;
    if (operator === 'exists' && value === true) {
      isBounded = true;
      covered.add(condition);
      continue;
    }
    if (operator !== 'gt' && operator !== 'gte' && operator !== 'lt' && operator !== 'lte') continue;
    isBounded = true;
    const bound = value as number | string;
    const { bytes, isExact } = fieldValue(bound);
    const at = fieldKey(ns, index.number, bytes, NO_ID);
    // Values are only ordered within their type.
    const kind = fieldKey(ns, index.number, kindBytes(bound), NO_ID);
    // Rows contain only the beginning of long strings, and the nearest double of large integers. The rows of such a
    // bound are therefore always included, for every operator.
    const isLarge = typeof bound === 'number' && Math.abs(bound) > Number.MAX_SAFE_INTEGER;
    const isAfter =
      isExact && !isLarge ? operator === 'gt' || operator === 'lte' : operator === 'lt' || operator === 'lte';
    const edge = isAfter ? prefixEnd(at) : at;
    const isLower = operator === 'gt' || operator === 'gte';
    gte = later(gte, isLower ? edge : kind);
    lt = earlier(lt, isLower ? prefixEnd(kind) : edge);
    if (isExact) covered.add(condition);
  }
  return isBounded ? { index, rows: { kind: 'span', range: { gte, lt } }, covered } : undefined;
}

function later(left: Uint8Array, right: Uint8Array): Uint8Array {
  return compareBytes(left, right) < 0 ? right : left;
}

function earlier(left: Uint8Array, right: Uint8Array): Uint8Array {
  return compareBytes(left, right) < 0 ? left : right;
}
