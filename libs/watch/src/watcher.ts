import type { ChangeBatch, CommitSeq, ScannedObject } from '#contracts';
import type { Steps } from '#state-machine';
import { Chain, ChunkGatherer, type Link } from './chain';
import type { HubContext } from './context';
import { Effort } from './effort';
import type { Feed } from './feed';
import { gatherMatches, type FilterGroup, type GroupMember } from './filter-group';
import { BatchFrames, KEEP_ALIVE_FRAME, endFrame, initialFrame, overflowFrame } from './frames';
import type {
  ChangePage,
  ObjectScan,
  WatchDropReason,
  WatchEndReason,
  WatchFilter,
  WatchHandle,
  WatchRequest,
  WatchSink,
} from './types';

/** No position was sent yet. */
const NO_POSITION = -1 as CommitSeq;
const NOT_BLOCKED = -1;
/** Pages or feed steps that one step processes before other tasks get their turn. */
const ROUNDS = 4;
const STEP_COST = 10;
const PAGE_COST = 300;
const WRITE_COST = 4;
const WRITTEN_BYTES_PER_MICROSECOND = 1_024;

export interface WatcherContext extends HubContext {
  /** Removes a closed watcher from the hub. */
  release(watcher: Watcher): void;
}

/**
 * The stream of one client. It reads the state (`initial`), then the history (`catching_up`), one page at a time and
 * only while its sink accepts data. Once it has reached the position of the feed, it is `live` and reads its group's
 * chain.
 */
export class Watcher implements WatchHandle, GroupMember {
  queued = false;
  readonly owner: string | undefined;
  readonly group: FilterGroup;
  private readonly expiresAtMs: number;
  private stage: 'initial' | 'catching_up' | 'live' | 'closed';
  /**
   * All matching changes up to this position were written to the sink, so a client can resume after it without losing
   * any.
   */
  private position: CommitSeq = NO_POSITION;
  /** The value for `position` once the rest of the chain is written: the position that the last page reached. */
  private readThrough: CommitSeq = NO_POSITION;
  private lastLink: Link;
  private scan: ObjectScan | undefined;
  private initialFilter: WatchFilter | undefined;
  /** Whether objects of the state were written, but no position yet. */
  private sentObjects = false;
  /** Whether a page was requested and has not arrived yet. */
  private pageRequested = false;
  /** The remaining steps for a page of history. */
  private matching: Steps<void> | undefined;
  private readonly effort = new Effort();
  private blockedSinceMs = NOT_BLOCKED;
  private bookmarkDueMs = 0;
  private keepAliveDueMs = 0;

  constructor(
    private readonly context: WatcherContext,
    readonly feed: Feed<Watcher>,
    group: FilterGroup,
    private readonly sink: WatchSink,
    request: WatchRequest,
    start: CommitSeq,
  ) {
    this.group = group;
    this.owner = request.owner;
    this.expiresAtMs = request.expiresAtMs ?? Infinity;
    const nowMs = context.clock.monotonicMs();
    this.bookmarkDueMs = nowMs + context.limits.bookmarkMs;
    this.keepAliveDueMs = nowMs + context.limits.keepAliveMs;
    this.lastLink = new Chain(NO_POSITION).tail;
    if (request.initial) {
      this.stage = 'initial';
      this.initialFilter = request.filter;
    } else {
      this.stage = 'catching_up';
      this.loadBookmark(start);
    }
    context.queue.add(this);
  }

  drained(): void {
    if (this.stage === 'closed' || this.blockedSinceMs === NOT_BLOCKED) return;
    this.blockedSinceMs = NOT_BLOCKED;
    this.group.blocked.delete(this);
    this.context.queue.add(this);
  }

  close(): void {
    if (this.stage === 'closed') return;
    this.stage = 'closed';
    this.scan?.close();
    this.scan = this.matching = undefined;
    this.lastLink = new Chain(NO_POSITION).tail;
    this.context.release(this);
  }

  /**
   * Disconnects the client with the position to resume from. If no position was sent yet, the client has to start
   * over.
   */
  drop(reason: WatchDropReason): void {
    if (this.stage === 'closed') return;
    if (this.position !== NO_POSITION) {
      this.context.tally.overflows++;
      this.sink.write(overflowFrame(this.position, this.context.limits.retryAfterMs));
    }
    this.sink.end(reason);
    this.context.observer.dropped(reason);
    this.close();
  }

  finish(reason: WatchEndReason): void {
    if (this.stage === 'closed') return;
    this.context.tally.ends++;
    this.sink.write(endFrame(reason));
    this.sink.end(reason);
    this.close();
  }

