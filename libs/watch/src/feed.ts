import { ReplacedDetail, type ChangeBatch, type CommitSeq } from '#contracts';
import type { Steps } from '#state-machine';
import type { Chain } from './chain';
import { ComparedPaths } from './compared-paths';
import type { HubContext } from './context';
import { Effort } from './effort';
import type { CompiledFilter } from './filter';
import { FilterGroup, type GroupMember } from './filter-group';
import { BatchFrames, bookmarkFrame } from './frames';
import { StreamReaders } from './stream-readers';
import type { Task } from './turn-queue';
import type { WatchEventSource } from './options';
import type { ChangePage, PageRequest } from './types';

/** Maximum batches in a run, and maximum batches kept until the local replica has applied them. */
const RUN_BATCHES = 256;
const UNAPPLIED_BATCHES = 1_024;
const PAGE_COST = 300;

/**
 * The change stream of one watched namespace. Invariant: `through <= received`. Changes up to `through` are in the
 * chains, and changes between `through` and `received` are pending. A live watcher at the tail of its chain has
 * received everything up to `through`.
 */
export class Feed<Watcher extends GroupMember> implements Task {
  queued = false;
  readonly watchers = new Set<Watcher>();
  readonly streams = new StreamReaders();
  through: CommitSeq;
  received: CommitSeq;
  private pending: BatchFrames[] = [];
  /** The remaining steps for the first pending batches. */
  private appending: Steps<void> | undefined;
  private readonly effort = new Effort();
  private readonly paths = new ComparedPaths();
  /** Whether a gap is being read from the source, one page per step. */
  private filling = false;
  /** Whether a page of the gap was requested and has not arrived yet. */
  private pageRequested = false;
  /** Watchers that are ahead of this feed and continue once it has advanced. */
  private readonly waiting = new Set<Watcher>();
  /**
   * Batches that a bus delivered before the local replica applied them. Watchers that catch up can't read them from
   * the source yet.
   */
  private unapplied: ChangeBatch[] = [];
  private readonly groups = new Map<string, FilterGroup>();
  /** The part of replaced versions that the filters of all groups compare. */
  detail: ReplacedDetail = ReplacedDetail.none;
  private refreshDueMs: number;
  private bookmark: { readonly position: CommitSeq; readonly frame: Uint8Array } | undefined;

  constructor(
    private readonly context: HubContext,
    readonly ns: string,
  ) {
    this.through = this.received = context.source.position(ns);
    this.refreshDueMs = context.clock.monotonicMs() + context.limits.bookmarkMs;
  }

  /** Whether the last client has left. */
  get isUnused(): boolean {
    return this.watchers.size === 0 && this.streams.isEmpty;
  }

  /** The newest position that a stream can be complete up to: applied by the local replica or received over a bus. */
  position(): CommitSeq {
    const applied = this.context.source.position(this.ns);
    return applied > this.received ? applied : this.received;
  }

  publish(batch: ChangeBatch, source: WatchEventSource): void {
    if (batch.commitSeq <= this.received) return;
    // Published batches don't contain the objects that they replaced. The source does.
    if (this.detail === ReplacedDetail.objects) return this.fillSoon();
    if (batch.prevCommitSeq > this.received) {
      if (!this.filling) this.fill();
      // The next pages deliver the rest, or this replica does once it has applied it.
      if (batch.commitSeq <= this.received || batch.prevCommitSeq > this.received) return;
    }
    this.accept(batch, source);
  }

  /** Reads from the source if the change at `position` was not received yet. */
  notice(position: CommitSeq): void {
    if (position > this.received && !this.filling) this.fill();
  }

  /** Accepts a page that the feed did not request. */
  supply({ from, detail }: PageRequest, page: ChangePage): void {
    if (from > this.received + 1) return;
    // A filter that compares more was added after the request.
    if (detail < this.detail && page.batches.length > 0) return this.fillSoon();
    const { source } = this.context;
    if (source.firstAvailable(this.ns) > this.received + 1) this.endAsCompacted(source.position(this.ns));
    else this.absorb(page, 'peer');
  }

