import type { GroupId } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import { compareOffers, type Offer, type Offers, type OffersRequest, type Pool } from '../claims/offer-line';
import { isUnavailable } from './group-failures';
import { type LeaderPolls, POLL_AGAIN_MS, POLL_MS } from './leader-polls';

/** A claim that needs current offers waits this long for a slow leader, and then chooses among the others. */
const SLOW_LEADER_MS = 1_000;
/** A group that is unavailable for less time is only changing its leader. That is no failure for the workers. */
const LEADER_CHANGE_MS = 3_000;
/** The delay of the next poll after a leader has refused the pool. */
const REFUSED_MS = 1_000;

/** A namespace whose turn it is, and the number of runs that it may start. */
export interface Turn {
  readonly ns: string;
  readonly limit: number;
}

interface GroupOffers {
  offers: readonly Offer[];
  version?: string | undefined;
  /** The latest poll. The responses to earlier ones are ignored. */
  poll?: { readonly isIdle: boolean };
  /** Set while its leader can't be reached. */
  error?: Error | undefined;
  failingSinceMs?: number | undefined;
  readonly onResponse: Set<() => void>;
}

interface IdleWorker {
  readonly limit: number;
  readonly give: (turns: readonly Turn[]) => void;
}

/**
 * The offers of all groups for one pool, at a node to which its workers are connected. One poll for each group keeps them
 * current, so a claim waits for no distant or frozen leader, and a new run wakes one worker for each node.
 */
export class OfferBoard {
  private readonly groups = new Map<GroupId, GroupOffers>();
  private readonly idle = new Set<IdleWorker>();
  private refreshed: Promise<void> | undefined;
  private usedMs = 0;

  constructor(
    readonly pool: Pool,
    private readonly polls: LeaderPolls<OffersRequest, Offers>,
    private readonly context: Pick<NodeContext, 'clock' | 'member' | 'routing'>,
    private readonly owner: string | undefined,
  ) {}

  /** The groups whose offers are missing, and whether that is all of them. */
  get failures(): { readonly errors: ReadonlyMap<GroupId, Error>; readonly isTotal: boolean } {
    const errors = new Map<GroupId, Error>();
    const fromMs = this.context.clock.monotonicMs() - LEADER_CHANGE_MS;
    for (const [group, { error, failingSinceMs = 0 }] of this.groups)
      if (error && (!isUnavailable(error) || failingSinceMs <= fromMs)) errors.set(group, error);
    return { errors, isTotal: errors.size === this.groups.size };
  }

  isUnusedSince(timeMs: number): boolean {
    return this.idle.size === 0 && this.usedMs < timeMs;
  }

  /** Polls exactly these groups from now on. */
  follow(groups: Iterable<GroupId>): void {
    const wanted = new Set(groups);
    for (const group of this.groups.keys()) if (!wanted.has(group)) this.groups.delete(group);
    for (const group of wanted) {
      if (this.groups.has(group)) continue;
      this.groups.set(group, { offers: [], onResponse: new Set() });
      this.poll(group);
    }
  }

  /** Resolves when the offers are newer than this call. Without `isForced`, only the first call waits for that. */
  refresh({ isForced }: { readonly isForced: boolean }): Promise<void> {
    this.usedMs = this.context.clock.monotonicMs();
    if (this.refreshed && !isForced) return this.refreshed;
    const responses = Array.from(this.groups, ([group, { onResponse }]) => {
      if (this.refreshed) this.restart(group);
      return new Promise<void>((resolve) => onResponse.add(resolve));
    });
    return (this.refreshed = new Promise((resolve) => {
      const cancel = this.context.clock.after(SLOW_LEADER_MS, resolve);
      void Promise.all(responses).then(cancel).then(resolve);
    }));
  }

  /** Discards the offers of a group, and requests them from its current leader. */
  restart(group: GroupId): void {
    const known = this.groups.get(group);
    if (!known) return;
    known.offers = [];
    known.version = undefined;
    this.poll(group);
  }

  /** Resolves with the namespaces whose turn it is, or with none if the wait has ended. */
  take(limit: number, waitMs: number, signal: AbortSignal): Promise<readonly Turn[]> {
    const { clock } = this.context;
    return new Promise((resolve) => {
      const give = (turns: readonly Turn[]): void => {
        if (!this.idle.delete(worker)) return;
        cancel();
        signal.removeEventListener('abort', leave);
        this.usedMs = clock.monotonicMs();
        resolve(turns);
      };
      const leave = (): void => give([]);
      const worker = { limit, give };
      const cancel = clock.after(waitMs, leave);
      signal.addEventListener('abort', leave);
      this.idle.add(worker);
      this.serve();
      if (waitMs === 0 || signal.aborted) leave();
      if (!this.idle.has(worker)) return;
      // The leaders must track an idle worker to keep slots for its runs.
      for (const [group, { poll, error }] of this.groups) if (!poll?.isIdle && !error) this.poll(group);
    });
  }

  endWaits(): void {
    for (const { give } of this.idle) give([]);
  }

  /** Ends all waits and polls. */
  close(): void {
    this.groups.clear();
    this.endWaits();
  }

  private serve(): void {
    for (const { limit, give } of this.idle) {
      const turns = this.nextTurns(limit);
      if (turns.length === 0) return;
      give(turns);
    }
  }

  /**
   * Divides a worker's free slots among the first offers. It returns only those of one group, because the runs of the
   * others would wait with a running lease if that group is slow. The worker claims again at once.
   */
  private nextTurns(slots: number): readonly Turn[] {
    const first = [...this.groups.values()]
      .flatMap((group) => group.offers.slice(0, slots).map((offer) => ({ group, offer })))
      .sort((left, right) => compareOffers(left.offer, right.offer))
      .slice(0, slots);
    const chosen = first[0]?.group;
    if (!chosen) return [];
    const turns = first.filter(({ group }) => group === chosen);
    // The claim changes their turns, so the next response brings them back if they have more runs.
    chosen.offers = chosen.offers.slice(turns.length);
    return turns.map(({ offer: { ns } }) => ({ ns, limit: Math.floor(slots / first.length) }));
  }

  private poll(group: GroupId): void {
    const { clock, member, routing } = this.context;
    const known = this.groups.get(group) as GroupOffers;
    const poll = (known.poll = { isIdle: this.idle.size > 0 });
    const isCurrent = (): boolean => this.groups.get(group) === known && known.poll === poll;
    const responded = (page: Offers | undefined, error?: Error): void => {
      if (!isCurrent()) return;
      known.offers = page?.offers.filter(({ ns }) => routing.mayServe(ns)) ?? [];
      known.version = page?.version;
      known.error = error;
      known.failingSinceMs = error && (known.failingSinceMs ?? clock.monotonicMs());
      for (const resolve of known.onResponse) resolve();
      known.onResponse.clear();
      this.serve();
      if (page) this.poll(group);
      else
        clock.after(
          isUnavailable(error) ? POLL_AGAIN_MS : REFUSED_MS,
          () => void (isCurrent() && this.poll(group)),
        );
    };
    const request = {
      ...this.pool,
      ...poll,
      from: member,
      owner: this.owner,
      version: known.version,
      waitMs: POLL_MS,
    };
    this.polls.poll(group, request).then(responded, (error: Error) => responded(undefined, error));
  }
}
