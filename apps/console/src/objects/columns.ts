import type { StoredObject } from '#client';
import { clipped, firstKeys, isRecord, member, preview } from '../values/json';

/** Widths in characters: of the widest cell, and of the space between two columns. */
const CELL = 26;
const GAP = 4;

export interface Columns {
  readonly tags: readonly string[];
  /** Without fields, one column shows the whole body. */
  readonly fields: readonly string[];
  readonly hasType: boolean;
}

export const cellText = (value: unknown): string =>
  typeof value === 'string' ? clipped(value, 80) : preview(value);

/** Chooses the columns for a page of objects. `isNarrow` leaves room for the panel. */
export function chooseColumns(
  objects: readonly StoredObject[],
  current: Columns | undefined,
  isNarrow: boolean,
): Columns {
  return {
    tags: fittingKeys(
      objects.map(({ tags }) => tags),
      current?.tags ?? [],
      isNarrow ? 16 : 36,
    ),
    fields: fittingKeys(
      objects.map(({ body }) => body),
      current?.fields ?? [],
      isNarrow ? 36 : 100,
    ),
    hasType: !isNarrow && objects.some(({ type }) => type !== 'object'),
  };
}

/**
 * Fills a width with keys, preferring frequent ones with short values. Current columns stay while any row has them, so
 * the table is stable during changes.
 */
function fittingKeys(values: readonly unknown[], current: readonly string[], room: number): string[] {
  const found = new Map<string, { rows: number; width: number }>();
  for (const value of values.filter(isRecord)) {
    for (const key of firstKeys(value, 30)) {
      const { rows, width } = found.get(key) ?? { rows: 0, width: key.length };
      found.set(key, {
        rows: rows + 1,
        width: Math.min(CELL, Math.max(width, cellText(member(value, key)).length)),
      });
    }
  }
  const best = [...found]
    .sort(([, left], [, right]) => right.rows / right.width - left.rows / left.width)
    .map(([key]) => key);
  const chosen: string[] = [];
  for (const key of new Set([...current.filter((one) => found.has(one)), ...best])) {
    const width = found.get(key)!.width + GAP;
    if (width > room && chosen.length > 0) continue;
    chosen.push(key);
    room -= width;
  }
  return chosen;
}
