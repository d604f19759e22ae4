import { setTimeout as delay } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import {
  type CommitSeq,
  type SearchSettings,
  StateError,
  STREAM_END,
  STREAM_START,
  type StreamPage,
  type VectorSettings,
} from '#contracts';
import { type Engine, type NamespaceOperations, type ReadOptions, WaitingRoom } from '#replication';
import { feedPosition } from '#state-machine';
import { building, outOfMemory } from './errors';
import type { IndexStatus } from './indexes';
import { checkQuery, ownVectorField } from './query-settings';
import type { Hit, SearchQuery } from './search-index';
import { SearchThread } from './search-thread';

export interface SearchOptions {
  readonly engine: Pick<Engine, 'read' | 'outvotedStates' | 'queues'> & {
    readonly namespaces: Pick<NamespaceOperations, 'settings' | 'searchable'>;
  };
  /** Memory of all indexes. */
  readonly memoryBytes: number;
  /** Time that a search waits for its index before it reports the progress instead. */
  readonly patienceMs: number;
  readonly onWarning: (what: string, error: unknown) => void;
}

/** A page takes the thread a few milliseconds, which searches must wait. */
const PAGE_BYTES = 262_144;
/** Pages that are read or applied at the same time, for all namespaces. */
const PAGES_IN_FLIGHT = 4;
const READ_TIMEOUT_MS = 5_000;
/** Indexes that one call of `maintain` updates. */
const MAINTAINED_INDEXES = 200;
/** An index in use is updated this often while its namespace changes, so that a search has little to catch up. */
const FOLLOW_MS = 50;
/** The time for the simplest search. */
const SEARCH_MS = 0.1;
/** An index without a search for this long is idle. */
const IDLE_MS = 600_000;
/** Pause before an index is built again that didn't fit into memory. */
const REFUSAL_MS = 30_000;

/** The main thread's record of an index in the search thread. */
interface Index {
  readonly ns: string;
  /** The key in the map of indexes. */
  readonly key: string;
  readonly number: number;
  /** The settings of the namespace. */
  readonly settings: SearchSettings | undefined;
  /** The engine's count when the index was begun. */
  readonly outvotedStates: number | undefined;
  /** A vector field that searches name instead of the settings. */
  readonly vectorField: VectorSettings | undefined;
  /** The offset of the next page in the namespace's feed. */
  offset: string;
  status: IndexStatus;
  /** The highest commit position that the index must reach. */
  target: CommitSeq;
  searchedMs: number;
  nextPage?: Promise<void> | undefined;
  isFollowing?: boolean;
  /** The `erasedThrough` of the feed at the last purge. */
  purgedThrough?: number | undefined;
  /** Searches of one namespace run one after another, so that namespaces take turns in the thread. */
  readonly searches: WaitingRoom;
  isSearching?: boolean;
}

/** The search indexes of one node. Each follows the feed of its namespace, like a client. */
export class Search {
  private readonly indexes = new Map<string, Index>();
  /** The keys of indexes that were dropped for lack of memory, and the time until which searches are refused. */
  private readonly evicted = new Map<string, number>();
  private readonly lanes = Array.from({ length: PAGES_IN_FLIGHT }, () => Promise.resolve());
  private readonly thread: SearchThread;
  private bytes = 0;
  private lastNumber = 0;
  private isStopped = false;

  constructor(private readonly options: SearchOptions) {
    this.thread = new SearchThread(options.memoryBytes, (error, busyIndex) => {
      const cause = [...this.indexes.values()].find(({ number }) => number === busyIndex);
      // Building it again at once would end the next thread, too.
      if (cause !== undefined && error.code === 'ERR_WORKER_OUT_OF_MEMORY') this.evict(cause);
      this.forgetAll();
      options.onWarning('search thread failed; rebuilding its indexes', error);
    });
  }

