// Lists and searches the heads of threads and sessions, which have the same summary fields.
import { type Namespace, type Page, type Query, type StoredObject, UnavailableError } from '#client';
import { type ListOptions, STATUSES, type Summary } from '../decoder';
import { at, numberAt, textAt } from '../fields';
import type { Message } from '../transcript';

/** One conversation can have many hits. */
const HITS_PER_ROW = 5;
const PREVIEW_CHARACTERS = 200;

export function headSummary({
  body,
  tags,
  commit_seq,
  ts,
  expires_at,
}: StoredObject): Omit<Summary, 'key' | 'id' | 'framework'> {
  const text = textAt(body, 'message', 'text');
  return {
    status: STATUSES.find((status) => status === tags['status']) ?? 'idle',
    seq: commit_seq,
    ts,
    message: text ? { role: textAt(body, 'message', 'role'), text } : undefined,
    steps: numberAt(body, 'steps'),
    size: numberAt(body, 'size'),
    owner: textAt(body, 'owner'),
    expiresAt: expires_at,
    isOpaque: at(body, 'opaque') === true,
  };
}

/** For a head that lacks the last message. */
export function lastMessageOf(messages: readonly Message[]): Summary['message'] {
  for (const { role, parts } of messages.toReversed()) {
    const text = parts.map((part) => textAt(part, 'text') ?? textAt(part, 'output')).find(Boolean);
    if (text) return { role, text: text.slice(0, PREVIEW_CHARACTERS) };
  }
  return undefined;
}

/** Sends one request. Its page can be empty although others follow. */
export async function pageOf(
  objects: Namespace,
  query: Query,
  { cursor, pageSize, signal }: Omit<ListOptions, 'status'>,
): Promise<Page<StoredObject>> {
  const { value } = await objects.query(query, { cursor, pageSize, signal }).pages().next();
  return value ?? { items: [], nextCursor: undefined };
}

export function listHeads(
  objects: Namespace,
  type: string,
  options: ListOptions,
): Promise<Page<StoredObject>> {
  const { status } = options;
  return pageOf(objects, { type, order: '-commit_seq', ...(status && { tags: { status } }) }, options);
}

interface Search {
  /** Selects the heads whose id begins with the words. */
  readonly byId: Query;
  /** The objects with the text of messages. */
  readonly texts: { readonly type: string; readonly field: string };
  readonly headOf: (hit: StoredObject) => string;
}

interface Match {
  readonly head: StoredObject;
  readonly hit?: StoredObject;
  readonly message?: Summary['message'];
}

/** Words are first tried as the beginning of an id, because the first search makes the node build an index. Quotes skip that. */
export async function findHeads(
  objects: Namespace,
  words: string,
  options: ListOptions,
  { byId, texts, headOf }: Search,
): Promise<Match[]> {
  const { status, pageSize, signal } = options;
  const named = await pageOf(objects, { ...byId, ...(status && { tags: { status } }) }, options);
  if (named.items.length > 0) return named.items.map((head) => ({ head }));
  const query = { text: words, filter: { type: texts.type }, fields: [texts.field], highlight: true };
  const hits = await objects
    .search({ ...query, limit: pageSize * HITS_PER_ROW }, { signal })
    .catch(explainIndexing);
  const best = new Map<string, Omit<Match, 'head'>>();
  for (const { object: hit, highlights = [] } of hits) {
    // Without search settings, the server also matches names and encoded data.
    const text = highlights
      .map(plainText)
      .find((passage) => textAt(hit.body, texts.field)?.includes(passage));
    if (text && !best.has(headOf(hit))) best.set(headOf(hit), { hit, message: { text } });
  }
  const heads = best.size > 0 ? await objects.getMany([...best.keys()], { signal }) : [];
  return heads.flatMap((head) =>
    head && (!status || head.tags['status'] === status) ? { head, ...best.get(head.id) } : [],
  );
}

/** The view repeats the search after this kind of error. */
function explainIndexing(error: unknown): never {
  if (error instanceof UnavailableError && at(error.problem, 'state') === 'building')
    Object.assign(error.problem, {
      detail: 'The node is building its search index. The results appear when it is complete.',
    });
  throw error;
}

const plainText = (fragment: string): string =>
  fragment
    .replace(/<\/?mark>|^[… ]+|[… ]+$/g, '')
    .replaceAll('&lt;', '<')
    .replaceAll('&gt;', '>')
    .replaceAll('&amp;', '&');
