import { ReplacedDetail, StateError, type ChangeBatch, type CommitSeq } from '#contracts';
import type { Tally } from './context';
import { Feed } from './feed';
import { CompiledFilter } from './filter';
import {
  PAGE_BYTES_DEFAULT,
  RETRY_AFTER_MS_DEFAULT,
  RETRY_AFTER_SECONDS,
  WATCH_EVENT_SOURCES,
  type WatchEventSource,
  type WatchHubOptions,
} from './options';
import type { StreamReader } from './stream-readers';
import { TurnQueue } from './turn-queue';
import type { ChangePage, PageRequest, WatchEndReason, WatchHandle, WatchRequest, WatchSink } from './types';
import { Watcher, type WatcherContext } from './watcher';

export interface WatchStats {
  readonly clients: number;
  /** Watched namespaces. */
  readonly namespaces: number;
  /** Events queued for delivery, summed over all watchers. */
  readonly backlogEvents: number;
}

const TICK_MIN_MS = 10;
const TICK_MAX_MS = 1_000;

/** All watches of one node. README.md lists the invariants and the host's duties. */
export class WatchHub {
  private readonly context: WatcherContext;
  private readonly feeds = new Map<string, Feed<Watcher>>();
  private readonly owners = new Map<string, number>();
  private readonly tally: Tally = {
    puts: 0,
    deletes: 0,
    leaves: 0,
    bookmarks: 0,
    overflows: 0,
    ends: 0,
    received: { local: 0, nats: 0, peer: 0, log: 0 },
  };
  private readonly onWatched: (ns: string, watched: boolean) => void;
  private readonly tickMs: number;
  private clients = 0;
  private draining = false;
  private cancelTick: (() => void) | undefined;

  constructor(options: WatchHubOptions) {
    const { source, clock, observer } = options;
    const limits = {
      ...options.limits,
      pageBytes: options.limits.pageBytes ?? PAGE_BYTES_DEFAULT,
      retryAfterMs: options.limits.retryAfterMs ?? RETRY_AFTER_MS_DEFAULT,
    };
    for (const [name, value] of Object.entries(limits)) {
      const isCount = name === 'maxWatchers' || name === 'maxWatchersPerOwner';
      if (!(value > 0) && !(isCount && value === 0))
        throw new Error(`watch limit ${name} must be greater than 0, but is ${value}`);
    }
    this.onWatched = options.onWatched ?? (() => undefined);
    const shortestMs = Math.min(limits.bookmarkMs, limits.keepAliveMs, limits.stallMs);
    this.tickMs = Math.min(TICK_MAX_MS, Math.max(TICK_MIN_MS, shortestMs / 10));
    const defer = options.defer ?? ((task: () => void) => void clock.after(0, task));
    this.context = {
      source,
      clock,
      limits,
      observer,
      queue: new TurnQueue(defer, () => this.reportEvents()),
      tally: this.tally,
      release: (watcher) => this.release(watcher),
    };
  }

  /**
   * Publishes a committed batch. The host calls this for every batch after applying it on this node, in order within
   * a namespace. A bus calls it in any order, repeatedly or not at all. Never writes to a sink itself.
   */
  publish(batch: ChangeBatch, source: WatchEventSource = 'local'): void {
    this.feeds.get(batch.ns)?.publish(batch, source);
  }

  /**
   * Handles the heartbeat of a bus: the newest change of the namespace is at `position`. Reads that change if its
   * batch was lost.
   */
  notice(ns: string, position: CommitSeq): void {
    this.feeds.get(ns)?.notice(position);
  }

  /**
   * Accepts an unrequested page of history, in the form that {@link ChangeSource.changes} returns. This is how a
   * namespace advances whose replica is on another node. A page that begins after the feed's next position is
   * ignored. `request.detail` is {@link detailOf} the namespace when the page was requested.
   */
  supply(request: PageRequest, page: ChangePage): void {
    this.feeds.get(request.ns)?.supply(request, page);
  }

