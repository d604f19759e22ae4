import { decodeUtf8 } from '#codec';
import type { ChangeRow } from './change-row';
import { NO_VALUE } from '../store/format';
import { JsonPaths } from '../json/json-paths';
import { isContainerAt, isObjectAt } from '../json/json-spans';
import { fieldKey } from '../store/keys';
import type { Overlay } from '../store/overlay';
import type { FieldIndex } from './field-indexes';
import { fieldValue } from './field-value';

/** The namespace and object whose index rows are changed. */
export interface FieldRowsOf {
  readonly rows: Overlay;
  readonly ns: number;
  readonly id: Uint8Array;
}

/**
 * Updates the index rows of an object from one version to the next; `undefined` means no object. Also runs while an
 * index is being built: it may add rows of objects that the build has not reached yet, which is harmless, and it
 * never leaves a row of an old version.
 */
export function changeFieldRows(
  { rows, ns, id }: FieldRowsOf,
  indexes: readonly FieldIndex[],
  before: ChangeRow | undefined,
  after: ChangeRow | undefined,
): void {
  const [valuesBefore, valuesAfter] = [
    before && valuesOf(before, indexes),
    after && valuesOf(after, indexes),
  ];
  for (const [at, { number, state }] of indexes.entries()) {
    // Build commands remove the rows of a dropped index, and queries don't use it.
    if (state === 'dropping') continue;
    const [was, is] = [valuesBefore?.[at], valuesAfter?.[at]];
    if (was !== undefined) rows.delete(fieldKey(ns, number, fieldValue(was).bytes, id));
    if (is !== undefined) rows.put(fieldKey(ns, number, fieldValue(is).bytes, id), NO_VALUE);
  }
}

const PATHS = new WeakMap<readonly FieldIndex[], JsonPaths>();

/** Returns the value of each index in a version. A row only has the type of an array or object, so these are empty. */
function valuesOf({ json, body }: ChangeRow, indexes: readonly FieldIndex[]): readonly unknown[] {
  const paths = PATHS.get(indexes) ?? new JsonPaths(indexes.map(({ path }) => path));
  PATHS.set(indexes, paths);
  return paths.find(json, body.start).map((span): unknown => {
    if (span && isContainerAt(json, span.start)) return isObjectAt(json, span.start) ? {} : [];
    return span && JSON.parse(decodeUtf8(json, span.start, span.end));
  });
}