  /**
   * Searches an index that is as fresh as a read with these options, and returns the position that it includes. Rejects
   * like a read; with `not_ready` if the index is still behind, and with `storage_full` if it doesn't fit into memory.
   */
  async search(
    ns: string,
    query: SearchQuery,
    read: ReadOptions,
  ): Promise<{ readonly hits: readonly Hit[]; readonly commitSeq: CommitSeq }> {
    const { page, commitSeq } = await this.readFeed(ns, STREAM_END, read);
    const target = feedPosition(page.next);
    const deadlineMs = performance.now() + this.options.patienceMs;
    for (;;) {
      const settings = this.settingsOf(ns);
      checkQuery(query, settings);
      if (target === 0) return { hits: [], commitSeq };
      const index = this.open(ns, ownVectorField(query, settings));
      index.searchedMs = performance.now();
      if (target > index.target) index.target = target;
      if (!hasReached(index, target)) await this.advance(index);
      const hits = hasReached(index, target) ? await this.inTurn(index, query, read) : undefined;
      if (hits !== undefined) return { hits, commitSeq: Math.max(commitSeq, positionOf(index)) as CommitSeq };
      if (performance.now() < deadlineMs) continue;
      void this.follow(index);
      throw building(index.status.objects, index.status.isComplete ? positionOf(index) : undefined);
    }
  }

  /** Builds the indexes of this node's replicas, updates indexes and drops obsolete ones. Call it every second. */
  async maintain(): Promise<void> {
    const searchable = new Set(this.options.engine.namespaces.searchable());
    for (const [ns, untilMs] of this.evicted)
      if (!searchable.has(ns) && untilMs < performance.now()) this.evicted.delete(ns);
    for (const ns of searchable) if (!this.indexes.has(ns) && !this.evicted.has(ns)) this.open(ns);
    const due = [...this.indexes.values()].slice(0, MAINTAINED_INDEXES);
    for (const index of due) {
      // Moves it to the end of the map, so that all indexes get their turn.
      this.indexes.delete(index.key);
      this.indexes.set(index.key, index);
      if (this.isOutdated(index) || (isIdle(index) && !searchable.has(index.key))) this.drop(index);
    }
    await Promise.all(due.map((index) => this.follow(index)));
  }

  stats(): { readonly ready: number; readonly building: number; readonly bytes: number } {
    const ready = [...this.indexes.values()].filter(({ status }) => status.isComplete).length;
    return { ready, building: this.indexes.size - ready, bytes: this.bytes };
  }

  stop(): Promise<void> {
    this.isStopped = true;
    this.forgetAll();
    return this.thread.stop();
  }

  /**
   * An index hides its vector field from results, so a field that a search names gets a second index. There is no third,
   * or one namespace could displace the others with many small indexes.
   */
  private open(ns: string, vectorField?: VectorSettings): Index {
    const key = vectorField === undefined ? ns : `${ns} vector_field`;
    const known = this.indexes.get(key);
    const hasField = isDeepStrictEqual(known?.vectorField, vectorField);
    if (known !== undefined && hasField && !this.isOutdated(known)) return known;
    if (known !== undefined) this.drop(known);
    if (this.isStopped) throw new StateError('draining', 'This node is shutting down; use another one.');
    if (performance.now() < (this.evicted.get(key) ?? 0)) throw outOfMemory(this.options.memoryBytes);
    this.evicted.delete(key);
    const index: Index = {
      ns,
      key,
      number: ++this.lastNumber,
      settings: this.settingsOf(ns),
      outvotedStates: this.options.engine.outvotedStates,
      vectorField,
      offset: STREAM_START,
      status: { isComplete: false, objects: 0, bytes: 0 },
      target: 0 as CommitSeq,
      searchedMs: -Infinity,
      searches: new WaitingRoom('search', this.options.engine.queues),
    };
    this.indexes.set(key, index);
    return index;
  }

  /** Brings an index up to date in the background. */
  private async follow(index: Index): Promise<void> {
    if (index.isFollowing === true || !this.isOpen(index)) return;
    index.isFollowing = true;
    try {
      for (let reached = positionOf(index); this.isOpen(index);) {
        const { page } = await this.readFeed(index.ns, STREAM_END, staleRead(index));
        const target = feedPosition(page.next);
        while (this.isOpen(index) && !hasReached(index, target)) await this.advance(index);
        if (this.isOpen(index) && page.erasedThrough !== index.purgedThrough)
          await this.thread.call('purge', index.number);
        index.purgedThrough = page.erasedThrough;
        if (target === reached || isIdle(index)) return;
        reached = target;
        await delay(FOLLOW_MS);
      }
    } catch (error) {
      if (!(error instanceof StateError)) this.options.onWarning('search index not updated; retrying', error);
      else if (error.code === 'region_not_allowed') this.drop(index);
    } finally {
      index.isFollowing = false;
    }
  }

  /** Applies the next page of the feed. Concurrent callers share it. */
  private advance(index: Index): Promise<void> {
    if (index.nextPage === undefined) {
      const applied = this.lanes.shift()!.then(() => this.applyPage(index));
      index.nextPage = applied.finally(() => (index.nextPage = undefined));
      this.lanes.push(applied.catch(() => undefined));
    }
    return index.nextPage;
  }

