import type { MemberId } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import type { Reservation, RoomRequest } from '../../disk/disk-account';
import type { RoomMessage } from './room-messages';

/** A leader renews its reservations with every tick. Without a renewal for this long, it has died or is cut off. */
const HELD_MS = 5_000;

interface Loan {
  readonly reservation: Promise<Reservation>;
  untilMs: number;
}

/** The room on this node's disk that leaders have reserved for copies through their logs. */
export class LentRoom {
  private readonly loans = new Map<string, Loan>();

  constructor(private readonly context: Pick<NodeContext, 'disk' | 'stateCopies' | 'clock'>) {}

  /** Rejects with `noRoom`. */
  async handle(from: MemberId, message: RoomMessage): Promise<void> {
    const { disk, stateCopies } = this.context;
    switch (message.action) {
      case 'hold':
        return this.hold(`${from} ${message.id}`, message.request);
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

  private async hold(key: string, request: RoomRequest): Promise<void> {
    const { disk, clock } = this.context;
    const known = this.loans.get(key);
    const loan = known ?? { reservation: disk.reserve(request), untilMs: 0 };
    loan.untilMs = clock.monotonicMs() + HELD_MS;
    this.loans.set(key, loan);
    try {
      const reservation = await loan.reservation;
      if (known !== undefined) reservation.shrinkTo(request);
    } catch (error) {
      this.end(key);
      throw error;
    }
  }

  private end(key: string): void {
    this.loans.get(key)?.reservation.then(
      (reservation) => reservation.release(),
      () => undefined,
    );
    this.loans.delete(key);
  }
}
