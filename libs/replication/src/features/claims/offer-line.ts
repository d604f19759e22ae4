import { LIMITS, type MemberId, type NamespacePattern } from '#contracts';

/** A namespace that has a due run for a pool. */
export interface Offer {
  readonly ns: string;
  /** The time of its last turn, and the time since which its oldest run is due. */
  readonly turnMs: number;
  readonly dueMs: number;
}

/** The workers of one kind: they have the same namespaces and the same agents. */
export interface Pool {
  readonly patterns: readonly NamespacePattern[];
  readonly agents: readonly string[];
}

/** A node's request for the first offers of a group. It waits while these still have `version`. */
export interface OffersRequest extends Pool {
  readonly from: MemberId;
  readonly version: string | undefined;
  readonly waitMs: number;
  /** Whether a worker waits at that node. */
  readonly isIdle: boolean;
  /** The owner of the token with which the pool has first claimed at that node. */
  readonly owner?: string | undefined;
}

/** Without `agents`, the runs of all agents count. */
export interface DueRequest {
  readonly patterns: readonly NamespacePattern[];
  readonly agents: readonly string[] | undefined;
}

export interface Offers {
  readonly version: string;
  readonly offers: readonly Offer[];
}

export const keyOfPool = ({ patterns, agents }: Pool): string => JSON.stringify([patterns, agents]);

export function compareOffers(left: Offer, right: Offer): number {
  return (
    left.turnMs - right.turnMs ||
    left.dueMs - right.dueMs ||
    Number(left.ns > right.ns) - Number(left.ns < right.ns)
  );
}

/** The namespaces of one group that have work for a pool, in the order of their turns. */
export class OfferLine {
  /** Called when the first offers have changed. */
  readonly polls = new Set<() => void>();
  /** The nodes at which a worker of the pool waits, each with the end of its request. */
  readonly idleUntilMs = new Map<MemberId, number>();
  usedMs = 0;
  /** Its place counts towards the share of this owner of tokens. */
  owner: string | undefined;
  private readonly sorted: Offer[];
  private readonly byName: Map<string, Offer>;
  private changes = 0;
  private announced = 0;

  /** `id` distinguishes the versions of this line from those of all others. */
  constructor(
    readonly pool: Pool,
    private readonly id: string,
    offers: readonly Offer[],
  ) {
    this.sorted = [...offers].sort(compareOffers);
    this.byName = new Map(offers.map((offer) => [offer.ns, offer]));
  }

  get version(): string {
    return `${this.id}.${this.changes}`;
  }

  get first(): Offers {
    return { version: this.version, offers: this.sorted.slice(0, LIMITS.claimObjects) };
  }

  hasIdleWorker(nowMs: number): boolean {
    return [...this.idleUntilMs.values()].some((untilMs) => untilMs > nowMs);
  }

  set(ns: string, offer: Offer | undefined): void {
    const before = this.byName.get(ns);
    if (before && offer ? compareOffers(before, offer) === 0 : before === offer) return;
    if (before) this.sorted.splice(this.placeOf(before), 1);
    if (offer) this.sorted.splice(this.placeOf(offer), 0, offer);
    if (offer) this.byName.set(ns, offer);
    else this.byName.delete(ns);
  }

  /** Ends the polls if the first offers have changed since the last call. */
  announce(): void {
    if (this.announced === this.changes) return;
    this.announced = this.changes;
    for (const poll of [...this.polls]) poll();
  }

  /** Returns the position of an offer that is about to be added or removed, and counts that change. */
  private placeOf(offer: Offer): number {
    let low = 0;
    for (let high = this.sorted.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (compareOffers(this.sorted[middle] as Offer, offer) < 0) low = middle + 1;
      else high = middle;
    }
    if (low < LIMITS.claimObjects) this.changes += 1;
    return low;
  }
}
