import type { GroupId, StateError } from '#contracts';
import type { Clock, LogStore } from '../ports';
import type { CopyName, DiskStatus, DiskWait } from '../protocol/disk-reports';
import { noRoom } from './no-room';

export interface CopySize {
  /** The room that the copy keeps. */
  readonly bytes: number;
  /** The size of the entries that carry it through the log. They take room until the log is trimmed. */
  readonly logBytes?: number;
}

export interface RoomRequest extends CopyName, CopySize {
  /** Lets the copy use the margin of ordinary writes. Only for a copy that frees room, or that a quorum depends on. */
  readonly mayUseMargin?: boolean | undefined;
  /** Set if the caller will ask again with a better estimate. A refusal is then not reported as a wait. */
  readonly isUpperBound?: boolean | undefined;
}

/** Room on this node's disk. The holder must release it, also after a failure. */
export interface Reservation {
  /**
   * Reports the bytes that the copy has written so far, after each of its steps. Throws `noRoom` if the copy must stop,
   * because other writes have taken its room or its size was underestimated.
   */
  wrote(totalBytes: number): void;
  /** Like {@link wrote}, for a holder that counts the part that remains. */
  shrinkTo(remaining: CopySize): void;
  /** Idempotent. */
  release(): void;
}

export interface DiskAccountOptions {
  /** The name of this node, without its shard. */
  readonly node: string;
  readonly log: Pick<LogStore, 'checkSpace' | 'stats'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  /** The size at which the log is trimmed. */
  readonly logLimitBytes: number;
  /** Returns the accounts of the other shards of this node, which share its disk. */
  readonly otherShards: () => Promise<readonly DiskStatus[]>;
}

interface Entry {
  request: RoomRequest;
  /** The size of the whole copy, as far as it is known. */
  totalBytes: number;
  remaining: CopySize;
}

/** A waiting copy repeats its request with every tick. It is reported until it has not done so for this long. */
const REPORTED_MS = 5_000;
/** A copy that has run out of room needs this multiple of the bytes that it had written, before it starts again. */
const GROWTH_AFTER_OVERRUN = 1.25;

/**
 * The one owner of the free space on a node's disk; see docs/adr/0215-disk-account.md. From the bottom up, that space is:
 *
 * 1. the margin, below which the log refuses ordinary writes;
 * 2. the headroom, which ordinary writes can use while copies run;
 * 3. the reservations of all shards;
 * 4. the room for further copies.
 *
 * Invariant: a reservation never refuses an ordinary write. If such writes take the room of a copy, the copy stops.
 */
export class DiskAccount {
  private readonly entries = new Set<Entry>();
  private readonly waits = new Map<string, { readonly wait: DiskWait; readonly untilMs: number }>();
  /** The least sizes of copies that have run out of room. */
  private readonly provenBytes = new Map<string, number>();

  constructor(private readonly options: DiskAccountOptions) {}

  /** Rejects with `noRoom` if the copy doesn't fit. That costs little, so background work repeats it with every tick. */
  async reserve(request: RoomRequest): Promise<Reservation> {
    const { log, otherShards } = this.options;
    const key = keyOf(request);
    const bytes = Math.max(request.bytes, this.provenBytes.get(key) ?? 0);
    const { logBytes = 0 } = request;
    const entry: Entry = { request, totalBytes: bytes + logBytes, remaining: { bytes, logBytes } };
    const [others] = await Promise.all([otherShards(), log.checkSpace()]);
    this.admit(entry, others);
    // Of two shards that reserve at the same time, at least one now finds the reservation of the other.
    if (others.length > 0) this.admit(entry, await otherShards());
    this.waits.delete(key);
    this.provenBytes.delete(key);
    return this.reservationOf(entry);
  }

  /**
   * The free space that other threads must leave, because they can't wait for {@link reserve}. They write each file
   * right after they have compared it with this.
   */
  keptBytes(): number {
    const { marginBytes, lowWaterBytes } = this.options.log.stats();
    return marginBytes + lowWaterBytes + this.roomOf([...this.entries]);
  }