  private async applyPage(index: Index): Promise<void> {
    const { page } = await this.readFeed(index.ns, index.offset, staleRead(index));
    if (!this.isOpen(index)) return;
    const messages = { data: Buffer.concat(page.data), isAtEnd: page.isAtEnd };
    const settings = { text: index.settings?.text, vector: index.vectorField ?? index.settings?.vector };
    const status = await this.thread.call('apply', index.number, settings, messages);
    if (!this.isOpen(index)) return;
    this.bytes += status.bytes - index.status.bytes;
    index.status = status;
    index.offset = page.next;
    const { memoryBytes } = this.options;
    if (status.bytes > memoryBytes) this.evict(index);
    while (this.bytes > memoryBytes) this.evict(this.leastValuable());
  }

  /** Chooses an idle index, else one without settings; among equals the largest, so that it can't displace small ones. */
  private leastValuable(): Index {
    const worth = (index: Index): number => (isIdle(index) ? 0 : 2) + (isConfigured(index) ? 1 : 0);
    return [...this.indexes.values()].reduce((left, right) =>
      (worth(left) - worth(right) || right.status.bytes - left.status.bytes) <= 0 ? left : right,
    );
  }

  private evict(victim: Index): void {
    this.drop(victim);
    this.evicted.set(victim.key, isIdle(victim) ? 0 : performance.now() + REFUSAL_MS);
  }

  private inTurn(
    index: Index,
    query: SearchQuery,
    { subject }: ReadOptions,
  ): Promise<readonly Hit[] | undefined> {
    const { ns, searches } = index;
    const caller = { ns, subject };
    const hits = searches.wait({ caller, costMs: SEARCH_MS }, async () => {
      const startMs = performance.now();
      index.isSearching = true;
      try {
        return await (this.isOpen(index)
          ? this.thread.call('search', index.number, query, Date.now())
          : undefined);
      } finally {
        searches.charge(caller, performance.now() - startMs);
        index.isSearching = false;
        if (searches.next !== undefined) searches.startNext();
      }
    });
    if (index.isSearching !== true && searches.next !== undefined) searches.startNext();
    return hits;
  }

  private async readFeed(
    ns: string,
    from: string,
    options: ReadOptions,
  ): Promise<{ readonly page: StreamPage; readonly commitSeq: CommitSeq }> {
    const request = { kind: 'feed', ns, from, maxBytes: PAGE_BYTES } as const;
    const { outcome, commitSeq } = await this.options.engine.read(request, options);
    if (outcome.kind !== 'stream') throw new Error(`expected a feed from the engine, got ${outcome.kind}`);
    return { page: outcome, commitSeq };
  }

  private drop(index: Index): void {
    if (!this.isOpen(index)) return;
    this.indexes.delete(index.key);
    this.bytes -= index.status.bytes;
    // The call only fails if the thread has ended, and the index with it.
    this.thread.call('drop', index.number).catch(() => undefined);
  }

  private forgetAll(): void {
    this.indexes.clear();
    this.bytes = 0;
  }

  private settingsOf(ns: string): SearchSettings | undefined {
    return this.options.engine.namespaces.settings(ns)?.search;
  }

  private isOutdated({ ns, settings, outvotedStates }: Index): boolean {
    if (outvotedStates !== this.options.engine.outvotedStates) return true;
    return JSON.stringify(settings) !== JSON.stringify(this.settingsOf(ns));
  }

  private isOpen(index: Index): boolean {
    return this.indexes.get(index.key) === index;
  }
}

function positionOf({ offset }: Index): CommitSeq {
  return feedPosition(offset);
}

function hasReached(index: Index, target: CommitSeq): boolean {
  return index.status.isComplete && positionOf(index) >= target;
}

function isConfigured({ settings, vectorField }: Index): boolean {
  return settings !== undefined && vectorField === undefined;
}

function isIdle({ searchedMs }: Index): boolean {
  return performance.now() - searchedMs > IDLE_MS;
}

/** A node without a replica may read each page from another one, which must not be behind the index. */
function staleRead(index: Index): ReadOptions {
  const minSeq = Math.max(index.target, positionOf(index)) as CommitSeq;
  return { consistency: { kind: 'stale', minSeq }, timeoutMs: READ_TIMEOUT_MS };
}