  /** Events queued for this watcher. */
  backlog(): number {
    return this.stage === 'live' ? this.group.chain.tail.eventsEnd - this.lastLink.eventsEnd : 0;
  }

  /** Drops a live watcher whose queue exceeds its limits. */
  checkBuffer(): void {
    const { tail } = this.group.chain;
    const { bufferEvents, bufferBytes } = this.context.limits;
    const excess =
      tail.eventsEnd - this.lastLink.eventsEnd > bufferEvents ||
      tail.bytesEnd - this.lastLink.bytesEnd > bufferBytes;
    if (excess) this.drop('overflow');
  }

  /** Writes queued chunks until the sink is full. Returns the cost. */
  flush(nowMs: number): number {
    let cost = 0;
    let oldestMs = -1;
    while (this.blockedSinceMs === NOT_BLOCKED && this.stage !== 'closed') {
      const next = this.lastLink.next;
      if (next === undefined) break;
      this.lastLink = next;
      if (oldestMs < 0) oldestMs = next.receivedMs;
      // The chain of the group doesn't include positions that this stream reached through a page or a bookmark.
      if (next.through > this.position) this.position = next.through;
      const { tally } = this.context;
      tally.puts += next.puts;
      tally.deletes += next.deletes;
      tally.leaves += next.leaves;
      tally.bookmarks += next.bookmarks;
      cost += WRITE_COST + next.chunk.length / WRITTEN_BYTES_PER_MICROSECOND;
      this.write(next.chunk, nowMs);
    }
    if (cost === 0 || this.stage === 'closed') return cost;
    this.bookmarkDueMs = nowMs + this.context.limits.bookmarkMs;
    this.keepAliveDueMs = nowMs + this.context.limits.keepAliveMs;
    if (oldestMs >= 0) this.context.observer.emitLag((nowMs - oldestMs) / 1_000);
    if (this.stage === 'live' && this.blockedSinceMs !== NOT_BLOCKED) this.checkBuffer();
    return cost;
  }

  step(): number {
    const nowMs = this.context.clock.monotonicMs();
    let cost = STEP_COST;
    const { effort } = this;
    for (let round = 0; round < ROUNDS && !effort.isSpent; round++) {
      if (this.matching?.next().done === false) break;
      this.matching = undefined;
      cost += this.flush(nowMs);
      if (!this.canRead()) return cost + effort.take();
      if (this.stage === 'catching_up') cost += this.awaitFeed();
      if (this.stage === 'initial' ? !this.readState() : !this.readHistory()) return cost + effort.take();
      cost += PAGE_COST;
    }
    this.context.queue.add(this);
    return cost + effort.take();
  }

  /** Handles timeouts: an expired token, a stalled client, a due keep-alive or bookmark. */
  tick(nowMs: number, wallMs: number): void {
    if (wallMs >= this.expiresAtMs) {
      this.finish('token_expired');
    } else if (this.blockedSinceMs !== NOT_BLOCKED) {
      if (nowMs - this.blockedSinceMs >= this.context.limits.stallMs) this.drop('stalled');
    } else {
      if (this.stage !== 'live') this.context.queue.add(this);
      if (nowMs >= this.keepAliveDueMs) {
        this.keepAliveDueMs = nowMs + this.context.limits.keepAliveMs;
        this.write(KEEP_ALIVE_FRAME, nowMs);
      }
      if (nowMs >= this.bookmarkDueMs && this.blockedSinceMs === NOT_BLOCKED) this.bookmark(nowMs);
    }
  }

  private bookmark(nowMs: number): void {
    if (this.lastLink.next !== undefined) return;
    if (this.stage === 'live') this.position = this.feed.through;
    else if (this.stage !== 'catching_up') return;
    this.bookmarkDueMs = nowMs + this.context.limits.bookmarkMs;
    this.context.tally.bookmarks++;
    this.write(this.feed.bookmarkFrame(this.position), nowMs);
  }

  private write(chunk: Uint8Array, nowMs: number): void {
    if (this.sink.write(chunk) || this.stage === 'closed') return;
    this.blockedSinceMs = nowMs;
    if (this.stage === 'live') this.group.blocked.add(this);
  }

  private canRead(): boolean {
    const free =
      this.blockedSinceMs === NOT_BLOCKED && this.lastLink.next === undefined && !this.pageRequested;
    return free && (this.stage === 'initial' || this.stage === 'catching_up');
  }

