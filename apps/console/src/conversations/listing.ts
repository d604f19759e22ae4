// One list for all formats of a namespace.
import type { Namespace, Page } from '#client';
import type { ListOptions, Summary } from './decoder';
import { type FormatName, FORMATS } from './decoders';
import { withRuns } from './runs/rows';
import { threadsOfChildren } from './runs/threads';

/** Pages of a scan can be empty. After this many, the user decides whether to continue. */
const ROUNDS = 10;

/** The next page of a format, and the commit position below which its rows haven't been shown. */
interface Position {
  readonly name: FormatName;
  readonly cursor?: string;
  readonly below?: number;
}

/** Returns about `pageSize` rows, the latest activity first. */
export async function listConversations(
  objects: Namespace,
  formats: readonly FormatName[],
  options: ListOptions,
): Promise<Page<Summary>> {
  let positions = options.cursor
    ? (JSON.parse(options.cursor) as Position[])
    : formats.map((name): Position => ({ name }));
  const rows = new Map<string, Summary>();
  for (let round = 0; round < ROUNDS && positions.length > 0 && rows.size < options.pageSize / 2; round++) {
    const pages = await Promise.all(
      positions.map(async ({ name, cursor, below = Infinity }) => {
        const { items, nextCursor } = await (
          await FORMATS[name].load()
        ).list(objects, { ...options, cursor });
        return { name, cursor, nextCursor, items: items.filter(({ seq }) => seq < below) };
      }),
    );
    // Rows below this position must wait, because the next page of another format may have newer ones.
    const below = Math.max(
      0,
      ...pages.map(({ items, nextCursor }) => (nextCursor && items.at(-1)?.seq) || 0),
    );
    const found = pages.flatMap(({ items }) => items).filter(({ seq }) => seq >= below);
    // The parent's conversation shows its children. A filter lists them, because the parent has another status.
    const hidden = await threadsOfChildren(objects, options.status ? [] : found.map(({ id }) => id));
    for (const row of found) if (!hidden.has(row.id) && !rows.has(row.key)) rows.set(row.key, row);
    positions = pages.flatMap(({ name, cursor, nextCursor, items }) => {
      if (items.some(({ seq }) => seq < below)) return { name, cursor, below };
      return nextCursor ? { name, cursor: nextCursor } : [];
    });
  }
  const items = (await joined(objects, formats, [...rows.values()], options)).sort((a, b) => b.seq - a.seq);
  return { items, nextCursor: positions.length > 0 ? JSON.stringify(positions) : undefined };
}

export async function searchConversations(
  objects: Namespace,
  formats: readonly FormatName[],
  words: string,
  options: ListOptions,
): Promise<Page<Summary>> {
  const found = await Promise.all(
    formats.map(async (name) => (await FORMATS[name].load()).search(objects, words, options)),
  );
  const items = await joined(objects, formats, found.flat().slice(0, options.pageSize), options);
  return { items, nextCursor: undefined };
}

async function joined(
  objects: Namespace,
  formats: readonly FormatName[],
  rows: Summary[],
  { status, cursor }: ListOptions,
): Promise<Summary[]> {
  if (!formats.includes('runs')) return rows;
  // A thread has a position for each run and for its messages. An earlier page has listed it at the newest one.
  return (await withRuns(objects, rows)).flatMap(({ row, seen }) =>
    (status ? row.status === status : !cursor || row.seq === seen) ? row : [],
  );
}
