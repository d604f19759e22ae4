import { type CommitSeq, StateError, STREAM_END } from '#contracts';
import type { Engine, ReadOptions } from '#replication';
import { feedPosition } from '#state-machine';
import { building, isIndexLost } from './errors';
import { type FollowedIndex, readFeed } from './followed-index';
import type { Source } from './indexes';
import { ObjectReader } from './object-reader';
import { OpenIndexes, type OpenIndexesOptions } from './open-indexes';
import { FEW_VECTORS, type Hit, type SearchQuery } from './query';
import { planOf } from './query-settings';
import type { SearchPlan } from './ranking/run-search';
import type { IndexSpec } from './search-index';
import { SearchTurns } from './search-turns';

export type SearchOptions = OpenIndexesOptions & {
  readonly engine: Pick<Engine, 'queues' | 'time'>;
  /** Time that a search waits for its index before it reports the progress instead. */
  readonly patienceMs: number;
};

export interface SearchResult {
  readonly hits: readonly Hit[];
  /** The commit position that the hits include. */
  readonly commitSeq: CommitSeq;
}

/** A search that selects at most this many objects reads them all. */
const FEW_OBJECTS = 250;

/** The searches of one node. */
export class Search {
  readonly indexes: OpenIndexes;
  private readonly turns: SearchTurns;
  private readonly lastRepeated = new Map<string, Promise<SearchResult>>();
  private lastNumber = 0;

  constructor(private readonly options: SearchOptions) {
    this.indexes = new OpenIndexes(options);
    this.turns = new SearchTurns(options.engine.queues);
  }

  /**
   * Searches objects that are as fresh as a read with these options. Rejects like a read; with `not_ready` if an index is
   * still behind, and with `storage_full` if it fits neither the disk nor memory.
   */
  async search(ns: string, query: SearchQuery, read: ReadOptions): Promise<SearchResult> {
    const deadlineMs = performance.now() + this.options.patienceMs;
    const attempt = (): Promise<SearchResult | undefined> =>
      this.attempt(ns, query, read, deadlineMs).catch((error: unknown) => {
        if (!isIndexLost(error) || performance.now() >= deadlineMs) throw error;
        return undefined;
      });
    return (await attempt()) ?? this.repeat(ns, attempt);
  }

  /** Repeats one search of a namespace at a time. Two that need the same unsaved index would keep replacing it. */
  private repeat(ns: string, attempt: () => Promise<SearchResult | undefined>): Promise<SearchResult> {
    const run = async (): Promise<SearchResult> => (await attempt()) ?? run();
    const result = this.lastRepeated.get(ns)?.then(run, run) ?? run();
    this.lastRepeated.set(ns, result);
    return result.finally(() => this.lastRepeated.get(ns) === result && this.lastRepeated.delete(ns));
  }

  private async attempt(
    ns: string,
    query: SearchQuery,
    read: ReadOptions,
    deadlineMs: number,
  ): Promise<SearchResult> {
    const { engine } = this.options;
    const { page, commitSeq } = await readFeed(engine, ns, STREAM_END, read);
    const { plan: fields, specs } = planOf(ns, query, engine.namespaces.settings(ns)?.search);
    const plan = { nowMs: engine.time.nowMs(), ...fields };
    const target = feedPosition(page.next);
    if (target === 0) return { hits: [], commitSeq };
    await this.indexes.ready;
    const caller = { ns, subject: read.subject };
    const reader = new ObjectReader(engine, ns, read, commitSeq);
    const few = await reader.few(query.filter ?? {}, this.mostToRead(query, specs, target));
    if (few?.ids.length === 0) return { hits: [], commitSeq: few.position };
    let result = few && (await this.turns.run(caller, () => this.run(plan, few, reader, read)));
    if (result === undefined) {
      await this.indexes.ready;
      const indexes = specs.map((spec) => this.indexes.open(spec));
      await this.reach(indexes, target, deadlineMs);
      const source = { indexes: indexes.map(({ name }) => name) };
      result = (await this.turns.run(caller, () => this.run(plan, source, reader, read)))!;
    }
    return { hits: result.hits, commitSeq: Math.max(commitSeq, result.commitSeq) as CommitSeq };
  }

  /** Returns the number of selected objects up to which a search reads them all, instead of using an index. */
  private mostToRead({ text }: SearchQuery, [spec]: readonly IndexSpec[], target: CommitSeq): number {
    if (text !== undefined) return FEW_OBJECTS;
    // The results of a search by vector are the same either way, so it takes the faster one.
    const index = this.indexes.find(spec!);
    if (index?.status.isComplete !== true) return FEW_VECTORS;
    return index.hasReached(target) ? 0 : FEW_OBJECTS;
  }

  /** Returns early if an index is dropped; searching it then fails, and starts the next attempt. */
  private async reach(
    indexes: readonly FollowedIndex[],
    target: CommitSeq,
    deadlineMs: number,
  ): Promise<void> {
    for (const index of indexes) index.searchedMs = performance.now();
    for (;;) {
      await Promise.all(indexes.map((index) => index.advance(target)));
      const behind = indexes.find((index) => index.isOpen && !index.hasReached(target));
      if (behind === undefined) return;
      if (performance.now() < deadlineMs) continue;
      for (const index of indexes) void this.indexes.follow(index);
      throw building(behind.status.objects, behind.status.isComplete ? behind.position : undefined);
    }
  }

  /** Runs a search in the thread, and reads the objects that it needs. */
  private async run(
    plan: SearchPlan,
    source: Source,
    reader: ObjectReader,
    { timeoutMs }: ReadOptions,
  ): Promise<SearchResult | undefined> {
    const { thread } = this.indexes;
    const number = ++this.lastNumber;
    const deadlineMs = performance.now() + timeoutMs;
    try {
      let step = await thread.call('search', number, plan, source);
      while ('wanted' in step) {
        if (performance.now() > deadlineMs)
          throw new StateError(
            'timeout',
            'The search reads too many objects; filter by type, tags or prefix.',
          );
        step = await thread.call('resume', number, await reader.objects(step.wanted, step.position));
      }
      return step.hits && { hits: step.hits, commitSeq: step.position };
    } finally {
      if (thread.isRunning) thread.call('end', number).catch(() => undefined);
    }
  }
}
