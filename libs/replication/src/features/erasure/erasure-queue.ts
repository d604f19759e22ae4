// Any number of erasures can wait for a round. The leader reads them in pages, and keeps only the ids of one round.
import { type PendingErasure, pendingErasures, type StateReader } from '#state-machine';
import { moved } from '../../errors';
import type { Clock } from '../../ports';

const QUEUE_PAGE = 256;
/** One request names all erasures of a round, and must fit into a frame. */
const ERASURES_PER_ROUND = 20_000;

/** Yields the erasures of a group, one page in each turn of the event loop. Rejects once `isWanted` is false. */
export async function* queuePages(
  replica: { readonly store: StateReader },
  clock: Pick<Clock, 'soon'>,
  isWanted: () => boolean,
): AsyncGenerator<readonly PendingErasure[]> {
  for (let after: PendingErasure | undefined; isWanted();) {
    const page = pendingErasures(replica.store, { after, limit: QUEUE_PAGE });
    if (page.length > 0) yield page;
    if (page.length < QUEUE_PAGE) return;
    after = page.at(-1);
    await new Promise<void>((resolve) => clock.soon(resolve));
  }
  throw moved();
}

export interface ChosenErasure extends Pick<PendingErasure, 'ns' | 'number' | 'isEmpty'> {
  readonly id: number;
  readonly isRemoval: boolean;
  /** Whether the nodes already rewrite their snapshots for it. */
  readonly hasBegun: boolean;
}

/** Chooses the erasures of one round: those that have begun, then the oldest. It holds at most twice its limit. */
export class RoundChoice {
  private chosen: ChosenErasure[] = [];

  constructor(private readonly limit = ERASURES_PER_ROUND) {}

  offer({ ns, number, isEmpty, erasure }: PendingErasure): void {
    const { id, isRemoval = false, snapshots } = erasure;
    this.chosen.push({ ns, number, isEmpty, id, isRemoval, hasBegun: snapshots !== undefined });
    if (this.chosen.length >= 2 * this.limit) this.chosen = this.result();
  }

  /** Oldest first, so that a repeated request to the nodes is the same. */
  result(): ChosenErasure[] {
    return this.chosen
      .sort((left, right) => Number(right.hasBegun) - Number(left.hasBegun) || left.id - right.id)
      .slice(0, this.limit)
      .sort((left, right) => left.id - right.id);
  }
}