  /** Whether later turns will deliver more changes. */
  isBusy(): boolean {
    return this.pending.length > 0 || (this.filling && !this.pageRequested);
  }

  /** Schedules a step of the watcher when this feed has advanced. */
  wakeOnProgress(watcher: Watcher): void {
    this.waiting.add(watcher);
  }

  step(): number {
    // The last client left while the feed was queued, and the hub has dropped the feed.
    if (this.isUnused) return 0;
    const before = this.through;
    if (this.pending.length === 0) this.through = this.received;
    else this.appending ??= this.append(this.pending.slice(0, RUN_BATCHES));
    if (this.appending?.next().done === true) this.appending = undefined;
    let cost = this.effort.take();
    if (this.filling && !this.pageRequested && this.pending.length === 0) {
      this.fill();
      cost += PAGE_COST;
    }
    if (this.isBusy()) this.context.queue.add(this);
    // Wake watchers only on progress. Otherwise two waiting watchers would wake each other indefinitely, because each
    // of them runs this step.
    if (this.through > before) this.wakeWaiting();
    return cost;
  }

  /** Reads the next page if this feed has not reached `position`, which the source has, and does a step. Returns its cost. */
  advanceTo(position: CommitSeq): number {
    if (position > this.received && !this.filling) this.fill();
    return this.step();
  }

  /** Runs periodically. Detects a lost last message, and lets bookmarks advance with the replica. */
  refresh(nowMs: number): void {
    if (nowMs < this.refreshDueMs) return;
    this.refreshDueMs = nowMs + this.context.limits.bookmarkMs;
    if (!this.filling && this.pending.length === 0) this.fill();
  }

  /**
   * Batches after `position` that can be delivered although the source doesn't have them yet; none if there is a gap, or
   * if the filter compares replaced objects, which published batches don't contain.
   */
  unappliedAfter(position: CommitSeq, { detail }: CompiledFilter): readonly ChangeBatch[] {
    if (detail === ReplacedDetail.objects) return [];
    const rest = this.unapplied.filter((batch) => batch.commitSeq > position);
    return rest[0] !== undefined && rest[0].prevCommitSeq <= position ? rest : [];
  }

  /** Throws `too_many_watchers` if the filters would compare too many paths. */
  join(filter: CompiledFilter): FilterGroup {
    let group = this.groups.get(filter.key);
    if (group === undefined) {
      this.paths.add(filter.where);
      group = new FilterGroup(this.context, filter, this.through);
      this.groups.set(filter.key, group);
      this.compareMore(filter.detail);
    }
    group.members++;
    return group;
  }

  leave(watcher: Watcher): void {
    if (!this.watchers.delete(watcher)) throw new Error('a watcher left a feed twice');
    this.waiting.delete(watcher);
    const { group } = watcher;
    group.live.delete(watcher);
    group.blocked.delete(watcher);
    if (--group.members > 0) return;
    this.groups.delete(group.filter.key);
    this.paths.remove(group.filter.where);
    const details = [...this.groups.values()].map(({ filter }) => filter.detail);
    this.detail = details.reduce((most, detail) => (detail > most ? detail : most), ReplacedDetail.none);
  }

  bookmarkFrame(position: CommitSeq): Uint8Array {
    if (this.bookmark?.position !== position) {
      this.bookmark = { position, frame: bookmarkFrame(this.ns, position) };
    }
    return this.bookmark.frame;
  }

  /** Matches a run with all filters in as many steps as it takes. Watchers see nothing of it before the last step. */
  private *append(run: readonly BatchFrames[]): Steps<void> {
    const branches = new Map<FilterGroup, Chain>();
    // During a pause, a group that was passed can get its first live watcher.
    for (let matched = -1; matched < branches.size;) {
      matched = branches.size;
      for (const group of this.groups.values())
        if (group.live.size > 0 && !branches.has(group))
          branches.set(group, yield* group.match(run, this.effort));
    }
    this.pending = this.pending.slice(run.length);
    for (const [group, branch] of branches) group.append(branch);
    const { observer, clock } = this.context;
    for (const { batch, watchers, receivedMs } of run) {
      this.streams.wake(batch);
      if (watchers > 0) observer.delivered?.(batch, watchers, clock.monotonicMs() - receivedMs);
    }
    this.through = this.pending.length === 0 ? this.received : (run.at(-1) as BatchFrames).batch.commitSeq;
  }

