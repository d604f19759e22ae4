import { type StoredObject, stringifyJson } from '#client';
import { shortened, table } from '../cluster/table';
import { oneLine } from '../printable';
import type { Terminal } from '../terminal';

/** Prints one JSON value per line, for programs. */
export function printJson(terminal: Terminal, value: unknown): void {
  terminal.out(`${stringifyJson(value)}\n`);
}

/** Renames the fields of an SDK's value to those of the HTTP API, such as `dueAt` to `due_at`. Nested values stay. */
export function withWireNames(value: object): Record<string, unknown> {
  const wireName = (name: string): string => name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [wireName(name), field]));
}

const GAP = '  ';

/** Prints objects as a table. */
export function printObjects(terminal: Terminal, objects: readonly StoredObject[]): void {
  if (objects.length === 0) {
    terminal.err('no objects found\n');
    return;
  }
  printTable(
    terminal,
    ['ID', 'TYPE', 'VERSION', 'TAGS', 'BODY'],
    objects.map(({ id, type, commit_seq: seq, tags, body }) => [
      id,
      type,
      `${seq}`,
      Object.entries(tags)
        .map(([name, value]) => `${name}=${value}`)
        .join(',') || '-',
      shortened(stringifyJson(body)),
    ]),
  );
}

/** Prints all fields of one object. */
export function printObject(terminal: Terminal, object: object): void {
  const rows = Object.entries(object).map(([name, value]) => [
    oneLine(name),
    // Only a text body may take several lines, which are indented.
    typeof value !== 'string' ? stringifyJson(value, 2) : name === 'body' ? value : oneLine(value),
  ]);
  const width = Math.max(...rows.map(([name = '']) => name.length));
  for (const [name = '', value = ''] of rows) {
    const lines = value.split('\n');
    terminal.out(`${name.padEnd(width)}${GAP}${lines.join(`\n${' '.repeat(width + GAP.length)}`)}\n`);
  }
}

export function printTable(
  terminal: Terminal,
  head: readonly string[],
  rows: readonly (readonly string[])[],
): void {
  terminal.out(table([head, ...rows]));
}
