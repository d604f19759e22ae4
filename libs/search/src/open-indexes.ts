import { randomUUID } from 'node:crypto';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { matchesName, StateError } from '#contracts';
import type { DerivedData, Engine, NamespaceOperations } from '#replication';
import { indexTooLarge } from './errors';
import { FollowedIndex, type FollowerOptions } from './followed-index';
import type { IndexStoreOptions, Problem } from './index-store';
import { Lanes } from './lanes';
import { configuredSpecs, isCurrent, isSame } from './query-settings';
import { type IndexSpec, type IndexStatus, newState } from './search-index';
import { SearchThread, type ThreadCall } from './search-thread';

/** The name of an index is a UUID. Other entries of the folder are not the node's. */
const INDEX_NAME = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

export interface OpenIndexesOptions extends Omit<IndexStoreOptions, 'keptBytes'> {
  readonly engine: Pick<Engine, 'read' | 'readiness' | 'disk' | 'search'> & {
    readonly namespaces: Pick<NamespaceOperations, 'settings' | 'hasReplica'>;
  };
  readonly onWarning: (what: string, error: unknown) => void;
}

const PAGES_IN_FLIGHT = 4;
/** Indexes that one call of `maintain` updates. */
const MAINTAINED_INDEXES = 100;
/** An index that no setting requires is dropped after this time without a search: a small one, and a saved one. */
const IDLE_MS = { small: 600_000, saved: 30 * 86_400_000 };
/** Pause before an index is built again that was too large. */
const REFUSAL_MS = 30_000;
/** The node keeps one index for each such part of its memory. */
const BYTES_PER_INDEX = 65_536;
const LEAST_INDEXES = 16;
/** The saved indexes of a namespace for vector fields that searches name. */
const SAVED_FIELDS = 3;
/** Ends the key of the index that all further fields take turns in. It is never saved, because any search can replace it. */
const SPARE = ' spare';

const WARNINGS: Readonly<Record<Problem['kind'], string>> = {
  corrupt: 'search index is corrupt; rebuilding it',
  unpurged: 'erased data not removed from a search index; rebuilding it',
  unsaved: 'search index not saved; keeping it in memory',
  full: 'search index fits neither the disk nor memory; refusing its searches',
};

/** Decides which indexes a node has, and keeps them up to date. */
export class OpenIndexes implements DerivedData {
  readonly thread: SearchThread;
  /** Resolves once the saved indexes are open. No other may be opened before. */
  ready: Promise<void>;
  private readonly indexes = new Map<string, FollowedIndex>();
  /** The keys of indexes that were too large, and the time until which their searches are refused. */
  private readonly refused = new Map<string, number>();
  private readonly follower: FollowerOptions;
  private readonly maxIndexes: number;
  /** The last file of an index for which the disk had no room, until it has. */
  private unsaved: { readonly ns: string | undefined; readonly bytes: number } | undefined;
  /** The namespaces that the next call of `maintain` examines; `undefined` for all. */
  private changed: Set<string> | undefined;
  private readonly stopFollowing: () => void;
  private hasBeenReady = false;
  private isStopped = false;

  constructor(private readonly options: OpenIndexesOptions) {
    this.thread = new SearchThread(
      { ...options, keptBytes: () => options.engine.disk.keptBytes() },
      {
        onProblem: ({ index, kind, error, neededBytes }) => {
          if (neededBytes !== undefined) this.noteUnsaved(index, neededBytes);
          options.onWarning(WARNINGS[kind], error);
          if (kind !== 'unsaved') this.forget([index], kind === 'full');
        },
        onLost: (error, call) => this.restart(error, call),
      },
    );
    this.follower = { engine: options.engine, thread: this.thread, pages: new Lanes(PAGES_IN_FLIGHT) };
    this.maxIndexes = Math.max(LEAST_INDEXES, options.memoryBytes / BYTES_PER_INDEX);
    this.ready = this.openSaved([]);
    this.stopFollowing = options.engine.search.follow((ns) => {
      if (ns === undefined) this.changed = undefined;
      else this.changed?.add(ns);
    });
  }

  /** Returns the index with this content, if there is one. */
  find(spec: IndexSpec): FollowedIndex | undefined {
    return keysOf(spec)
      .map((key) => this.indexes.get(key))
      .find((known) => known && isSame(known.status.spec, spec) && !this.hasMoved(known));
  }

  /** Returns the index with this content, which may be new. Throws if one of its kind was too large a moment ago. */
  open(spec: IndexSpec): FollowedIndex {
    const known = this.find(spec);
    if (known !== undefined) return known;
    if (performance.now() < (this.refused.get(kindOf(spec)) ?? 0))
      throw indexTooLarge(this.options.memoryBytes, this.diskRefusal());
    let key = this.vacate(spec);
    const isFurtherField = keysOf(spec).some((one) => this.indexes.has(one));
    while (this.indexes.size >= this.maxIndexes) {
      const least = this.leastValuable();
      if (isFurtherField && isValuable(least)) {
        // It must not displace a saved index. So it exceeds the limit by one, and is the next to be dropped.
        key = kindOf(spec) + SPARE;
        break;
      }
      this.drop(least);
    }
    const status = { ...newState(spec), objects: 0, hasUnsavedChanges: false };
    const index = this.add(key, randomUUID(), status, this.options.engine.namespaces.hasReplica(spec.ns));
    this.thread.call('create', index.name, spec, index.isDurable).catch(() => undefined);
    return index;
  }