  /** Pending changes were read without the objects that they replaced, so they are read again if a filter needs those. */
  private compareMore(detail: ReplacedDetail): void {
    if (detail <= this.detail) return;
    this.detail = detail;
    if (detail !== ReplacedDetail.objects || this.pending.length === 0) return;
    this.dropPending();
    this.received = this.through;
    this.fillSoon();
  }

  private dropPending(): void {
    this.pending = [];
    this.appending = undefined;
    this.unapplied = [];
  }

  /** Reads new changes from the source in the next step, so that a burst of changes is read together. */
  private fillSoon(): void {
    if (this.filling) return;
    this.filling = true;
    this.context.queue.add(this);
  }

  private accept(batch: ChangeBatch, source: WatchEventSource): void {
    this.context.tally.received[source] += batch.events.length;
    this.pending.push(new BatchFrames(batch, this.context.clock.monotonicMs(), this.paths.conditions));
    this.received = batch.commitSeq;
    if (batch.commitSeq > this.context.source.position(this.ns)) {
      this.unapplied.push(batch);
      if (this.unapplied.length > UNAPPLIED_BATCHES) this.unapplied.shift();
    } else if (this.unapplied.length > 0) {
      this.unapplied = [];
    }
    this.context.queue.add(this);
  }

  /** Reads one page of changes that the source has and the feed has not. */
  private fill(): void {
    const { source, limits } = this.context;
    const position = source.position(this.ns);
    this.filling = false;
    if (position <= this.received) return;
    const { ns, detail } = this;
    const from = (this.received + 1) as CommitSeq;
    if (source.firstAvailable(ns) > from) {
      this.endAsCompacted(position);
      return;
    }
    const request = { ns, from, maxBytes: limits.pageBytes, detail };
    const page = source.changes(request, (later) => this.pageArrived(request, later));
    if (page === undefined) this.filling = this.pageRequested = true;
    else this.fillWith(from, page);
  }

  /** Handles a page that arrived later. Without a page, the next hint or refresh retries. */
  private pageArrived({ from, detail }: PageRequest, page: ChangePage | undefined): void {
    this.filling = this.pageRequested = false;
    if (this.isUnused) return;
    const { source } = this.context;
    if (page === undefined) return;
    if (detail < this.detail) return this.fill();
    // Meanwhile, a bus may have delivered changes that are no longer in the history.
    if (source.firstAvailable(this.ns) > this.received + 1) this.endAsCompacted(source.position(this.ns));
    else this.fillWith(from, page);
  }

  private wakeWaiting(): void {
    for (const watcher of this.waiting) this.context.queue.add(watcher);
    this.waiting.clear();
  }

  private fillWith(from: CommitSeq, page: ChangePage): void {
    this.absorb(page, 'log');
    this.filling = page.through >= from && this.received < this.context.source.position(this.ns);
    if (this.filling) this.context.queue.add(this);
  }

  private absorb(page: ChangePage, source: WatchEventSource): void {
    for (const batch of page.batches) if (batch.commitSeq > this.received) this.accept(batch, source);
    if (page.through > this.received) this.received = page.through;
    if (this.pending.length === 0) this.through = this.received;
    this.wakeWaiting();
  }

  /**
   * Ends the live streams, because retention removed changes that the feed has not read. When the clients resume,
   * they get 410.
   */
  private endAsCompacted(position: CommitSeq): void {
    this.dropPending();
    this.through = this.received = position;
    this.wakeWaiting();
    this.streams.wakeAll(position);
    for (const group of this.groups.values()) {
      for (const watcher of group.live) watcher.drop('compacted');
    }
  }
}