  /** The position up to which the feed of a namespace has all changes. The source may be further. */
  received(ns: string): CommitSeq {
    return this.feeds.get(ns)?.received ?? this.context.source.position(ns);
  }

  /** The part of replaced versions that the filters of a namespace's watchers compare. */
  detailOf(ns: string): ReplacedDetail {
    return this.feeds.get(ns)?.detail ?? ReplacedDetail.none;
  }

  /**
   * Opens a stream. Nothing is written to the sink before this returns. Throws `compacted` (with `first_available`)
   * if `from` is older than the history or higher than the next position, `too_many_watchers`, or `draining`.
   */
  subscribe(request: WatchRequest, sink: WatchSink): WatchHandle {
    const { ns, from, owner, initial } = request;
    if (initial && from !== undefined) throw new Error('initial and from cannot be combined');
    this.admit(owner);
    const position = this.position(ns);
    const start = from === undefined ? position : this.positionBefore(ns, from, position);
    const feed = this.feeds.get(ns) ?? this.begin(ns);
    const group = feed.join(new CompiledFilter(request.filter));
    const watcher = new Watcher(this.context, feed, group, sink, request, start);
    feed.watchers.add(watcher);
    this.entered(owner);
    if (from !== undefined) this.context.observer.resumed();
    return watcher;
  }

  /**
   * Wakes a reader with each change of a stream from now on. Returns a function that ends this. Counts as a watch for the
   * limits, and throws like {@link subscribe}.
   */
  followStream(
    {
      ns,
      stream,
      owner,
    }: { readonly ns: string; readonly stream: string | undefined; readonly owner?: string | undefined },
    reader: StreamReader,
  ): () => void {
    this.admit(owner);
    const feed = this.feeds.get(ns) ?? this.begin(ns);
    feed.streams.add(stream, reader);
    this.entered(owner);
    let isFollowing = true;
    return () => {
      if (!isFollowing) return;
      isFollowing = false;
      feed.streams.remove(stream, reader);
      this.left(feed, owner);
    };
  }

  /** Reads all changes that the feeds missed because the source advanced without batches (a snapshot was installed). */
  catchUp(): void {
    for (const [ns, feed] of this.feeds) feed.notice(this.context.source.position(ns));
  }

  /** The newest position known here: applied by the replica or, for a watched namespace, received over a bus. */
  position(ns: string): CommitSeq {
    return this.feeds.get(ns)?.position() ?? this.context.source.position(ns);
  }

  watches(ns: string): boolean {
    return this.feeds.has(ns);
  }

  /** Ends every stream with `draining` and rejects new ones. */
  drain(): void {
    this.draining = true;
    for (const ns of [...this.feeds.keys()]) this.endNamespace(ns, 'draining');
  }

  /** Ends the streams of all namespaces whose history this node no longer has. */
  endNamespaces(isGone: (ns: string) => boolean, reason: WatchEndReason): void {
    for (const ns of [...this.feeds.keys()]) if (isGone(ns)) this.endNamespace(ns, reason);
  }

  /** Ends the streams of one namespace, for example because its region changed. */
  endNamespace(ns: string, reason: WatchEndReason): void {
    const feed = this.feeds.get(ns);
    if (feed === undefined) return;
    for (const watcher of feed.watchers) watcher.finish(reason);
    feed.streams.end(reason);
    this.reportEvents();
  }

  stats(): WatchStats {
    let backlogEvents = 0;
    for (const feed of this.feeds.values()) {
      for (const watcher of feed.watchers) backlogEvents += watcher.backlog();
    }
    return { clients: this.clients, namespaces: this.feeds.size, backlogEvents };
  }

