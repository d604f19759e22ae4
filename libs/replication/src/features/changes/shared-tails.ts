import { type ChangeBatch, type ChangeEvent, type CommitSeq, ReplacedDetail } from '#contracts';
import type { Clock } from '../../ports';
import { HISTORY_LIMITS } from './history-limits';
import type { ChangesRequest, ChangesResponse } from './history-messages';

/** The newest changes of one namespace in one group, without gaps. */
interface Tail {
  readonly detail: ReplacedDetail;
  /** The first position that the pages cover, and the one after the last. */
  from: number;
  next: number;
  /** The highest that a replica has reported: a page that began below it may lack changes. */
  firstAvailable: CommitSeq;
  readonly pages: { readonly page: ChangesResponse; readonly arrivedMs: number }[];
  extending: Promise<ChangesResponse> | undefined;
}

/**
 * The side of a relay: fetches new changes with one request at a time, whichever nodes want them. It keeps them for a
 * moment, because each node sends its next request only after it has received a response.
 */
export class SharedTails {
  private readonly tails = new Map<string, Tail>();

  constructor(
    private readonly clock: Pick<Clock, 'monotonicMs'>,
    private readonly fetch: (request: ChangesRequest) => Promise<ChangesResponse>,
  ) {}

  /** Returns whole batches from `request.from` on. If there are none yet, waits for the next page of the replica. */
  async page(request: ChangesRequest): Promise<ChangesResponse> {
    const { group, ns, from, waitMs, seen, detail = ReplacedDetail.none } = request;
    const own = { group, ns, from, waitMs, seen, detail, maxBytes: HISTORY_LIMITS.pageBytes };
    const tail = this.tailFor(own);
    // A node that is further behind catches up on its own.
    if (from < tail.from) return this.fetch(own);
    const wanted = (batches: readonly ChangeBatch[]) => batches.filter(({ commitSeq }) => commitSeq >= from);
    const kept = wanted(tail.pages.flatMap(({ page }) => page.batches));
    const newest = tail.pages.at(-1)?.page;
    if (newest !== undefined && kept.length > 0)
      return { ...newest, through: (tail.next - 1) as CommitSeq, batches: kept };
    const page = await (tail.extending ??= this.extend(tail, {
      ...own,
      from: tail.next,
      detail: tail.detail,
    }));
    return { ...page, batches: wanted(page.batches) };
  }

  /** Drops old pages, and the tails that no node requests any more. */
  tick(): void {
    const oldMs = this.clock.monotonicMs() - HISTORY_LIMITS.relayKeepMs;
    for (const [key, tail] of this.tails) {
      const { pages } = tail;
      while (pages[0] !== undefined && pages[0].arrivedMs < oldMs) {
        tail.from = Math.max(tail.from, pages[0].page.through + 1);
        pages.shift();
      }
      if (pages.length === 0 && tail.extending === undefined) this.tails.delete(key);
    }
  }

  /** A tail has the most detail that any node has requested. */
  private tailFor({ group, ns, from, detail }: ChangesRequest & Pick<Tail, 'detail'>): Tail {
    const key = `${group} ${ns}`;
    const known = this.tails.get(key);
    if (known !== undefined && known.detail >= detail) return known;
    const tail = {
      detail,
      from,
      next: from,
      firstAvailable: 0 as CommitSeq,
      pages: [],
      extending: undefined,
    };
    this.tails.set(key, tail);
    return tail;
  }

  private async extend(tail: Tail, request: ChangesRequest): Promise<ChangesResponse> {
    try {
      const fetched = await this.fetch(request);
      tail.firstAvailable = Math.max(tail.firstAvailable, fetched.firstAvailable) as CommitSeq;
      const page = { ...fetched, firstAvailable: tail.firstAvailable };
      // A replica that lags behind the previous one reports an earlier position.
      tail.next = Math.max(tail.next, page.through + 1);
      tail.pages.push({ page, arrivedMs: this.clock.monotonicMs() });
      return page;
    } finally {
      tail.extending = undefined;
    }
  }
}

const EVENT_BYTES = 64;

/** Cuts a page to the size of a response, within a batch if necessary, as a replica does. */
export function partOf(page: ChangesResponse, { from, maxBytes, skip = 0 }: ChangesRequest): ChangesResponse {
  const batches: ChangeBatch[] = [];
  let bytes = 0;
  for (const batch of page.batches) {
    const before = { ...page, batches, through: (batch.commitSeq - 1) as CommitSeq };
    if (batches.length > 0 && bytes >= Math.min(maxBytes, HISTORY_LIMITS.partBytes)) return before;
    const events: ChangeEvent[] = [];
    batches.push({ ...batch, events });
    for (const event of batch.commitSeq === from ? batch.events.slice(skip) : batch.events) {
      if (events.length > 0 && bytes >= HISTORY_LIMITS.partBytes) return before;
      events.push(event);
      bytes += bytesOf(event);
    }
    bytes += EVENT_BYTES + (batch.streams?.join().length ?? 0);
  }
  return { ...page, batches };
}

function bytesOf({ id, type, tags, object, replaced }: ChangeEvent): number {
  const labels = JSON.stringify([id, type, tags, replaced?.type, replaced?.tags]);
  return EVENT_BYTES + labels.length + (object?.length ?? 0) + (replaced?.object?.length ?? 0);
}
