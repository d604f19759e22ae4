import { type Caller, type QueueOptions, WaitingRoom, type Work } from '#replication';

/** The memory of a body until its request has ended: the bytes, their text, the log entry and the stored row. */
const MEMORY_PER_BYTE = 10;
/** Node reads up to this much of a body before a handler asks for it. */
const READ_AHEAD_BYTES = 131_072;
/** For this long after the engine has refused one of its requests, a caller's share doesn't grow. */
const THROTTLE_MS = 2_000;
/** A caller that holds less than this part of the memory never waits. Its watches and claims may hold it indefinitely. */
const SMALL_SHARE = 1 / 64;

/** The requests in progress of one caller. */
class Share {
  seats = 0;
  /** The memory of its admitted requests, including the bodies that are announced and still arriving. */
  heldBytes = 0;
  /** Falls when the engine refuses its requests, so that further ones are refused before their bodies are read. */
  limitBytes = Infinity;
  limitEndMs = 0;
  /** The data that Node has read ahead for its waiting requests. */
  unreadBytes = 0;
  /** The size of its latest response, as an estimate of the next one. */
  responseBytes = 0;
  room: WaitingRoom | undefined = undefined;

  constructor(readonly key: string) {}
}

/** One request's part of a share. */
export interface Seat {
  readonly caller: Caller;
  readonly share: Share;
  heldBytes: number;
  /** Whether its body has arrived, and counts for the node. */
  hasBody: boolean;
}

interface WaitingBody extends Work {
  readonly bytes: number;
}

/**
 * Divides the memory for requests among their callers by dynamic thresholds (Choudhury and Hahne, 1998): a caller may hold
 * as much as is still free. So one caller gets half, two get a third each, and there is always room for another.
 *
 * Only bodies that have arrived count for the node, so a silent client delays nothing but its own requests.
 */
export class MemoryShares {
  private readonly shares = new Map<string, Share>();
  private usedBytes = 0;
  private unreadBytes = 0;

  constructor(
    private readonly capacityBytes: number,
    private readonly queues: QueueOptions,
  ) {}

  /** `kind` separates requests that wait for other requests of the same caller. */
  enter(caller: Caller, kind = ''): Seat {
    const key = `${caller.ns} ${kind} ${caller.subject ?? ''}`;
    let share = this.shares.get(key);
    if (share === undefined) this.shares.set(key, (share = new Share(key)));
    share.seats += 1;
    return { caller, share, heldBytes: 0, hasBody: false };
  }

  /**
   * Waits, with the body unread, until the share has room for it. A body that Node has not read ahead then waits for
   * `turnToRead`, so that those of many callers don't all arrive in one round of the event loop. Rejects with `overloaded`.
   */
  reserve(
    seat: Seat,
    bodyBytes: number,
    costMs: number,
    turnToRead: (work: Work) => Promise<void>,
  ): Promise<void> | void {
    const { caller, share } = seat;
    const bytes = this.memoryOf(bodyBytes, 0);
    const fits = share.room?.next === undefined && this.fits(share, bytes);
    const isLarge = bodyBytes > READ_AHEAD_BYTES;
    if (fits && !isLarge) return this.hold(seat, bytes);
    const work: WaitingBody = { caller, costMs, bytes };
    const unreadBytes = Math.min(bodyBytes, READ_AHEAD_BYTES);
    const room = this.roomOf(share);
    if (share.unreadBytes + unreadBytes > this.capacityBytes / 4 - this.unreadBytes) throw room.refuse(work);
    this.addUnread(share, unreadBytes);
    const start = (): Promise<void> => {
      this.hold(seat, bytes);
      return isLarge ? turnToRead(work) : Promise.resolve();
    };
    return (fits ? start() : room.wait(work, start)).finally(() => this.addUnread(share, -unreadBytes));
  }

  /** Counts a body that has arrived, with the values that parsing it will create. Throws `overloaded`. */
  receive(
    seat: Seat,
    body: { readonly bytes: number; readonly valueBytes: number; readonly costMs: number },
  ): void {
    const { caller, share } = seat;
    const bytes = this.memoryOf(body.bytes, body.valueBytes);
    this.hold(seat, bytes);
    if (Math.max(share.heldBytes, 2 * bytes) > this.capacityBytes - this.usedBytes)
      throw this.roomOf(share).refuse({ caller, costMs: body.costMs });
    seat.hasBody = true;
    this.usedBytes += bytes;
  }

  leave(seat: Seat, wasOverloaded: boolean): void {
    const { share, heldBytes, hasBody } = seat;
    this.hold(seat, 0);
    if (hasBody) this.usedBytes -= heldBytes;
    if (hasBody && wasOverloaded) {
      share.limitBytes = share.heldBytes;
      share.limitEndMs = this.queues.clock.monotonicMs() + THROTTLE_MS;
    }
    if (--share.seats === 0) this.shares.delete(share.key);
    const { room } = share;
    while (room?.next !== undefined && this.fits(share, (room.next as WaitingBody).bytes)) room.startNext();
  }

  /** However large an operator allows bodies to be, one fits, and leaves room for small ones. */
  private memoryOf(bodyBytes: number, valueBytes: number): number {
    return Math.min(bodyBytes * MEMORY_PER_BYTE + valueBytes, Math.floor(0.4 * this.capacityBytes));
  }

  /** Leaves half of the threshold for values and for other callers, because a wait is cheaper than a refusal after the upload. */
  private fits({ heldBytes, limitBytes, limitEndMs }: Share, bytes: number): boolean {
    if (heldBytes < this.capacityBytes * SMALL_SHARE) return true;
    if (heldBytes + bytes > (this.capacityBytes - this.usedBytes) / 2) return false;
    return heldBytes + bytes <= limitBytes || this.queues.clock.monotonicMs() >= limitEndMs;
  }

  private hold(seat: Seat, bytes: number): void {
    seat.share.heldBytes += bytes - seat.heldBytes;
    seat.heldBytes = bytes;
  }

  private addUnread(share: Share, bytes: number): void {
    share.unreadBytes += bytes;
    this.unreadBytes += bytes;
  }

  private roomOf(share: Share): WaitingRoom {
    return (share.room ??= new WaitingRoom('memory', this.queues));
  }
}
