import { keepPreviousData, useQuery, type UseQueryResult } from '@tanstack/react-query';
import {
  ApiError,
  type Client,
  ConnectionError,
  type Namespace,
  NotFoundError,
  type Page,
  type Pages,
  type Query,
  type StoredObject,
} from '#client';
import { useSession } from './session';

const RETRY_MS = 3_000;
/** Pages of a scan can be empty. After this many, the user decides whether to continue. */
const EMPTY_PAGES = 20;
/** The first part of the keys of reads that are repeated after changes in the open namespace. */
export const LIVE = 'live';

interface ReadOptions {
  /** Repeats the read at this interval while the page is visible. */
  readonly everyMs?: number;
  readonly enabled?: boolean;
}

/** Reads whenever `key` changes, and keeps the previous result until the next one arrives. */
export function useRead<Result>(
  key: readonly unknown[],
  read: (client: Client, signal: AbortSignal) => Promise<Result>,
  { everyMs, enabled }: ReadOptions = {},
): UseQueryResult<Result> {
  const { client } = useSession();
  return useQuery({
    queryKey: key,
    queryFn: ({ signal }) => read(client, signal),
    refetchInterval: ({ state }) => (state.error ? isTemporary(state.error) && RETRY_MS : (everyMs ?? false)),
    placeholderData: keepPreviousData,
    enabled,
  });
}

const isTemporary = (error: Error): boolean =>
  error instanceof ConnectionError ||
  (error instanceof ApiError && (error.status === 429 || error.status >= 500));

/** `/v1/stream/…` is a stream, so the namespace of that name needs another spelling. */
export const pathOf = (ns: string, name: string): string =>
  `/v1/${ns === 'stream' ? '%73tream' : encodeURIComponent(ns)}/${name}`;

/** Reads one page of a list for which the SDK has no method. */
export async function listing<Item>(
  client: Client,
  ns: string,
  name: 'leases' | 'streams' | 'commits' | 'runs' | 'triggers',
  parameters: Readonly<Record<string, string | number | undefined>>,
): Promise<Page<Item>> {
  const search = new URLSearchParams();
  for (const [key, value] of Object.entries(parameters)) if (value !== undefined) search.set(key, `${value}`);
  const { json, headers } = await client.request('GET', `${pathOf(ns, name)}?${search}`);
  return { items: json as Item[], nextCursor: headers.get('x-next-cursor') ?? undefined };
}

/** An entry of the list of commits. */
export interface Commit {
  readonly commit_seq: number;
  readonly ts: string;
  readonly changes: number;
}

/** Returns the first page with items. It has at most about 4 MiB, however large the objects are. */
export async function firstPage<Item>(pages: Pages<Item>): Promise<Page<Item>> {
  let skipped = 0;
  for await (const page of pages.pages()) if (page.items.length > 0 || ++skipped > EMPTY_PAGES) return page;
  return { items: [], nextCursor: undefined };
}

/** Returns the first results of a query with one request, so that it stays cheap in any namespace. */
export async function sample(
  objects: Namespace,
  query: Query,
  pageSize = 1,
): Promise<readonly StoredObject[]> {
  const { value } = await objects
    .query({ fields: [], ...query }, { pageSize })
    .pages()
    .next();
  return value?.items ?? [];
}

export function nullIfAbsent(error: unknown): null {
  if (error instanceof NotFoundError) return null;
  throw error;
}