  private admit(owner: string | undefined): void {
    const { maxWatchers, maxWatchersPerOwner } = this.context.limits;
    if (this.draining)
      throw new StateError('draining', 'This node is shutting down; use another one, or retry shortly.', {
        retry_after: 1,
      });
    const extras = { retry_after: RETRY_AFTER_SECONDS };
    if (this.clients >= maxWatchers) {
      throw new StateError(
        'too_many_watchers',
        `watcher limit reached (MAX_WATCHERS=${maxWatchers})`,
        extras,
      );
    }
    if (owner !== undefined && (this.owners.get(owner) ?? 0) >= maxWatchersPerOwner) {
      const detail = `watcher limit of this token reached (MAX_WATCHERS_PER_TOKEN=${maxWatchersPerOwner})`;
      throw new StateError('too_many_watchers', detail, extras);
    }
  }

  /** Returns the position before `from`. Positions begin at 1, so 0 means the same as 1. */
  private positionBefore(ns: string, from: CommitSeq, position: CommitSeq): CommitSeq {
    const first = this.context.source.firstAvailable(ns);
    const wanted = Math.max(from, 1);
    if (wanted < first || wanted > position + 1) {
      const reason =
        wanted < first ? 'is no longer in the history' : `is higher than the newest one, ${position}`;
      throw new StateError('compacted', `commit position ${from} ${reason}`, { first_available: first });
    }
    return (wanted - 1) as CommitSeq;
  }

  private begin(ns: string): Feed<Watcher> {
    this.onWatched(ns, true);
    const feed = new Feed<Watcher>(this.context, ns);
    this.feeds.set(ns, feed);
    return feed;
  }

  private release(watcher: Watcher): void {
    const { feed, owner } = watcher;
    feed.leave(watcher);
    this.left(feed, owner);
  }

  private entered(owner: string | undefined): void {
    if (owner !== undefined) this.owners.set(owner, (this.owners.get(owner) ?? 0) + 1);
    this.clients++;
    this.context.observer.clients(this.clients);
    this.cancelTick ??= this.context.clock.after(this.tickMs, this.tick);
  }

  private left(feed: Feed<Watcher>, owner: string | undefined): void {
    if (feed.isUnused) {
      this.feeds.delete(feed.ns);
      this.onWatched(feed.ns, false);
    }
    if (owner !== undefined) {
      const count = (this.owners.get(owner) ?? 0) - 1;
      if (count > 0) this.owners.set(owner, count);
      else this.owners.delete(owner);
    }
    this.clients--;
    this.context.observer.clients(this.clients);
    if (this.clients > 0) return;
    this.cancelTick?.();
    this.cancelTick = undefined;
  }

  /**
   * A single timer for all watchers: a timer or closure for each of ten thousand idle clients would be most of their
   * cost.
   */
  private readonly tick = (): void => {
    const { clock, observer } = this.context;
    this.cancelTick = clock.after(this.tickMs, this.tick);
    const nowMs = clock.monotonicMs();
    const wallMs = clock.wallMs();
    for (const feed of this.feeds.values()) {
      feed.refresh(nowMs);
      for (const watcher of feed.watchers) watcher.tick(nowMs, wallMs);
    }
    this.reportEvents();
    observer.backlog(this.stats().backlogEvents);
  };

  private reportEvents(): void {
    const { tally } = this;
    const { observer } = this.context;
    if (tally.puts > 0) observer.events('PUT', tally.puts);
    if (tally.deletes > 0) observer.events('DELETE', tally.deletes);
    if (tally.leaves > 0) observer.events('LEAVE', tally.leaves);
    if (tally.bookmarks > 0) observer.events('BOOKMARK', tally.bookmarks);
    if (tally.overflows > 0) observer.events('OVERFLOW', tally.overflows);
    if (tally.ends > 0) observer.events('END', tally.ends);
    for (const source of WATCH_EVENT_SOURCES) {
      if (tally.received[source] > 0) observer.received(source, tally.received[source]);
      tally.received[source] = 0;
    }
    tally.puts = tally.deletes = tally.leaves = tally.bookmarks = tally.overflows = tally.ends = 0;
  }
}
