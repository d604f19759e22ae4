// Finds the items of the store that match a namespace prefix and a filter: in an order, or nearest to a vector.
import { inspect } from 'node:util';
import type { SearchQuery } from '@agentstate/client';
import { alternatives, type Condition, conditionsOf, covers, holds } from './filters.js';
import { leadingLabels, namespacePrefix } from './ids.js';
import { FIELDS, ITEM, itemId, type Items, outlineOf, PACKED_TAGS, type Stored, versionOf } from './items.js';
import { hasCode, LATEST } from './responses.js';
import type { VectorIndex } from './vector-index.js';

/** The most results of one query or search. */
export const PAGE_OBJECTS = 1_000;
/** A page with fewer objects is hardly faster. */
const MIN_PAGE_OBJECTS = 16;
const MAX_PAGE_ENDS = 1_000;

export interface Hit {
  readonly object: Stored;
  readonly score?: number;
}

/** The requested part of all results. */
export interface Slice {
  readonly offset: number;
  readonly limit: number;
}

/** The last id of recent pages, by the offset of the next page and their search. They are only hints. */
export type PageEnds = Map<string, string>;

/** The items that match a namespace prefix and a filter. */
export class Search {
  private readonly conditions: readonly Condition[];
  /** Each match meets one of these. */
  private readonly filters: readonly object[];
  /** Identifies the search. It is absent if the server cannot count the matches. */
  private readonly key: string | undefined;

  constructor(
    private readonly items: Items,
    { labels, filter }: { readonly labels: readonly string[]; readonly filter: object },
  ) {
    const leading = leadingLabels(labels);
    const rest = labels.map((operand, at) => ({ path: ['namespace', at], operator: '$eq', operand }));
    this.conditions = [...rest.slice(leading.length), ...conditionsOf(filter)];
    const prefix = namespacePrefix(leading);
    const wheres = alternatives(this.conditions);
    // The server cannot compare the values of packed items.
    this.filters = wheres.every((where) => Object.keys(where).length > 0)
      ? [...wheres.map((where) => ({ prefix, where })), { prefix, tags: PACKED_TAGS }]
      : [{ prefix }];
    if (covers(wheres[0] ?? {}, this.conditions)) this.key = inspect(this.filters[0], { depth: null });
  }

  matches(item: object): boolean {
    return this.conditions.every((one) => holds(one, item));
  }

  private async accepts(stored: Stored): Promise<boolean> {
    const outline = outlineOf(stored);
    const isKnown = (name: string): boolean =>
      Object.hasOwn(outline.value, name) || outline.omitted?.includes(name) === false;
    const decided = this.conditions.filter(({ path }) => path[0] !== 'value' || isKnown(String(path[1])));
    if (!decided.every((one) => holds(one, outline))) return false;
    if (decided.length === this.conditions.length) return true;
    const loaded = await this.items.load(stored);
    return loaded !== undefined && this.matches(loaded.fields);
  }

  /** Continues after an earlier page if possible, so that paging through all items reads each of them once. */
  async byId({ offset, limit }: Slice, ends: PageEnds): Promise<Hit[]> {
    // After insertions, the previous page ends beyond the offset, but the one before it may not.
    const hints = [offset, offset - limit].flatMap((end) => ends.get(`${end} ${this.key}`) ?? []);
    const [skip, rest] = await this.startOf(offset, hints);
    const hits = await this.scanAll(rest, 'id', skip + limit);
    const page = hits.sort(byId).slice(skip, skip + limit);
    const last = page[limit - 1];
    if (last && this.key !== undefined) {
      if (ends.size >= MAX_PAGE_ENDS) ends.clear();
      ends.set(`${offset + limit} ${this.key}`, last.object.id);
    }
    return page;
  }

  /** Counts the current matches up to a hinted id. Returns how many more to skip, and the range of ids to read. */
  private async startOf(offset: number, hints: readonly string[]): Promise<[number, object]> {
    for (const id of hints) {
      const front = { type: ITEM, id: { lte: id }, allow_scan: true };
      const counts = this.filters.map((filter) => this.items.objects.count({ ...filter, ...front }, LATEST));
      const [passed = 0, ...doubtful] = await Promise.all(counts);
      if (passed <= offset && !doubtful.some(Boolean)) return [offset - passed, { id: { gt: id } }];
    }
    return [offset, {}];
  }

  async newest({ offset, limit }: Slice): Promise<Hit[]> {
    const hits = await this.scanAll({}, 'newest', offset + limit);
    hits.sort((a, b) => compareVersions(versionOf(b.object), versionOf(a.object)));
    return hits.slice(offset, offset + limit);
  }

