import type { CommitSeq } from '#contracts';
import type { Steps } from '#state-machine';
import { Chain, ChunkGatherer } from './chain';
import type { HubContext } from './context';
import type { Effort } from './effort';
import type { CompiledFilter, Delivery } from './filter';
import type { BatchFrames } from './frames';
import type { Task } from './turn-queue';
import type { WatchDropReason } from './types';

/** Approximate microseconds of one step of a sweep. */
const SWEEP_COST = 640;

/**
 * Appends the events of batches that a filter matches, with the `id:` line on the last of each batch. Pauses when the
 * effort of a step is spent. `watchers` is the number of live watchers that will read the chain.
 */
export function* gatherMatches(
  chain: Chain,
  run: readonly BatchFrames[],
  { filter, watchers }: { readonly filter: CompiledFilter; readonly watchers: number },
  effort: Effort,
): Steps<void> {
  const gatherer = new ChunkGatherer(chain);
  const add = (frames: BatchFrames, index: number, delivery: Delivery, isLast: boolean): void => {
    const frame = frames.frame(index, delivery, isLast);
    gatherer.add(frame, delivery, frames.receivedMs, isLast ? frames.batch.commitSeq : undefined);
    effort.bytes += frame.length;
  };
  for (const frames of run) {
    const { events } = frames.batch;
    let last = 0;
    let lastDelivery: Delivery | undefined;
    for (let index = 0; index < events.length; index++) {
      if (effort.isSpent) yield;
      const delivery = filter.deliveryOf(events[index]!, frames.objects, effort);
      if (delivery === undefined) continue;
      if (lastDelivery !== undefined) add(frames, last, lastDelivery, false);
      last = index;
      lastDelivery = delivery;
    }
    if (lastDelivery === undefined) continue;
    add(frames, last, lastDelivery, true);
    frames.watchers += watchers;
  }
  gatherer.cut();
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

  /** Returns the events of a run as a branch of the chain. */
  *match(run: readonly BatchFrames[], effort: Effort): Steps<Chain> {
    const branch = this.chain.branch();
    yield* gatherMatches(branch, run, { filter: this.filter, watchers: this.live.size }, effort);
    return branch;
  }

  append(branch: Chain): void {
    if (!this.chain.join(branch)) return;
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
    let cost = 0;
    while (cost < SWEEP_COST) {
      const { value } = this.sweep.next();
      if (value === undefined) {
        this.sweep = undefined;
        if (this.sweptTail !== this.chain.tail) this.context.queue.add(this);
        return cost;
      }
      cost += 1 + value.flush(nowMs);
    }
    this.context.queue.add(this);
    return cost;
  }
}
