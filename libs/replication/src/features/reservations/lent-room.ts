import type { GroupId, LogIndex, MemberId } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { Reservation, RoomRequest } from '../../disk/disk-account';
import type { RoomMessage } from './room-messages';

/** A leader renews its reservations with every tick. Without a renewal for this long, it has died or is cut off. */
const HELD_MS = 5_000;
/** A member that is further behind answers with the space that it has, before the leader's request times out. */
const APPLYING = { mostMs: 400, checkMs: 5 };

interface Loan {
  readonly reservation: Promise<Reservation>;
  untilMs: number;
}

/** The room on this node's disk that leaders have reserved for copies through their logs. */
export class LentRoom {
  private readonly loans = new Map<string, Loan>();

  constructor(
    private readonly context: Pick<NodeContext, 'disk' | 'stateCopies' | 'clock' | 'driver' | 'log'>,
  ) {}

  /** Rejects with `noRoom`. */
  async handle(from: MemberId, message: RoomMessage): Promise<void> {
    const { disk, stateCopies } = this.context;
    switch (message.action) {
      case 'hold':
        return this.hold(`${from} ${message.id}`, message.request, message.after);
      case 'release':
        return this.end(`${from} ${message.id}`);
      case 'check':
        return (await disk.reserve(message.request)).release();
      case 'join':
        return stateCopies.check(message.work, message.group, from);
    }
  }

  tick(): void {
    const nowMs = this.context.clock.monotonicMs();
    for (const [key, { untilMs }] of this.loans) if (untilMs <= nowMs) this.end(key);
  }

  private async hold(key: string, request: RoomRequest, after: LogIndex | undefined): Promise<void> {
    const { disk, clock } = this.context;
    const known = this.loans.get(key);
    const applied = this.applied(request.group, after);
    const loan = known ?? { reservation: applied.then(() => disk.reserve(request)), untilMs: 0 };
    loan.untilMs = clock.monotonicMs() + HELD_MS;
    this.loans.set(key, loan);
    try {
      const reservation = await loan.reservation;
      await applied;
      if (known !== undefined) reservation.shrinkTo(request);
    } catch (error) {
      this.end(key);
      throw error;
    }
  }

  /** Resolves once the free space reflects the steps of a copy up to this entry. */
  private async applied(group: GroupId | undefined, index: LogIndex | undefined): Promise<void> {
    if (group === undefined || index === undefined) return;
    const { driver, log, clock } = this.context;
    const untilMs = clock.monotonicMs() + APPLYING.mostMs;
    while ((driver.get(group)?.applied ?? index) < index && clock.monotonicMs() < untilMs)
      await new Promise<void>((resolve) => clock.after(APPLYING.checkMs, resolve));
    await log.checkSpace();
  }

  private end(key: string): void {
    this.loans.get(key)?.reservation.then(
      (reservation) => reservation.release(),
      () => undefined,
    );
    this.loans.delete(key);
  }
}
