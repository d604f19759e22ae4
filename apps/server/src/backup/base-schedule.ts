import { OBJECT_BYTES, endOfLog, type StoredGroup, type StoredSnapshot } from '#backup';
import type { LogIndex } from '#contracts';

export interface BaseScheduleOptions {
  /** Time for which every moment can be restored; 0 keeps all. */
  readonly retentionMs: number;
  /** The entries of the group that the operator skips. A restore that applies them needs the same setting. */
  readonly skipped: readonly number[];
}

/** A part of a snapshot on this node. */
export interface BaseCandidate {
  readonly createdMs: number;
  readonly index: LogIndex;
  readonly bytes: number;
}

const HOUR_MS = 3_600_000;
/** Longer than the default interval of scheduled snapshots, so that those normally suffice. */
const MAX_AGE_MS = 25 * HOUR_MS;
/** The share of that age after which the next snapshot is uploaded. A daily snapshot may come a little early. */
const DUE_SHARE = 23 / 25;
/** A restore applies a shorter log within seconds. */
const LEAST_LOG_BYTES = 2 * OBJECT_BYTES;

/**
 * Decides which snapshots of a group become bases of its backup. The log restores every moment, so a base only has to
 * close a gap, shorten a restore, or let the retention delete old entries.
 */
export class BaseSchedule {
  /** A listing has no sizes. So the uploads of earlier processes don't count, which delays a base by at most a day. */
  private uploads: { readonly last: LogIndex; readonly bytes: number }[] = [];

  constructor(private readonly options: BaseScheduleOptions) {}

  /** Counts an uploaded object of the log. */
  count(last: LogIndex, bytes: number): void {
    this.uploads.push({ last, bytes });
  }

  wants(stored: StoredGroup, candidate: BaseCandidate): boolean {
    const base = stored.snapshots.findLast(({ isComplete }) => isComplete);
    if (base === undefined) return true;
    this.uploads = this.uploads.filter(({ last }) => last > base.index);
    if (candidate.index <= base.index) return false;
    const followsGap = endOfLog(stored, base.index) < candidate.index;
    const followsSkip = this.options.skipped.some((index) => base.index < index && index <= candidate.index);
    const isDue = candidate.createdMs - base.createdMs >= DUE_SHARE * this.maxAgeMs;
    return followsGap || followsSkip || isDue || this.halvesRestore(base, candidate);
  }

  /** Whether the entries after a base of this age, which may have been erased, would stay far beyond the retention. */
  isOverdue(ageMs: number): boolean {
    return this.options.retentionMs > 0 && ageMs > this.maxAgeMs;
  }

  private get maxAgeMs(): number {
    return Math.min(this.options.retentionMs / 2 || Infinity, MAX_AGE_MS);
  }

  /** True after a state's worth of log, unless that log has only added data: a base would then be no smaller. */
  private halvesRestore(base: StoredSnapshot, candidate: BaseCandidate): boolean {
    const logBytes = this.uploads
      .filter(({ last }) => last <= candidate.index)
      .reduce((sum, { bytes }) => sum + bytes, 0);
    const baseBytes = (base.pieces.length - 1) * OBJECT_BYTES;
    return logBytes >= LEAST_LOG_BYTES && baseBytes + logBytes >= 2 * candidate.bytes;
  }
}