  /** Returns `noRoom`, and reports a wait, while a file of such a thread doesn't fit. */
  refusalOfFile(request: RoomRequest): StateError | undefined {
    const missingBytes = this.keptBytes() + request.bytes - this.options.log.stats().freeBytes;
    return missingBytes > 0 ? this.refusal({ request }, missingBytes) : undefined;
  }

  /** Reports that a follower holds back the copies in its backlog. */
  reportBacklog(group: GroupId, missingBytes: number): void {
    this.refusal({ request: { work: 'catch_up', group, bytes: missingBytes } }, missingBytes);
  }

  status(): DiskStatus {
    const { freeBytes, marginBytes } = this.options.log.stats();
    const nowMs = this.options.clock.monotonicMs();
    for (const [key, { untilMs }] of this.waits) if (untilMs <= nowMs) this.waits.delete(key);
    const waits = [...this.waits.values()].map(({ wait }) => wait);
    return { freeBytes, marginBytes, reservedBytes: this.roomOf([...this.entries]), waits };
  }

  private admit(entry: Entry, others: readonly DiskStatus[]): void {
    const { freeBytes, marginBytes } = this.options.log.stats();
    this.entries.add(entry);
    if (this.roomOf([entry]) === 0) return;
    const reservedBytes = others.reduce(
      (sum, shard) => sum + shard.reservedBytes,
      this.roomOf([...this.entries]),
    );
    const largestMargin = Math.max(marginBytes, ...others.map((shard) => shard.marginBytes));
    const keptBytes = entry.request.mayUseMargin ? 0 : largestMargin + this.headroomOf(entry);
    const missingBytes = reservedBytes + keptBytes - freeBytes;
    if (missingBytes <= 0) return;
    this.entries.delete(entry);
    throw this.refusal(entry, missingBytes);
  }

  private reservationOf(entry: Entry): Reservation {
    const { bytes } = entry.remaining;
    entry.request = { ...entry.request, isUpperBound: false };
    const shrinkTo = (remaining: CopySize): void => {
      entry.remaining = remaining;
      this.refuseOverrun(entry);
    };
    const wrote = (totalBytes: number): void => {
      entry.totalBytes = Math.max(entry.totalBytes, totalBytes);
      try {
        shrinkTo({ bytes: Math.max(0, bytes - totalBytes) });
      } catch (error) {
        this.provenBytes.set(keyOf(entry.request), totalBytes * GROWTH_AFTER_OVERRUN);
        throw error;
      }
    };
    return { wrote, shrinkTo, release: () => void this.entries.delete(entry) };
  }

  /** A running copy may use half of the headroom, so that a small error of its estimate doesn't stop it. */
  private refuseOverrun(entry: Entry): void {
    const { log } = this.options;
    void log.checkSpace();
    if (entry.request.mayUseMargin) return;
    const { freeBytes, marginBytes } = log.stats();
    const headroom = this.headroomOf(entry);
    if (freeBytes >= marginBytes + headroom / 2) return;
    throw this.refusal(entry, this.roomOf([entry]) + marginBytes + headroom - freeBytes);
  }

  /** A small copy is no more of a risk than an ordinary write, so it needs less headroom. */
  private headroomOf({ totalBytes }: Entry): number {
    return Math.min(totalBytes, this.options.log.stats().lowWaterBytes);
  }

  /** All copies share one log, which only grows to its limit. */
  private roomOf(entries: readonly Entry[]): number {
    const { log, logLimitBytes } = this.options;
    const bytes = entries.reduce((sum, { remaining }) => sum + remaining.bytes, 0);
    const logBytes = entries.reduce((sum, { remaining }) => sum + (remaining.logBytes ?? 0), 0);
    return Math.ceil(bytes + Math.min(logBytes, Math.max(0, logLimitBytes - log.stats().bytes)));
  }

  private refusal({ request }: Pick<Entry, 'request'>, missingBytes: number): StateError {
    const { node, clock } = this.options;
    const { work, group, ns } = request;
    const wait = { work, group, ns, missingBytes: Math.ceil(missingBytes) };
    const untilMs = clock.monotonicMs() + REPORTED_MS;
    if (!request.isUpperBound) this.waits.set(keyOf(request), { wait, untilMs });
    return noRoom({ node, ...wait });
  }
}

function keyOf({ work, group, ns }: CopyName): string {
  return JSON.stringify([work, group, ns]);
}
