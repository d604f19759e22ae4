import type { Jobs } from '../../jobs/jobs';
import type { Clock } from '../../ports';
import type { SnapshotRecord } from './archive';
import { type Gaps, gapsOf, isComplete } from './snapshot-gaps';
import type { SnapshotKind } from './snapshot-operations';
import { kindOf } from './snapshot-retention';

export interface SnapshotScheduleOptions {
  readonly clock: Clock;
  readonly jobs: Jobs;
  /** Returns the time that a new snapshot would have. */
  readonly nowMs: () => number;
  /** Interval between two snapshots; 0 disables them. */
  readonly intervalMs: number;
  readonly records: () => readonly SnapshotRecord[];
  /** Whether anything was written since the newest snapshot, as far as this node can tell. */
  readonly hasChanged: () => boolean;
  /** Size of the log relative to its limit, or 0 if a newer snapshot would not release much. Above 1, one is due. */
  readonly logOutgrown: () => number;
  /** Whether a snapshot would free space on this node's nearly full disk. */
  readonly wouldFreeDisk: () => boolean;
  /** Whether this node needs a snapshot that had no room. */
  readonly lacksRoom: () => boolean;
  /** Whether the newest snapshot shares its files with the only copy of a group. */
  readonly isExposed: () => boolean;
  /** Whether the groups that an incomplete snapshot lacks work again. */
  readonly haveRecovered: (gaps: Gaps) => Promise<boolean>;
  /** Identifies the erasures of moved namespaces that are under way. */
  readonly purges: () => readonly string[];
  /** Whether a node can't erase a namespace that has moved away until a newer snapshot has completed. */
  readonly isAwaited: () => Promise<boolean>;
  /** Whether this node is responsible: one node takes the snapshots for the whole cluster. */
  readonly isResponsible: () => boolean;
  readonly take: (kind: SnapshotKind) => Promise<unknown>;
}

/** A cluster without a snapshot takes its first one after this time, so that short runs take none. */
const FIRST_AFTER_MS = 600_000;

/** Delay after a failure, so that a full disk is not filled over and over. */
const AGAIN_MS = 60_000;
/** Time between two checks whether the groups of an incomplete snapshot have recovered. */
const RECOVERY_CHECK_MS = 10_000;
/** Time after a recovery in which the other nodes leave the next snapshot to the responsible one. */
const OTHERS_RECOVERY_MS = 30_000;
/** The longest time between two attempts to replace an exposed snapshot. */
const LONGEST_COPY_PAUSE_MS = 3_600_000;

/** Minimum time between two snapshots that release something: the log and old snapshots are removed after a delay. */
const RELEASE_MS = 60_000;
/** The same on a nearly full disk, where writes wait for the space. */
const FOR_DISK_MS = 15_000;
/** The same after checkpoints for the log. They cost little, and a minute of writes can fill a disk. */
const AFTER_CHECKPOINTS_MS = 5_000;
/** Size above which other nodes take a snapshot themselves: the responsible node has a similar log, but has not. */
const OTHERS_OUTGROWN = 1.5;

/**
 * Takes a snapshot when the newest one, scheduled or requested, is older than the interval and something was written since.
 * These don't wait for the interval, because they need a newer snapshot: a log that exceeds its limit, a nearly full
 * disk, the erasure of a namespace that has moved away, a snapshot that had no room or is exposed, and a group that has
 * recovered since an incomplete snapshot.
 */
export class SnapshotSchedule {
  private notBeforeMs = 0;
  private nextErasureMs = 0;
  /** Doubles while a snapshot didn't help, so that a node that can't take its part doesn't cause one after another. */
  private erasurePauseMs = RELEASE_MS;
  /** The purges for which the last base was taken, until one of them completes. */
  private served: readonly string[] = [];
  private nextRecoveryMs = 0;
  /** Doubles while the snapshots after a recovery are incomplete again. */
  private recoveryPauseMs = RELEASE_MS;
  private nextCopyMs = 0;
  /** Doubles while the new snapshots are exposed too, because their copies have no room. */
  private copyPauseMs = RELEASE_MS;
  /** The incomplete snapshot for which the responsible node has had its turn. */
  private deferredId: string | undefined;
  /** The time since which the newest snapshot can't be rolled forward. */
  private rewrittenMs = Infinity;
  /** The newest snapshot, and the monotonic time since which it is the newest. */
  private seen: { readonly createdMs?: number | undefined; readonly sinceMs: number };

  constructor(private readonly options: SnapshotScheduleOptions) {
    const { clock, jobs, take, wouldFreeDisk } = options;
    this.seen = { sinceMs: clock.monotonicMs() };
    // A job of its own, so that the pause after a snapshot that had no room doesn't delay one that has.
    const forDisk = jobs.add({
      name: 'snapshot_for_disk',
      isDue: (): boolean => !scheduled.isRunning() && wouldFreeDisk(),
      // A base displaces no scheduled snapshot on the nodes that have room.
      work: async () => void (await take('base')),
      pace: { shortestMs: FOR_DISK_MS },
    });
    const scheduled = jobs.add({
      name: 'snapshot_schedule',
      isDue: (): boolean => !forDisk.isRunning(),
      work: () => this.takeIfDue(),
      retryMs: AGAIN_MS,
    });
  }

