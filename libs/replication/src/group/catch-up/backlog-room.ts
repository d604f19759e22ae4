import { CodecError, decodeCommand } from '#codec';
import { EntryKind, type GroupId, type LogEntry } from '#contracts';
import { type Message, MessageType } from '#raft';
import type { DiskAccount } from '../../disk/disk-account';
import type { Clock, LogStore } from '../../ports';
import { copyStepOf } from '../command-rules';

export interface BacklogRoomOptions {
  readonly group: GroupId;
  readonly log: Pick<LogStore, 'checkSpace' | 'space' | 'stats'>;
  readonly disk: Pick<DiskAccount, 'reportBacklog'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  /** Whether the group has no quorum without an up-to-date replica on this node. */
  readonly needsReplica: () => Promise<boolean>;
}

/** The room for each byte of a copy: in the log, in the state, and for compacting that. */
const ROOM_FACTOR = 3;
const ASK_AGAIN_MS = 1_000;

/**
 * Keeps a follower's backlog from filling its disk. It only holds back entries that the group has committed without this
 * follower, so no client waits for them, and the leader sends them again.
 *
 * A member that was down has no reservation for the copies in its backlog. It accepts their steps while they leave the
 * margin of ordinary writes, and otherwise waits like a replica that needs a whole state.
 */
export class BacklogRoom {
  /** The room for the steps of copies that are accepted, but not applied. */
  private acceptedBytes = 0;
  private isNeeded = false;
  private askAgainMs = -Infinity;

  constructor(private readonly options: BacklogRoomOptions) {}

  /** Returns the message with the entries that have room; `undefined` if it must be ignored. */
  admit(message: Message, hasUnapplied: () => boolean): Message | undefined {
    if (message.type !== MessageType.append) return message;
    const { entries, commit } = message;
    const [first] = entries;
    if (first === undefined || first.index > commit) return message;
    const isIdle = !hasUnapplied();
    if (entries.every(({ index }) => index <= commit) && this.isNearlyFull(isIdle)) return undefined;
    if (isIdle) this.acceptedBytes = 0;
    const count = this.countFitting(entries.filter(({ index }) => index <= commit));
    if (count === undefined) return message;
    return count === 0 ? undefined : { ...message, entries: entries.slice(0, count) };
  }

  /** A backlog arrives faster than it is applied and trimmed, and a log that has filled the disk can no longer be applied. */
  private isNearlyFull(isIdle: boolean): boolean {
    const { log } = this.options;
    if (log.space() !== 'low') return false;
    const { freeBytes, lowWaterBytes } = log.stats();
    return freeBytes < lowWaterBytes / 2 || !isIdle;
  }

  /** Returns `undefined` if all entries fit. */
  private countFitting(backlog: readonly LogEntry[]): number | undefined {
    const { log, disk, group } = this.options;
    const { freeBytes, marginBytes } = log.stats();
    const spareBytes = freeBytes - marginBytes;
    for (const [at, entry] of backlog.entries()) {
      const bytes = ROOM_FACTOR * copiedBytesOf(entry);
      if (bytes === 0) continue;
      void log.checkSpace();
      // The step of an index only has an upper limit, which must not stop a replica that has nothing else to do.
      const neededBytes = this.acceptedBytes === 0 ? ROOM_FACTOR * entry.data.length : bytes;
      const missingBytes = this.acceptedBytes + neededBytes - spareBytes;
      if (missingBytes > 0 && !this.mayUseMargin()) {
        if (this.acceptedBytes === 0) disk.reportBacklog(group, missingBytes);
        return at;
      }
      this.acceptedBytes += bytes;
    }
    return undefined;
  }

  /** Returns the last response of the other nodes, and requests a new one. */
  private mayUseMargin(): boolean {
    const { clock, needsReplica } = this.options;
    if (clock.monotonicMs() >= this.askAgainMs) {
      this.askAgainMs = clock.monotonicMs() + ASK_AGAIN_MS;
      needsReplica().then(
        (isNeeded) => (this.isNeeded = isNeeded),
        () => undefined,
      );
    }
    return this.isNeeded;
  }
}

function copiedBytesOf({ kind, data }: LogEntry): number {
  if (kind === EntryKind.confChange || data.length === 0) return 0;
  try {
    return copyStepOf(decodeCommand(data))?.bytes ?? 0;
  } catch (error) {
    // The replica stalls at this entry, and reports it.
    if (error instanceof CodecError) return 0;
    throw error;
  }
}
