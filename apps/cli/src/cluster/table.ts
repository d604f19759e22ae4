import { oneLine } from '../printable';

export type Row = readonly string[];

const GAP = '  ';
/** A column is not narrowed below this, even if the table doesn't fit. */
const LEAST_CHARACTERS = 8;

/**
 * Formats rows as aligned columns. Each row takes one line, whatever its cells contain. On a terminal, the widest columns
 * are shortened until the table fits.
 */
export function table(given: readonly Row[], columns = process.stdout.columns || Infinity): string {
  const rows = given.map((row) => row.map(oneLine));
  const needed = (rows[0] ?? []).map((_, column) =>
    rows.reduce((width, row) => Math.max(width, (row[column] ?? '').length), 0),
  );
  const room = columns - GAP.length * (needed.length - 1);
  let limit = Math.min(Math.max(...needed), columns);
  while (limit > LEAST_CHARACTERS && needed.reduce((sum, width) => sum + Math.min(width, limit), 0) > room)
    limit--;
  const cellOf = (cell: string, column: number): string =>
    shortened(cell, limit).padEnd(Math.min(needed[column] ?? 0, limit));
  return rows.map((row) => `${row.map(cellOf).join(GAP).trimEnd()}\n`).join('');
}

export function shortened(text: string, characters = 80): string {
  if (text.length <= characters) return text;
  return `${text.slice(0, characters - 1).replace(/\p{Surrogate}$/u, '')}…`;
}
