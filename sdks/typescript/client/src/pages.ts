/** One page of a listing. */
export interface Page<Item> {
  /** The items in the order of the listing. */
  readonly items: readonly Item[];
  /** The cursor of the next page; `undefined` on the last page. */
  readonly nextCursor: string | undefined;
}

/** Options of a listing. */
export interface PageOptions {
  /** The maximum number of items across all pages. Default: no limit. */
  readonly limit?: number;
  /** The number of items per request, 1 to 1,000. Default 100. */
  readonly pageSize?: number;
  /** Starts at this cursor: the `nextCursor` of an earlier page. */
  readonly cursor?: string;
}

type Fetch<Item> = (limit: number, cursor: string | undefined) => Promise<Page<Item>>;

const DEFAULT_PAGE_SIZE = 100;

/**
 * A listing that fetches its pages on demand. Each page is a separate read, so writes during the listing may or may
 * not be included. No item is returned twice, except by queries ordered by `commit_seq`: a write moves its object to
 * another place in that order, so the object can be returned again or be left out.
 */
export class Pages<Item> implements AsyncIterable<Item> {
  /** @internal */
  constructor(
    private readonly fetch: Fetch<Item>,
    private readonly options: PageOptions,
  ) {}

  /** Yields the items of all pages. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Item, void, undefined> {
    for await (const { items } of this.pages()) yield* items;
  }

  /** Yields the items page by page. */
  async *pages(): AsyncGenerator<Page<Item>, void, undefined> {
    const { pageSize = DEFAULT_PAGE_SIZE, limit = Infinity } = this.options;
    let { cursor } = this.options;
    let remaining = limit;
    while (remaining > 0) {
      const page = await this.fetch(Math.min(pageSize, remaining), cursor);
      remaining -= page.items.length;
      yield page;
      if (page.nextCursor === undefined) return;
      cursor = page.nextCursor;
    }
  }

  /** Fetches all pages and returns their items in one array. */
  async all(): Promise<Item[]> {
    const items: Item[] = [];
    for await (const page of this.pages()) items.push(...page.items);
    return items;
  }

  /** Returns the first item, or `undefined` if there is none. */
  async first(): Promise<Item | undefined> {
    // A page can be empty although others follow.
    const [item] = await new Pages(this.fetch, { ...this.options, limit: 1 }).all();
    return item;
  }
}
