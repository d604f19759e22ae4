/// <reference lib="esnext.disposable" preserve="true" />
import { AgentStateError } from './errors.js';
import type { StoredObject } from './objects.js';
import { type ChangeEvent, removalOf, type WatchEvent, withVersion } from './watch/events.js';
import { comparesObjects, type WatchFilter } from './watch/options.js';

/** Options of a mirror. With a filter, it contains the result of a query. */
export interface MirrorOptions extends WatchFilter {
  /** Closes the mirror. */
  readonly signal?: AbortSignal;
}

/** Called with each change after the copy includes it. */
export type MirrorListener<Body> = (change: ChangeEvent<Body>) => void;
type Stream<Body> = AsyncIterable<WatchEvent<Body>>;

/**
 * An up-to-date copy of a namespace in memory. It holds the state at {@link position}, which lags behind the newest
 * write by the network latency. The changes of a batch are applied one after another. While the connection is down, the
 * copy stays readable; it catches up after reconnecting.
 */
export class Mirror<Body = unknown> implements AsyncDisposable {
  private objects = new Map<string, StoredObject<Body>>();
  /** The objects of an incomplete initial state. Reads use the old copy until it is complete. */
  private loading: Map<string, StoredObject<Body>> | undefined = new Map();
  private readonly listeners = new Set<MirrorListener<Body>>();
  private readonly closeController = new AbortController();
  private seq = 0;
  private isComplete = false;
  /** Resolves when the copy is complete. Rejects if the mirror ends before that. */
  readonly ready: Promise<void>;
  /** Resolves when the mirror is closed. Rejects if an error ended it, for example a missing permission. */
  readonly ended: Promise<void>;
  private resolveReady: () => void = () => undefined;

  /** @internal */
  constructor(
    open: (signal: AbortSignal) => Stream<Body>,
    private readonly filter: WatchFilter,
    signal?: AbortSignal,
  ) {
    const onAbort = (): void => this.closeController.abort();
    if (signal?.aborted) onAbort();
    signal?.addEventListener('abort', onAbort, { once: true });
    const complete = new Promise<void>((resolve) => (this.resolveReady = resolve));
    this.ended = this.follow(open(this.closeController.signal)).finally(() =>
      signal?.removeEventListener('abort', onAbort),
    );
    const endedEarly = this.ended.then(() => {
      if (!this.isComplete) throw new AgentStateError('the mirror was closed before it was complete');
    });
    this.ready = Promise.race([complete, endedEarly]);
    // Prevents unhandled rejections in programs that do not await these promises.
    this.ready.catch(() => undefined);
    this.ended.catch(() => undefined);
    endedEarly.catch(() => undefined);
  }

  /** Returns an object of the copy, or `undefined` if there is none. */
  get(id: string): StoredObject<Body> | undefined {
    return this.objects.get(id);
  }
  /** Whether the copy contains an object with this id. */
  has(id: string): boolean {
    return this.objects.has(id);
  }
  /** The number of objects in the copy. */
  get size(): number {
    return this.objects.size;
  }
  /** Returns all objects by id. */
  entries(): IterableIterator<[string, StoredObject<Body>]> {
    return this.objects.entries();
  }
  /** The commit position of the copy; 0 before it is complete. */
  get position(): number {
    return this.seq;
  }

  /** Calls the listener for each further change. Returns a function that removes it. */
  subscribe(listener: MirrorListener<Body>): () => void {
    this.listeners.add(listener);
    return () => void this.listeners.delete(listener);
  }

  /** Closes the mirror. The copy stays readable. */
  async close(): Promise<void> {
    this.closeController.abort();
    await this.ended.catch(() => undefined);
  }

  /** Closes the mirror at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  private async follow(events: Stream<Body>): Promise<void> {
    for await (const event of events) {
      if (event.type === 'RESYNC') {
        if (event.reason === 'compacted') this.loading = new Map();
      } else if (event.type === 'BOOKMARK') {
        this.complete(event.commit_seq);
      } else if (this.loading !== undefined) {
        if (event.type === 'PUT') this.loading.set(event.id, event.object);
        else this.loading.delete(event.id);
      } else {
        this.apply(event);
      }
    }
  }

  private apply(event: ChangeEvent<Body>): void {
    const before = this.objects.get(event.id);
    if (event.type === 'PUT') this.objects.set(event.id, event.object);
    else this.objects.delete(event.id);
    this.seq = event.commit_seq;
    this.notify(withVersion(event, before));
  }

  /** A bookmark completes an initial state. Listeners receive its differences from the old copy as changes. */
  private complete(position: number): void {
    const { loading, objects } = this;
    this.seq = position;
    if (loading === undefined) return;
    this.loading = undefined;
    this.isComplete = true;
    this.objects = loading;
    this.resolveReady();
    if (this.listeners.size === 0) return;
    for (const object of loading.values()) {
      if (objects.get(object.id)?.commit_seq !== object.commit_seq) this.notify(putOf(object));
    }
    const isFiltered = comparesObjects(this.filter);
    for (const [id, object] of objects) {
      if (!loading.has(id)) this.notify(withVersion(removalOf(object.ns, id, position, isFiltered), object));
    }
  }

  private notify(event: ChangeEvent<Body>): void {
    for (const listener of this.listeners) listener(event);
  }
}

const putOf = <Body>(object: StoredObject<Body>): ChangeEvent<Body> => {
  const { id, ns, commit_seq, ts, body } = object;
  return { type: 'PUT', ns, id, commit_seq, ts, object, body };
};