  private async scanAll(range: object, order: 'id' | 'newest', wanted: number): Promise<Hit[]> {
    const scans = this.filters.map((filter) => this.scan({ ...filter, ...range }, order, wanted));
    return distinct((await Promise.all(scans)).flat().map((object) => ({ object })));
  }

  private async scan(filter: object, order: 'id' | 'newest', wanted: number): Promise<Stored[]> {
    const query = {
      type: ITEM,
      fields: FIELDS,
      allow_scan: true,
      order: order === 'id' ? order : '-commit_seq',
      ...filter,
    } as const;
    const found = new Map<string, Stored>();
    let position = {};
    // Pages grow, because a search that continues skips many items.
    for (let size = Math.max(wanted, MIN_PAGE_OBJECTS); ;) {
      const pageSize = Math.min(size, PAGE_OBJECTS);
      const options = { pageSize, ...position, ...LATEST };
      const { value: page } = await this.items.objects.query(query, options).pages().next();
      const objects = (page?.items ?? []) as readonly Stored[];
      for (const object of objects) {
        if (await this.accepts(object)) found.set(object.id, object);
        if (order === 'id' && found.size >= wanted) return [...found.values()];
      }
      if (!page?.nextCursor || this.hasNewest(found.values(), objects.at(-1), wanted))
        return [...found.values()];
      position = { cursor: page.nextCursor };
      // The server ends a page of large objects early; the next one only completes it.
      size = pageSize - objects.length || pageSize * 4;
    }
  }

  /** A read that restarts the time to live moves an item forward, so later pages can still have newer ones. */
  private hasNewest(found: Iterable<Stored>, last: Stored | undefined, wanted: number): boolean {
    if (last === undefined) return false;
    const settled = [...found].filter(
      (one) => compareVersions(versionOf(one), [last.ts, last.commit_seq]) >= 0,
    );
    return settled.length >= wanted;
  }

  /** Returns each item once, with the score of its best vector. */
  async nearest(index: VectorIndex, vector: number[], { offset, limit }: Slice): Promise<Hit[]> {
    const encoded = await index.encode(vector);
    const found = await Promise.all(
      this.filters.map((filter) => this.rank(index, encoded, filter, offset + limit)),
    );
    const hits = distinct(found.flat()).sort((a, b) => (b.score ?? 0) - (a.score ?? 0) || byId(a, b));
    return hits.slice(offset, offset + limit);
  }

  private async rank(
    index: VectorIndex,
    vector: number[] | string,
    filter: object,
    wanted: number,
  ): Promise<Hit[]> {
    const seen = new Set<string>();
    const accepted: Hit[] = [];
    for (let limit = wanted; ; limit *= 4) {
      const { hits, items } = await this.hitsAndItems(index, {
        vector,
        filter,
        limit: Math.min(limit, PAGE_OBJECTS),
      });
      for (const { object, score } of hits) {
        const item = items.get(itemId(object));
        if (!item || seen.has(item.id) || versionOf(item)[0] !== versionOf(object)[0]) continue;
        seen.add(item.id);
        if (await this.accepts(item)) accepted.push({ object: item, score });
      }
      if (accepted.length >= wanted || hits.length < limit) return accepted;
    }
  }

  /** Reads the items that the results lack: those of copies, and all if they are too large for one response. */
  private async hitsAndItems(
    index: VectorIndex,
    query: SearchQuery,
  ): Promise<{ readonly hits: readonly Hit[]; readonly items: ReadonlyMap<string, Stored> }> {
    const items = new Map<string, Stored>();
    let hits: readonly Hit[];
    try {
      hits = await index.search(query);
      for (const { object } of hits) if (object.type === ITEM) items.set(object.id, object);
    } catch (error) {
      if (!hasCode(error, 'payload_too_large')) throw error;
      hits = await index.search({ fields: ['updated_at'], ...query });
    }
    const missing = new Set(hits.map(({ object }) => itemId(object)).filter((id) => !items.has(id)));
    for (const item of await this.items.get([...missing])) if (item) items.set(item.id, item);
    return { hits, items };
  }
}

const distinct = (hits: readonly Hit[]): Hit[] => [
  ...new Map(hits.map((hit) => [hit.object.id, hit])).values(),
];

const byId = (a: Hit, b: Hit): number => (a.object.id < b.object.id ? -1 : 1);

const compareVersions = (a: readonly [string, number], b: readonly [string, number]): number =>
  Date.parse(a[0]) - Date.parse(b[0]) || a[1] - b[1];