  /** Builds the indexes of this node's replicas, updates indexes and drops obsolete ones. Call it twice a second. */
  async maintain(): Promise<void> {
    await this.ready;
    // Until a started node has applied its log, it may lack the settings and the replicas of its saved indexes.
    this.hasBeenReady ||= this.options.engine.readiness().every(({ ok }) => ok);
    if (!this.hasBeenReady || this.isStopped) return;
    if (this.diskRefusal() === undefined) this.unsaved = undefined;
    const nowMs = performance.now();
    for (const [key, untilMs] of this.refused) {
      if (untilMs >= nowMs) continue;
      this.refused.delete(key);
      this.changed = undefined;
    }
    const { changed } = this;
    this.changed = new Set();
    for (const spec of this.requiredSpecs(changed)) {
      if (this.indexes.size >= this.maxIndexes) break;
      if (!this.indexes.has(kindOf(spec)) && !this.refused.has(kindOf(spec))) this.open(spec);
    }
    const due: FollowedIndex[] = [];
    for (const index of this.indexes.values()) {
      index.mayLag ||= changed?.has(index.status.spec.ns) ?? true;
      if (due.length < MAINTAINED_INDEXES && (index.needsFollowing || isIdle(index, nowMs))) due.push(index);
    }
    for (const index of due) this.keepOrDrop(index, nowMs);
    await Promise.all(due.map((index) => this.follow(index)));
  }

  /** Brings an index up to date in the background. */
  async follow(index: FollowedIndex): Promise<void> {
    try {
      if (!(await index.follow())) this.drop(index);
    } catch (error) {
      index.mayLag = true;
      if (!(error instanceof StateError)) this.options.onWarning('search index not updated; retrying', error);
      else if (['region_not_allowed', 'compacted'].includes(error.code)) this.drop(index);
    }
  }

  async purge(namespaces: readonly string[]): Promise<boolean> {
    const { ready } = this;
    await ready;
    for (const index of [...this.indexes.values()]) if (this.hasMoved(index)) this.drop(index);
    try {
      for (const index of [...this.indexes.values()]) {
        if (!namespaces.some((name) => matchesName(name, index.status.spec.ns))) continue;
        const isPurged = await index.purge().catch((error: unknown) => {
          if (error instanceof StateError && error.code === 'draining') throw error;
          return false;
        });
        if (!isPurged) this.drop(index);
      }
      const saved = await this.savedNames();
      if (ready !== this.ready) return false;
      // The others were not purged. The thread may have opened some of them before `openSaved` failed.
      const followed = new Set([...this.indexes.values()].map(({ name }) => name));
      const unused = saved.filter((name) => !followed.has(name));
      if (this.thread.isRunning || unused.length > 0) await this.thread.call('sync', unused);
    } catch {
      return false;
    }
    // A thread that has failed or stopped in between leaves files behind, which the next one opens.
    return ready === this.ready && !this.isStopped;
  }

  stats(): { readonly ready: number; readonly building: number; readonly bytes: number } {
    const ready = [...this.indexes.values()].filter(({ status }) => status.isComplete).length;
    return { ready, building: this.indexes.size - ready, bytes: this.thread.bytes };
  }

  async stop(): Promise<void> {
    await this.ready;
    await Promise.allSettled([...this.indexes.values()].map((index) => index.save()));
    this.isStopped = true;
    this.stopFollowing();
    this.forget([...this.indexes.values()].map(({ name }) => name));
    await this.thread.stop();
  }

  private *requiredSpecs(among: Iterable<string> | undefined): Iterable<IndexSpec> {
    const { namespaces, search } = this.options.engine;
    for (const ns of search.indexedInAdvance(among))
      yield* configuredSpecs(ns, namespaces.settings(ns)?.search);
  }

  private keepOrDrop(index: FollowedIndex, nowMs: number): void {
    const { spec } = index.status;
    const { key } = index.place;
    // Moves it to the end of the map, so that all indexes get their turn.
    this.indexes.delete(key);
    this.indexes.set(key, index);
    index.isRequired = [...this.requiredSpecs([spec.ns])].some((required) => kindOf(required) === key);
    const isOutdated = !isCurrent(spec, this.options.engine.namespaces.settings(spec.ns)?.search);
    if (isOutdated || this.hasMoved(index) || isIdle(index, nowMs)) this.drop(index);
  }

  private noteUnsaved(name: string, bytes: number): void {
    const ns = [...this.indexes.values()].find((index) => index.name === name)?.status.spec.ns;
    this.unsaved = { ns, bytes };
  }

  /** Also renews the wait in the node's status. */
  private diskRefusal(): StateError | undefined {
    return this.unsaved && this.options.engine.disk.refusalOfFile({ work: 'index', ...this.unsaved });
  }

