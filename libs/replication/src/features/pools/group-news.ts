import { type ChangeBatch, RUN_IDS, RUN_TYPES } from '#contracts';

/** The changes that a node keeps for each group. A worker that is further behind reads its runs again. */
const KEPT_ITEMS = 8_192;

/** A change that a worker must learn of: an outcome for its listener, or the stop of a run, which has no listener. */
export interface NewsItem {
  readonly seq: number;
  readonly ns: string;
  readonly id: string;
  readonly listener?: string | undefined;
}

/** All items after the commit position `afterSeq`, up to `throughSeq`. */
export interface NewsPage {
  readonly afterSeq: number;
  readonly throughSeq: number;
  readonly items: readonly NewsItem[];
}

export function newsIn(changes: readonly ChangeBatch[]): readonly NewsItem[] {
  const items: NewsItem[] = [];
  for (const { ns, commitSeq: seq, events } of changes)
    for (const event of events) {
      if (event.kind !== 'put' || !event.id.startsWith(RUN_IDS.all)) continue;
      const { listener, stopping } = event.tags;
      if (stopping !== undefined && event.type === RUN_TYPES.run) items.push({ seq, ns, id: event.id });
      else if (listener !== undefined) items.push({ seq, ns, id: event.id, listener });
    }
  return items;
}

/** The latest news of one group, without a gap. Commit positions are the same on all nodes, so a worker can change its node. */
export class GroupNews {
  usedMs = 0;
  isTailed = false;
  /** Set while its news must come from a leader that can't be reached. */
  isFailing = false;
  /** The replica whose changes continue the items. */
  source: object | undefined;
  private page: { afterSeq: number; throughSeq: number; readonly items: NewsItem[] } | undefined;

  /** `undefined` until the first page. */
  get throughSeq(): number | undefined {
    return this.page?.throughSeq;
  }

  /** Skips the items that it has. After a gap, it starts over. Returns whether a reader may have something new. */
  append({ afterSeq, throughSeq, items }: NewsPage): boolean {
    const { page } = this;
    if (!page || afterSeq > page.throughSeq) {
      this.page = { afterSeq, throughSeq, items: [...items] };
      return true;
    }
    const added = items.filter(({ seq }) => seq > page.throughSeq);
    for (const item of added) page.items.push(item);
    page.throughSeq = Math.max(page.throughSeq, throughSeq);
    if (page.items.length > KEPT_ITEMS)
      page.afterSeq = page.items.splice(0, page.items.length - KEPT_ITEMS / 2).at(-1)?.seq ?? page.afterSeq;
    return added.length > 0;
  }

  /** Returns the items after a position. If some are gone, the page is empty and begins later. */
  after(seq: number | undefined): NewsPage | undefined {
    const { page } = this;
    if (!page) return undefined;
    const { throughSeq, items } = page;
    if (seq === undefined || seq < page.afterSeq) return { afterSeq: throughSeq, throughSeq, items: [] };
    const first = items.findLastIndex((item) => item.seq <= seq) + 1;
    return { afterSeq: seq, throughSeq: Math.max(seq, throughSeq), items: items.slice(first) };
  }
}
