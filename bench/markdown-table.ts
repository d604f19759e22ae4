/** Formats a table as Prettier does, so that it can be pasted into a document. The first row is the header. */
export function markdownTable(rows: readonly (readonly string[])[]): string {
  const [header = [], ...body] = rows;
  const widths = header.map((_, column) => Math.max(3, ...rows.map((row) => row[column]?.length ?? 0)));
  const lineOf = (row: readonly string[]): string =>
    `| ${widths.map((width, column) => (row[column] ?? '').padEnd(width)).join(' | ')} |`;
  const rule = widths.map((width) => '-'.repeat(width));
  return `\n${[header, rule, ...body].map(lineOf).join('\n')}\n`;
}

/** Formats a figure with separators of thousands; a missing one is an empty cell. */
export function cell(figure: number | undefined, digits = 0): string {
  return (
    figure?.toLocaleString('en-US', { minimumFractionDigits: digits, maximumFractionDigits: digits }) ?? ''
  );
}