  private async openSaved(suspects: readonly string[]): Promise<void> {
    const { folder, onWarning } = this.options;
    try {
      for (const name of suspects) await rm(join(folder, name), { recursive: true, force: true });
      const names = await this.savedNames();
      if (names.length === 0) return;
      for (const [name, status] of await this.thread.call('openSaved', names))
        this.add(this.vacate(status.spec), name, status, true);
    } catch (error) {
      onWarning('saved search indexes not opened; rebuilding them', error);
    }
  }

  private async savedNames(): Promise<string[]> {
    const names = await readdir(this.options.folder).catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT' || error.code === 'ENOTDIR') return [];
      throw error;
    });
    return names.filter((name) => INDEX_NAME.test(name));
  }

  /** The next thread opens the saved indexes, except those that may have caused the failure. */
  private restart(error: NodeJS.ErrnoException, call: ThreadCall | undefined): void {
    this.options.onWarning('search thread failed; reopening its indexes', error);
    const suspects = call ? suspectsOf(call) : [];
    // Building it again at once would end the next thread, too.
    this.forget(suspects, error.code === 'ERR_WORKER_OUT_OF_MEMORY');
    this.forget([...this.indexes.values()].map(({ name }) => name));
    this.ready = this.openSaved(suspects);
  }

  /** Returns the key for a new index, and drops the index that has it. A saved field only loses its key if it is empty. */
  private vacate(spec: IndexSpec): string {
    const keys = keysOf(spec);
    const first = (test: (status: IndexStatus | undefined) => boolean): string | undefined =>
      keys.slice(0, SAVED_FIELDS).find((key) => test(this.indexes.get(key)?.status));
    const key =
      first((known) => isSame(spec, known?.spec)) ??
      first((known) => known === undefined) ??
      first((known) => isEmpty(known!)) ??
      keys.at(-1)!;
    this.drop(this.indexes.get(key));
    return key;
  }

  private add(key: string, name: string, status: IndexStatus, hasReplica: boolean): FollowedIndex {
    const place = { key, hasReplica, isSpare: key.endsWith(SPARE) };
    const index = new FollowedIndex(name, status, place, this.follower);
    this.indexes.set(key, index);
    return index;
  }

  /** Among equally valuable indexes, chooses the longest unused. */
  private leastValuable(): FollowedIndex {
    return [...this.indexes.values()].reduce((left, right) =>
      (Number(isValuable(left)) - Number(isValuable(right)) || left.searchedMs - right.searchedMs) <= 0
        ? left
        : right,
    );
  }

  /** Whether this node has gained or lost its replica. A lost replica may have been corrupt. */
  private hasMoved({ status, place }: FollowedIndex): boolean {
    return place.hasReplica !== this.options.engine.namespaces.hasReplica(status.spec.ns);
  }

  private drop(index: FollowedIndex | undefined): void {
    if (index?.isOpen !== true) return;
    this.close(index);
    // The call only fails if the thread has ended.
    this.thread.call('drop', index.name).catch(() => undefined);
  }

  /** The next call of `maintain` replaces the index, if the settings require one. */
  private close(index: FollowedIndex): void {
    index.isOpen = false;
    this.indexes.delete(index.place.key);
    this.changed?.add(index.status.spec.ns);
  }

  /** Closes indexes that the thread no longer has. */
  private forget(names: readonly string[], isRefused = false): void {
    const forgotten = new Set(names);
    for (const index of this.indexes.values()) {
      if (!forgotten.has(index.name)) continue;
      this.close(index);
      if (isRefused) this.refused.set(kindOf(index.status.spec), performance.now() + REFUSAL_MS);
    }
  }
}

function kindOf({ ns, kind, hasOwnField }: IndexSpec): string {
  return `${ns} ${kind} ${hasOwnField}`;
}

/** Returns the keys that an index can have. They are few, or a reader could fill the node by naming many fields. */
function keysOf(spec: IndexSpec): readonly string[] {
  const kind = kindOf(spec);
  if (!spec.hasOwnField) return [kind];
  return [...Array.from({ length: SAVED_FIELDS }, (_, at) => `${kind} ${at}`), kind + SPARE];
}

function isIdle({ isRequired, isDurable, searchedMs, status }: FollowedIndex, nowMs: number): boolean {
  return !isRequired && nowMs - searchedMs > IDLE_MS[status.isLarge && isDurable ? 'saved' : 'small'];
}

function isEmpty({ isComplete, objects }: IndexStatus): boolean {
  return isComplete && objects === 0;
}

/** A small index is quickly built again. */
function isValuable({ status, place }: FollowedIndex): boolean {
  return status.isLarge && !isEmpty(status) && !place.isSpare;
}

/** Returns the saved indexes that a failed call was changing or opening. */
function suspectsOf({ method, args }: ThreadCall): readonly string[] {
  switch (method) {
    case 'create':
    case 'apply':
    case 'save':
    case 'purge':
    case 'drop':
      return [args[0]];
    case 'sync':
    case 'openSaved':
      return args[0];
    // A search checks all that it reads, so its failure is no reason to delete the files of other readers.
    case 'search':
    case 'resume':
    case 'end':
      return [];
  }
}
