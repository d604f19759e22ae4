import { setTimeout as delay } from 'node:timers/promises';
import { type CommitSeq, STREAM_END, type StreamPage } from '#contracts';
import type { Engine, ReadOptions } from '#replication';
import { feedPosition } from '#state-machine';
import type { Lanes } from './lanes';
import type { IndexStatus } from './search-index';
import type { SearchThread } from './search-thread';

/** A page takes the thread a few milliseconds, which searches must wait. */
const PAGE_BYTES = 262_144;
const READ_TIMEOUT_MS = 5_000;
/** An index is updated this often while its namespace changes, so that a search has little to catch up. */
const FOLLOW_MS = 50;
/** After a crash, an index reads the changes of this time from the history. */
const SAVE_MS = 10_000;

export interface FollowerOptions {
  readonly engine: Pick<Engine, 'read'>;
  readonly thread: SearchThread;
  /** Limits the pages that are read or applied at the same time, for all indexes. */
  readonly pages: Lanes;
}

export async function readFeed(
  engine: Pick<Engine, 'read'>,
  ns: string,
  from: string,
  options: ReadOptions,
): Promise<{ readonly page: StreamPage; readonly commitSeq: CommitSeq }> {
  const { outcome, commitSeq } = await engine.read({ kind: 'feed', ns, from, maxBytes: PAGE_BYTES }, options);
  if (outcome.kind !== 'stream') throw new Error(`expected a feed from the engine, got ${outcome.kind}`);
  return { page: outcome, commitSeq };
}

/** The main thread's record of an index in the search thread. It follows the feed of its namespace, like a client. */
export class FollowedIndex {
  isOpen = true;
  /** Whether its namespace may have changed since `follow` last read it. */
  mayLag = true;
  /** Whether the settings keep it without searches. */
  isRequired = false;
  searchedMs = performance.now();
  /** The highest commit position that the index must reach. */
  private target = 0 as CommitSeq;
  private savedMs = -Infinity;
  private purgedThrough: number | undefined;
  private nextPage: Promise<void> | undefined;
  private isFollowing = false;

  constructor(
    readonly name: string,
    public status: IndexStatus,
    readonly place: { readonly key: string; readonly hasReplica: boolean; readonly isSpare: boolean },
    private readonly options: FollowerOptions,
  ) {
    this.purgedThrough = status.purgedThrough;
  }

  get isDurable(): boolean {
    return this.place.hasReplica && !this.place.isSpare;
  }

  /** A node without a replica has to request the changes of a namespace. */
  get needsFollowing(): boolean {
    return this.mayLag || this.needsSaving || !this.place.hasReplica;
  }

  private get needsSaving(): boolean {
    return this.isOpen && this.isDurable && this.status.isLarge && this.status.hasUnsavedChanges;
  }

  get position(): CommitSeq {
    return feedPosition(this.status.offset);
  }

  hasReached(target: CommitSeq): boolean {
    return this.status.isComplete && this.position >= target;
  }

  /** Applies the next page of the feed, unless the index has reached the target. Concurrent callers share the page. */
  async advance(target: CommitSeq): Promise<void> {
    if (target > this.target) this.target = target;
    if (this.hasReached(target)) return;
    this.nextPage ??= this.options.pages
      .run(() => this.applyPage())
      .finally(() => (this.nextPage = undefined));
    await this.nextPage;
  }

  /** Keeps the index up to date and saved while its namespace changes. Returns `false` if the namespace is gone. */
  async follow(): Promise<boolean> {
    if (this.isFollowing) return true;
    this.isFollowing = true;
    try {
      for (let reached = this.position; this.isOpen; await delay(FOLLOW_MS)) {
        this.mayLag = false;
        const { next, erasedThrough } = await this.catchUp();
        if (feedPosition(next) === 0 && reached > 0) return false;
        if (erasedThrough !== this.purgedThrough) await this.purgeThrough(erasedThrough);
        if (performance.now() >= this.savedMs + SAVE_MS) await this.save();
        if (this.position === reached) break;
        reached = this.position;
      }
      return true;
    } finally {
      this.isFollowing = false;
    }
  }

  /** Removes all that the namespace has lost so far from the index and its files. Returns `false` if the namespace is gone. */
  async purge(): Promise<boolean> {
    const { next, erasedThrough } = await this.catchUp();
    if (feedPosition(next) === 0) return false;
    await this.purgeThrough(erasedThrough);
    return true;
  }

  async save(): Promise<void> {
    if (!this.needsSaving) return;
    this.savedMs = performance.now();
    this.status = await this.options.thread.call('save', this.name);
  }

  private async catchUp(): Promise<StreamPage> {
    const page = await this.read(STREAM_END);
    const target = feedPosition(page.next);
    while (this.isOpen && !this.hasReached(target)) await this.advance(target);
    return page;
  }

  private async purgeThrough(erasedThrough: number | undefined): Promise<void> {
    while (this.isOpen && (await this.options.thread.call('purge', this.name, erasedThrough)));
    this.purgedThrough = erasedThrough;
  }

  private async applyPage(): Promise<void> {
    const { data, next, isAtEnd } = await this.read(this.status.offset);
    if (!this.isOpen) return;
    this.status = await this.options.thread.call('apply', this.name, {
      data: Buffer.concat(data),
      next,
      isAtEnd,
    });
  }

  /** A node without a replica may read each page from another one, which must not be behind the index. */
  private async read(from: string): Promise<StreamPage> {
    const minSeq = Math.max(this.target, this.position) as CommitSeq;
    const options = { consistency: { kind: 'stale', minSeq }, timeoutMs: READ_TIMEOUT_MS } as const;
    return (await readFeed(this.options.engine, this.status.spec.ns, from, options)).page;
  }
}
