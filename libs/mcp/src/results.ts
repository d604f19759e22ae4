import { type Page, type PageOptions, type Pages, stringifyJson } from '#client';

/** Room in a result for its field names, a warning and its cursor, which contains an id. */
export const FRAME_BYTES = 1_600;

export const jsonBytes = (value: unknown): number => Buffer.byteLength(stringifyJson(value));

/** Returns a beginning of `text` that has at most `maxBytes` as a JSON string. It never splits a character. */
export function beginningOf(text: string, maxBytes: number): string {
  let part = text.slice(0, maxBytes);
  for (let bytes = jsonBytes(part); bytes > maxBytes; bytes = jsonBytes(part))
    part = part.slice(0, Math.floor((part.length * maxBytes) / bytes));
  return part.length < text.length ? part.replace(/[\ud800-\udbff]$/, '') : part;
}

/** Returns the object, or a reference to it if it is larger than `maxBytes`. */
export function objectWithin(
  object: { readonly id: string; readonly commit_seq: number },
  maxBytes: number,
): object {
  const bytes = jsonBytes(object);
  if (bytes <= maxBytes) return object;
  const { id, commit_seq } = object;
  return { id, commit_seq, bytes, truncated: 'Too large for this result. Read it with the tool get.' };
}

/** Counts the first items that fit into a result. The first one always counts, so that paging advances. */
export function fittingCount(items: readonly unknown[], resultBytes: number): number {
  let bytes = FRAME_BYTES;
  const count = items.findIndex((item) => (bytes += jsonBytes(item) + 1) > resultBytes);
  return count === -1 ? items.length : Math.max(1, count);
}

export async function firstPage<Item, Mapped>(
  pages: Pages<Item>,
  map: (item: Item) => Mapped,
): Promise<Page<Mapped>> {
  const { value: page } = await pages.pages().next();
  return { items: page?.items.map(map) ?? [], nextCursor: page?.nextCursor };
}

/** Reads one page that fits into a result. A cursor marks the end of a page, so a shorter page needs a new request. */
export async function pageWithin<Item, Shown>(
  list: (options: PageOptions) => Pages<Item>,
  show: (item: Item) => Shown,
  options: { readonly limit: number; readonly cursor?: string; readonly resultBytes: number },
): Promise<Page<Shown>> {
  const { limit, cursor, resultBytes } = options;
  const page = await firstPage(list({ cursor, pageSize: limit }), show);
  const count = fittingCount(page.items, resultBytes);
  if (count === page.items.length) return page;
  return pageWithin(list, show, { limit: count, cursor, resultBytes });
}
