import { oneLine } from '../printable';

export type Row = readonly string[];

/** Formats rows as aligned columns, separated by two spaces. Each row takes one line, whatever its cells contain. */
export function table(given: readonly Row[]): string {
  const rows = given.map((row) => row.map(oneLine));
  const widths = (rows[0] ?? []).map((_, column) =>
    rows.reduce((width, row) => Math.max(width, (row[column] ?? '').length), 0),
  );
  return rows
    .map(
      (row) =>
        `${row
          .map((cell, column) => cell.padEnd(widths[column] ?? 0))
          .join('  ')
          .trimEnd()}\n`,
    )
    .join('');
}