  private loadBookmark(position: CommitSeq): void {
    const chain = new Chain(NO_POSITION);
    this.lastLink = chain.tail;
    const gatherer = new ChunkGatherer(chain);
    gatherer.add(this.feed.bookmarkFrame(position), 'bookmark', -1, position);
    gatherer.cut();
    this.readThrough = position;
  }

  /** Reads one page of the state. Returns `false` if the page arrives later. */
  private readState(): boolean {
    const { source, limits } = this.context;
    const scan = (this.scan ??= source.openScan(this.feed.ns, this.initialFilter ?? {}));
    const rows = scan.next(limits.pageBytes, (later) => this.stateArrived(scan, later));
    if (scan.exhausted === false) this.effort.bytes += limits.pageBytes;
    if (rows === undefined) this.pageRequested = true;
    else this.loadState(scan, rows);
    return rows !== undefined;
  }

  private stateArrived(scan: ObjectScan, rows: readonly ScannedObject[] | undefined): void {
    if (this.scan !== scan) return;
    this.pageRequested = false;
    if (rows !== undefined) {
      this.loadState(scan, rows);
      this.context.queue.add(this);
    } else if (this.sentObjects) {
      this.drop('interrupted');
    } else {
      // Nothing was sent yet, so the next tick can start over, possibly with another replica.
      scan.close();
      this.scan = undefined;
    }
  }

  private loadState(scan: ObjectScan, rows: readonly ScannedObject[]): void {
    const { ns } = this.feed;
    if (rows.length > 0) {
      this.sentObjects = true;
      const chain = new Chain(NO_POSITION);
      this.lastLink = chain.tail;
      const gatherer = new ChunkGatherer(chain);
      for (const row of rows) gatherer.add(initialFrame(ns, row), 'put', -1);
      gatherer.cut();
    } else if (scan.exhausted !== false) {
      const { position } = scan;
      scan.close();
      this.scan = undefined;
      this.initialFilter = undefined;
      this.stage = 'catching_up';
      this.loadBookmark(position);
    }
  }

  /** Lets the feed advance if this stream is ahead of it. Returns the cost. */
  private awaitFeed(): number {
    if (this.readThrough > this.position) this.position = this.readThrough;
    return this.position > this.feed.through ? this.feed.advanceTo(this.position) : 0;
  }

  /** Reads one page of history or goes live. Returns `false` if there is nothing more to do now. */
  private readHistory(): boolean {
    const { source, limits } = this.context;
    const { feed } = this;
    if (this.position > feed.through) {
      feed.wakeOnProgress(this);
      return false;
    }
    if (this.position === feed.through) {
      this.goLive();
      return false;
    }
    const from = (this.position + 1) as CommitSeq;
    if (from <= source.position(feed.ns)) {
      if (source.firstAvailable(feed.ns) > from) {
        this.drop('compacted');
        return false;
      }
      const { detail } = this.group.filter;
      const request = { ns: feed.ns, from, maxBytes: limits.pageBytes, detail };
      const page = source.changes(request, (later) => this.pageArrived(from, later));
      if (page === undefined) {
        this.pageRequested = true;
        // The source may have read the first part of a large batch.
        this.effort.bytes += limits.pageBytes;
        return false;
      }
      this.loadBatches(page.batches, page.through);
      return page.through > this.position;
    }
    const ahead = feed.unappliedAfter(this.position, this.group.filter);
    this.loadBatches(ahead, ahead[ahead.length - 1]?.commitSeq ?? this.position);
    return ahead.length > 0;
  }

  /** Handles a page that arrived later. Without a page, the next tick retries. */
  private pageArrived(from: CommitSeq, page: ChangePage | undefined): void {
    this.pageRequested = false;
    if (this.stage === 'closed' || page === undefined) return;
    if (this.context.source.firstAvailable(this.feed.ns) > from) {
      this.drop('compacted');
      return;
    }
    this.loadBatches(page.batches, page.through);
    this.context.queue.add(this);
  }

  private loadBatches(batches: readonly ChangeBatch[], through: CommitSeq): void {
    if (batches.length > 0) this.matching = this.match(batches, through);
    else this.readThrough = through;
  }

  private *match(batches: readonly ChangeBatch[], through: CommitSeq): Steps<void> {
    const { filter } = this.group;
    const chain = new Chain(this.position);
    const first = chain.tail;
    const run = batches.map((batch) => new BatchFrames(batch, -1, filter.where));
    yield* gatherMatches(chain, run, { filter, watchers: 0 }, this.effort);
    this.lastLink = first;
    this.readThrough = through;
  }

  private goLive(): void {
    this.stage = 'live';
    this.lastLink = this.group.chain.tail;
    this.group.live.add(this);
  }
}
