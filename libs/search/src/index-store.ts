import { basename, dirname, join } from 'node:path';
import { indexLost } from './errors';
import { type IndexSpec, type IndexState, newState, SearchIndex } from './search-index';
import { ColumnCache } from './segments/column-cache';
import { IndexFolder, NoRoomForSegment, syncFolder } from './segments/index-folder';
import { CorruptSegment } from './segments/segment';

export interface IndexStoreOptions {
  /** Has a folder for each saved index. */
  readonly folder: string;
  readonly memoryBytes: number;
  /** Returns the free space that indexes must leave on the disk. */
  readonly keptBytes: () => number;
}

/** `unsaved` leaves the index in memory. The other kinds have dropped it. */
export interface Problem {
  readonly index: string;
  readonly kind: 'corrupt' | 'full' | 'unpurged' | 'unsaved';
  readonly error: unknown;
  /** The size of the file for which the disk had no room. */
  readonly neededBytes?: number | undefined;
}

/** Estimated memory of an index without rows, and the bounds of the weight of a full segment. */
const INDEX_BYTES = 16_384;
const FULL_BYTES = { least: 65_536, most: 16 * 1_048_576 };
/** Pause after a failure to save, which each further page would only repeat. */
const SAVE_AGAIN_MS = 10_000;

/** The indexes of a node by their names. Divides its memory between their unsaved rows and the cache of their files. */
export class IndexStore {
  private readonly indexes = new Map<string, { readonly index: SearchIndex; bytes: number }>();
  private readonly cache: ColumnCache;
  private readonly fullBytes: number;
  /** The memory that is no cache. */
  private heldBytes = 0;
  private nextSaveMs = 0;

  constructor(
    private readonly options: IndexStoreOptions,
    private readonly onProblem: (problem: Problem) => void,
  ) {
    this.cache = new ColumnCache(options.memoryBytes);
    this.fullBytes = Math.max(FULL_BYTES.least, Math.min(FULL_BYTES.most, options.memoryBytes / 4));
  }

  /** Estimated memory. */
  get bytes(): number {
    return this.heldBytes + this.cache.bytes;
  }

  /** Opens these saved indexes, and returns the names of all open ones. Deletes those that can't be opened. */
  openSaved(names: readonly string[]): readonly string[] {
    for (const name of names) {
      const files = this.folderOf(name, true);
      try {
        const saved = files.open();
        if (saved) this.add(name, new SearchIndex(saved.state, files, this.fullBytes, saved.segments));
        else files.delete();
      } catch (error) {
        files.delete();
        this.onProblem({ index: name, kind: 'corrupt', error });
      }
    }
    return [...this.indexes.keys()];
  }

  create(name: string, spec: IndexSpec, isDurable: boolean): void {
    this.add(name, new SearchIndex(newState(spec), this.folderOf(name, isDurable), this.fullBytes));
  }

  /** Runs a step that may change an index, and then keeps to the memory. Throws `not_ready` if the index is lost. */
  use<Result>(name: string, step: (index: SearchIndex) => Result): Result {
    const index = this.indexes.get(name)?.index;
    if (index === undefined) throw indexLost();
    return this.guarded(() => {
      const result = step(index);
      if (index.segments.isDue) this.save(name);
      this.measure(name);
      this.makeRoom();
      return result;
    });
  }

  /** Runs a step that reads files. If one is corrupt, drops its index and throws `not_ready`. */
  guarded<Result>(step: () => Result): Result {
    try {
      return step();
    } catch (error) {
      if (!(error instanceof CorruptSegment)) throw error;
      this.lose({ index: basename(dirname(error.path)), kind: 'corrupt', error });
      throw indexLost();
    }
  }

  save(name: string): void {
    if (performance.now() < this.nextSaveMs) return;
    try {
      this.indexes.get(name)?.index.save();
    } catch (error) {
      if (error instanceof CorruptSegment) throw error;
      const neededBytes = error instanceof NoRoomForSegment ? error.bytes : undefined;
      this.nextSaveMs = performance.now() + SAVE_AGAIN_MS;
      this.onProblem({ index: name, kind: 'unsaved', error, neededBytes });
    }
  }

  /** See `SearchIndex.purge`. An index whose files can't be replaced is dropped. */
  purge(name: string, erasedThrough: number | undefined): boolean {
    return this.use(name, (index) => {
      try {
        const hasMore = index.purge(erasedThrough);
        if (!hasMore) syncFolder(index.folder.path);
        return hasMore;
      } catch (error) {
        this.lose({ index: name, kind: 'unpurged', error });
        throw indexLost();
      }
    });
  }

  drop(name: string): void {
    const known = this.indexes.get(name);
    this.indexes.delete(name);
    this.heldBytes -= known?.bytes ?? 0;
    known?.index.clear();
  }

  /** Deletes a saved index, whether or not it is open. */
  delete(name: string): void {
    this.drop(name);
    this.folderOf(name, true).delete();
  }

  private add(name: string, index: SearchIndex): void {
    this.indexes.set(name, { index, bytes: 0 });
    this.measure(name);
  }

  private measure(name: string): void {
    const known = this.indexes.get(name)!;
    const { rows, unwrittenBytes } = known.index.segments;
    this.heldBytes -= known.bytes;
    known.bytes = INDEX_BYTES + rows + unwrittenBytes;
    this.heldBytes += known.bytes;
  }

  /** Saves the index with the most unsaved rows. Only if the disk refuses them can an index be too large. */
  private makeRoom(): void {
    const { memoryBytes } = this.options;
    if (this.heldBytes > memoryBytes / 2) {
      const [name, { index }] = [...this.indexes]
        .map(([one, known]) => [one, known, known.index.segments.unwrittenBytes] as const)
        .reduce((left, right) => (left[2] >= right[2] ? left : right));
      if (index.segments.unwrittenBytes > 0) this.save(name);
      this.measure(name);
      if (index.segments.unwrittenBytes > 0 && this.heldBytes > memoryBytes)
        this.lose({
          index: name,
          kind: 'full',
          error: new Error('the index fits neither the disk nor memory'),
        });
    }
    this.cache.resize(memoryBytes - this.heldBytes);
  }

  private lose(problem: Problem): void {
    this.drop(problem.index);
    this.onProblem(problem);
  }

  private folderOf(name: string, isDurable: boolean): IndexFolder<IndexState> {
    return new IndexFolder(join(this.options.folder, name), isDurable, this.cache, this.options.keptBytes);
  }
}
