import type { CommitSeq } from '#contracts';
import { feedPosition } from '#state-machine';
import { indexLost } from './errors';
import { IndexStore, type IndexStoreOptions, type Problem } from './index-store';
import type { Hit, Reading, ReadObjects, WantedObjects } from './query';
import { type SearchPlan, SearchRun } from './ranking/run-search';
import type { FeedPage, IndexSpec, IndexStatus } from './search-index';
import { syncFolder } from './segments/index-folder';
import type { Segment } from './segments/segment';

/** The objects that a search compares: a few at a commit position, or those of the named indexes. */
export type Source =
  { readonly ids: readonly string[]; readonly position: CommitSeq } | { readonly indexes: readonly string[] };

/** A search needs objects, or has ended. It has no hits if the few objects of its source are too large. */
export type SearchStep = { readonly position: CommitSeq } & (
  { readonly wanted: WantedObjects } | { readonly hits: readonly Hit[] | undefined }
);

interface RunningSearch {
  readonly steps: Reading<readonly Hit[] | undefined>;
  readonly position: CommitSeq;
  readonly segments: readonly Segment[];
}

/** The interface of the search thread. Arguments and results are plain data. */
export class Indexes {
  readonly store: IndexStore;
  private readonly searches = new Map<number, RunningSearch>();

  constructor(
    private readonly options: IndexStoreOptions,
    onProblem: (problem: Problem) => void,
  ) {
    this.store = new IndexStore(options, onProblem);
  }

  /** Returns the indexes of an earlier thread by their names. */
  openSaved(names: readonly string[]): ReadonlyMap<string, IndexStatus> {
    return new Map(
      this.store.openSaved(names).map((name) => [name, this.store.use(name, ({ status }) => status)]),
    );
  }

  /** Only the files of a durable index outlast the process. */
  create(name: string, spec: IndexSpec, isDurable: boolean): void {
    this.store.create(name, spec, isDurable);
  }

  apply(name: string, page: FeedPage): IndexStatus {
    this.store.use(name, (index) => index.apply(page));
    return this.store.use(name, ({ status }) => status);
  }

  save(name: string): IndexStatus {
    return this.store.use(name, (index) => {
      this.store.save(name);
      return index.status;
    });
  }

  purge(name: string, erasedThrough: number | undefined): boolean {
    return this.store.purge(name, erasedThrough);
  }

  drop(name: string): void {
    this.store.drop(name);
  }

  /** Deletes these saved indexes, and makes all deletions durable. */
  sync(unused: readonly string[]): void {
    for (const name of unused) this.store.delete(name);
    syncFolder(this.options.folder);
  }

  /** Starts a search. The caller resumes it until it has hits, and then ends it. */
  search(number: number, plan: SearchPlan, source: Source): SearchStep {
    if ('ids' in source) {
      const { ids, position } = source;
      this.searches.set(number, { steps: new SearchRun(plan, position).among(ids), position, segments: [] });
      return this.resume(number, []);
    }
    // Searches are exact as long as their vectors would fit into memory as floats and byte codes.
    const indexed = {
      text: [] as Segment[],
      vector: [] as Segment[],
      cacheBytes: this.options.memoryBytes / 5,
    };
    const segments: Segment[] = [];
    try {
      const positions = source.indexes.map((name) =>
        this.store.use(name, (index) => {
          const { spec, isComplete, offset } = index.status;
          if (!isComplete) throw indexLost();
          indexed[spec.kind].push(...index.segments.seal());
          for (const segment of indexed[spec.kind]) segment.hold();
          segments.push(...indexed[spec.kind]);
          return feedPosition(offset);
        }),
      );
      const position = Math.max(...positions) as CommitSeq;
      const steps = this.store.guarded(() => new SearchRun(plan, position).inIndexes(indexed));
      this.searches.set(number, { steps, position, segments: segments.splice(0) });
    } finally {
      for (const segment of segments) segment.release();
    }
    return this.resume(number, []);
  }

  resume(number: number, objects: ReadObjects): SearchStep {
    const search = this.searches.get(number);
    if (search === undefined) throw indexLost();
    const { position } = search;
    const step = this.store.guarded(() => search.steps.next(objects));
    return step.done === true ? { position, hits: step.value } : { position, wanted: step.value };
  }

  end(number: number): void {
    for (const segment of this.searches.get(number)?.segments ?? []) segment.release();
    this.searches.delete(number);
  }
}