  private async takeIfDue(): Promise<void> {
    const { clock, take } = this.options;
    // An erasure has a pause of its own.
    const isPausing = clock.monotonicMs() < this.notBeforeMs;
    const isForLog = !isPausing && this.isDueToLog();
    const isForErasure = !isForLog && (await this.isDueToErasure());
    if (isPausing && !isForErasure) return;
    if (!isForLog && !isForErasure && !this.isDueByTime()) return this.makeUp();
    const purges = this.options.purges();
    await take(isForErasure ? 'base' : 'auto');
    if (isForLog) this.notBeforeMs = clock.monotonicMs() + this.pauseForLogMs();
    if (!isForErasure) return;
    this.nextErasureMs = clock.monotonicMs() + this.erasurePauseMs;
    this.erasurePauseMs *= 2;
    this.served = purges;
  }

  private pauseForLogMs(): number {
    const { parts = [] } = this.options.records().at(-1) ?? {};
    return parts.some(({ checkpoint }) => checkpoint) ? AFTER_CHECKPOINTS_MS : RELEASE_MS;
  }

  /** Takes a snapshot in place of one that had no room here, or that is exposed or incomplete. */
  private async makeUp(): Promise<void> {
    const { clock, take, records, intervalMs, isResponsible, lacksRoom, haveRecovered } = this.options;
    if (lacksRoom()) {
      await take('base');
      this.notBeforeMs = clock.monotonicMs() + RELEASE_MS;
      return;
    }
    if (this.isDueToExposure()) return this.takeIndependent();
    const newest = records().at(-1);
    if (newest === undefined || isComplete(newest)) {
      this.recoveryPauseMs = RELEASE_MS;
      return;
    }
    if (intervalMs === 0 || clock.monotonicMs() < this.nextRecoveryMs) return;
    this.nextRecoveryMs = clock.monotonicMs() + RECOVERY_CHECK_MS;
    if (!(await haveRecovered(gapsOf(newest)))) return;
    // The responsible node goes first, but it takes no snapshot if its own is complete.
    if (!isResponsible() && this.deferredId !== newest.snapshotId) {
      this.deferredId = newest.snapshotId;
      this.nextRecoveryMs = clock.monotonicMs() + OTHERS_RECOVERY_MS;
      return;
    }
    this.nextRecoveryMs = clock.monotonicMs() + this.recoveryPauseMs;
    this.recoveryPauseMs *= 2;
    await take(isResponsible() ? 'auto' : 'base');
  }

  private isDueToExposure(): boolean {
    const { clock, isExposed } = this.options;
    if (isExposed()) return clock.monotonicMs() >= this.nextCopyMs;
    this.copyPauseMs = RELEASE_MS;
    this.nextCopyMs = 0;
    return false;
  }

  private async takeIndependent(): Promise<void> {
    const { clock, take } = this.options;
    await take('base');
    this.nextCopyMs = clock.monotonicMs() + this.copyPauseMs;
    this.copyPauseMs = Math.min(2 * this.copyPauseMs, LONGEST_COPY_PAUSE_MS);
  }

  private async isDueToErasure(): Promise<boolean> {
    const { clock, isResponsible, isAwaited } = this.options;
    if (!isResponsible()) return false;
    const open = new Set(this.options.purges());
    const hasHelped = this.served.some((key) => !open.has(key));
    if (hasHelped) {
      this.served = [];
      this.erasurePauseMs = RELEASE_MS;
      this.nextErasureMs = 0;
    }
    if (clock.monotonicMs() < this.nextErasureMs) return false;
    const isDue = this.lacksBase() || (open.size > 0 && (await isAwaited()));
    if (!isDue) this.erasurePauseMs = RELEASE_MS;
    return isDue;
  }

  /** The round of an erasure takes a base, but a node that is down can delay the round for long. */
  private lacksBase(): boolean {
    const nowMs = this.options.clock.monotonicMs();
    const isRewritten = this.options
      .records()
      .at(-1)
      ?.parts.some(({ revision }) => revision !== undefined);
    this.rewrittenMs = isRewritten === true ? Math.min(this.rewrittenMs, nowMs) : Infinity;
    return nowMs >= this.rewrittenMs + RELEASE_MS;
  }

  private isDueByTime(): boolean {
    const { clock, nowMs, intervalMs, records, isResponsible, hasChanged } = this.options;
    if (intervalMs === 0 || !isResponsible()) return false;
    const createdMs = records().findLast((record) => kindOf(record) !== 'base')?.createdMs;
    if (createdMs !== this.seen.createdMs) this.seen = { createdMs, sinceMs: clock.monotonicMs() };
    // A snapshot with a future time ages too.
    const ageMs = Math.max(clock.monotonicMs() - this.seen.sinceMs, nowMs() - (createdMs ?? Infinity));
    return (
      ageMs >= (createdMs === undefined ? Math.min(intervalMs, FIRST_AFTER_MS) : intervalMs) && hasChanged()
    );
  }

  private isDueToLog(): boolean {
    const { logOutgrown, isResponsible } = this.options;
    return logOutgrown() > (isResponsible() ? 1 : OTHERS_OUTGROWN);
  }
}
