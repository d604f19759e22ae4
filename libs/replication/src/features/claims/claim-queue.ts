import { compareUtf8 } from '#codec';
import { LIMITS, StateError } from '#contracts';
import type { FreeObject, FreeObjects, StateReader } from '#state-machine';

/** Ids of free objects that a queue keeps in memory. At least as many as one claim can take. */
const READY_IDS = 128;
/** Ids that a fair queue keeps for its next round. If there are more, that round searches the state. */
const NEXT_ROUND_IDS = 1_024;

export interface ClaimQueueOptions {
  readonly objects: FreeObjects;
  readonly reader: () => StateReader;
  /** Ids that are being claimed by any queue of the namespace. */
  readonly taken: Set<string>;
  readonly isFair: boolean;
  /** Reads from the state when it is the namespace's turn. */
  readonly whenTurn: (read: () => void) => Promise<void>;
}

/** A client that waits for objects. It gets none if its wait has ended. */
export interface WaitingClaim {
  readonly limit: number;
  readonly give: (objects: readonly FreeObject[]) => void;
  readonly refuse: (error: Error) => void;
  /** Whether its time is over: it gets the objects that a complete search finds, and does not wait for new ones. */
  isLate: boolean;
}

/**
 * The free objects that match one filter, in id order, and the clients that wait for them.
 *
 * Invariant: `ready` contains every free object with an id up to `through`, except those that are being claimed or
 * about to be examined by {@link examine}. The state is therefore searched once, not for each claim, however many
 * objects are leased or not due.
 *
 * A fair queue works in rounds: an object that becomes free behind the search waits in `nextRound`, in the order of
 * arrival, until `ready` is used up. Low ids that become free again and again then can't starve the others.
 */
export class ClaimQueue {
  private readonly ready: string[] = [];
  /** `undefined` if it has become too large. */
  private nextRound: Set<string> | undefined = new Set();
  /** No id is empty, so nothing has been searched yet. */
  private through = '';
  private isComplete = false;
  private isSearching = false;
  private readonly waiting: WaitingClaim[] = [];

  constructor(private readonly options: ClaimQueueOptions) {}

  get isIdle(): boolean {
    return this.waiting.length === 0;
  }

  /** Clients get objects in the order of their requests. */
  wait(claim: WaitingClaim): void {
    this.waiting.push(claim);
    this.serve();
  }

  leave(claim: WaitingClaim): void {
    const at = this.waiting.indexOf(claim);
    if (at >= 0) this.waiting.splice(at, 1);
  }

  /** Ends all waits: the objects must be claimed elsewhere. */
  end(): void {
    for (const { give } of this.waiting.splice(0)) give([]);
  }

  /** Searches all objects again, because a fork may have replaced the namespace. */
  restart(): void {
    this.ready.length = 0;
    this.through = '';
    this.isComplete = false;
    this.nextRound = new Set();
    this.serve();
  }

  /** Updates the queue after an object was changed, leased, released or became due. */
  examine(id: string): void {
    if (this.options.isFair) return this.examineForNextRound(id);
    const { ready } = this;
    const at = placeOf(ready, id);
    const isReady = ready[at] === id;
    if (!isReady && !this.isComplete && compareUtf8(id, this.through) > 0) return;
    const isFree = this.find(id) !== undefined;
    if (isReady === isFree) return;
    if (!isFree) {
      ready.splice(at, 1);
      return;
    }
    ready.splice(at, 0, id);
    if (ready.length <= READY_IDS) return;
    ready.pop();
    this.through = ready.at(-1) ?? '';
    this.isComplete = false;
  }

  /** An id that is no longer free may stay in `ready`, because {@link take} checks each one. */
  private examineForNextRound(id: string): void {
    const { nextRound } = this;
    if (nextRound === undefined || (!this.isComplete && compareUtf8(id, this.through) > 0)) return;
    if (this.find(id) === undefined) nextRound.delete(id);
    else if (nextRound.add(id).size > NEXT_ROUND_IDS) this.nextRound = undefined;
  }

  /** Gives free objects to waiting clients. Must be called after {@link examine}. */
  serve(): void {
    for (let next = this.waiting[0]; next !== undefined; next = this.waiting[0]) {
      if (!this.isComplete && this.ready.length < next.limit) return this.search();
      const objects = this.take(next.limit);
      if (objects.length > 0) {
        this.waiting.shift();
        next.give(objects);
      } else if (this.isComplete) {
        if (this.nextRound === undefined) return this.restart();
        this.ready.push(...this.nextRound);
        this.nextRound.clear();
        if (this.ready.length > 0) continue;
        const late = this.waiting.filter(({ isLate }) => isLate);
        for (const claim of late) {
          this.leave(claim);
          claim.give([]);
        }
        return;
      }
    }
  }

  private take(limit: number): readonly FreeObject[] {
    const { ready } = this;
    const found: FreeObject[] = [];
    let bytes = 0;
    for (let id = ready[0]; id !== undefined && found.length < limit; id = ready[0]) {
      const object = this.find(id);
      // All objects of a claim must fit into one response.
      if (object && found.length > 0 && bytes + object.jsonBytes > LIMITS.pageBytes) break;
      ready.shift();
      if (object === undefined) continue;
      found.push(object);
      bytes += object.jsonBytes;
    }
    for (const { id } of found) this.options.taken.add(id);
    return found;
  }

  private find(id: string): FreeObject | undefined {
    const { taken, objects, reader } = this.options;
    return taken.has(id) ? undefined : objects.find(reader(), id);
  }

  private search(): void {
    if (this.isSearching) return;
    this.isSearching = true;
    this.options
      .whenTurn(() => this.readPage())
      .then(
        () => {
          this.isSearching = false;
          this.serve();
        },
        (error: Error) => {
          this.isSearching = false;
          for (const { refuse } of this.waiting.splice(0)) refuse(error);
        },
      );
  }

  private readPage(): void {
    const { objects, reader, taken } = this.options;
    const after = this.through === '' ? undefined : this.through;
    const page = objects.page(reader(), after, READY_IDS - this.ready.length);
    if (page.kind === 'rejected') throw new StateError('invalid_request', page.detail, page.extras);
    for (const id of page.ids) if (!taken.has(id)) this.ready.push(id);
    this.isComplete = page.through === undefined;
    this.through = page.through ?? this.through;
  }
}

/** Returns the position of an id in a sorted list, or the position at which it belongs. */
function placeOf(ids: readonly string[], id: string): number {
  let low = 0;
  for (let high = ids.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (compareUtf8(ids[middle] as string, id) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
