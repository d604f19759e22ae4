import type { CommitSeq } from '#contracts';
import { Chain, ChunkGatherer } from './chain';
import type { HubContext } from './context';
import type { CompiledFilter, Delivery } from './filter';
import type { BatchFrames } from './frames';
import type { Task } from './turn-queue';
import type { WatchDropReason } from './types';

/** Watchers visited in one step of a sweep. */
const SWEEP_WATCHERS = 128;
const WATCHER_COST = 4;

/** Adds a batch's events for a filter, with the `id:` line on the last of them. Returns whether there are any. */
export function gatherMatches(gatherer: ChunkGatherer, frames: BatchFrames, filter: CompiledFilter): boolean {
  const { batch, receivedMs, objects } = frames;
  const { events, commitSeq } = batch;
  let last = events.length - 1;
  let lastDelivery: Delivery | undefined;
  for (; last >= 0; last--) {
    lastDelivery = filter.deliveryOf(events[last]!, objects);
    if (lastDelivery !== undefined) break;
  }
  if (lastDelivery === undefined) return false;
  for (let index = 0; index < last; index++) {
    const delivery = filter.deliveryOf(events[index]!, objects);
    if (delivery !== undefined) gatherer.add(frames.frame(index, delivery, false), delivery, receivedMs);
  }
  gatherer.add(frames.frame(last, lastDelivery, true), lastDelivery, receivedMs, commitSeq);
  return true;
}

/** A watcher, as its group and its feed use it. */
export interface GroupMember extends Task {
  readonly group: FilterGroup;
  flush(nowMs: number): number;
  checkBuffer(): void;
  drop(reason: WatchDropReason): void;
}

/**
 * The live watchers of one namespace with the same filter. They read the same chain of chunks, each at its own pace.
 */
export class FilterGroup implements Task {
  queued = false;
  /** Watchers at the live end. `members` also counts the watchers that are catching up. */
  readonly live = new Set<GroupMember>();
  readonly blocked = new Set<GroupMember>();
  members = 0;
  readonly chain: Chain;
  private sweep: Iterator<GroupMember, undefined> | undefined;
  private sweptTail: unknown;

  constructor(
    private readonly context: HubContext,
    readonly filter: CompiledFilter,
    through: CommitSeq,
  ) {
    this.chain = new Chain(through);
  }

  append(run: readonly BatchFrames[]): void {
    if (this.live.size === 0) return;
    const before = this.chain.tail;
    const gatherer = new ChunkGatherer(this.chain);
    for (const frames of run)
      if (gatherMatches(gatherer, frames, this.filter)) frames.watchers += this.live.size;
    gatherer.cut();
    if (this.chain.tail === before) return;
    for (const watcher of this.blocked) watcher.checkBuffer();
    this.context.queue.add(this);
  }

  /** Delivers new chunks to some of the watchers. Repeats until every watcher has reached the tail or is blocked. */
  step(): number {
    const nowMs = this.context.clock.monotonicMs();
    if (this.sweep === undefined) {
      this.sweep = this.live.values();
      this.sweptTail = this.chain.tail;
    }
    let writes = 0;
    for (let visited = 0; visited < SWEEP_WATCHERS; visited++) {
      const { value } = this.sweep.next();
      if (value === undefined) {
        this.sweep = undefined;
        if (this.sweptTail !== this.chain.tail) this.context.queue.add(this);
        return visited + writes * WATCHER_COST;
      }
      writes += value.flush(nowMs);
    }
    this.context.queue.add(this);
    return SWEEP_WATCHERS + writes * WATCHER_COST;
  }
}
