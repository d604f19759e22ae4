import { type GroupId, type LogIndex, type MemberId, META_GROUP } from '#contracts';
import type { Driver } from '../../group/driver';
import type { Replica } from '../../group/replica';
import type { Jobs } from '../../jobs/jobs';
import type { Pass } from '../../jobs/pass';
import { heldReplicas } from '../../jobs/subjects';
import type { Clock, LogStore } from '../../ports';
import { BackupWait, type BackupWaitOptions } from './backup-wait';

export interface LogTuning {
  /** A state is flushed after this many entries and commits, which limits the replay after a crash. */
  readonly flushEveryChanges: number;
  /**
   * Entries that the log keeps for followers that are slightly behind. It is trimmed in steps of about
   * `trimEveryEntries`.
   */
  readonly keepEntries: number;
  readonly trimEveryEntries: number;
  /**
   * Above this size, or on a nearly full disk, the log is trimmed as far as followers allow. A follower whose backlog
   * exceeds both this and the size of the state gets a new snapshot instead.
   */
  readonly logBytes: number;
}

export interface LogTrimmingOptions extends LogTuning, BackupWaitOptions {
  readonly jobs: Jobs;
  readonly driver: Driver;
  readonly log: LogStore;
  readonly damaged: ReadonlyMap<GroupId, unknown>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  /** Index up to which the log may be trimmed while named snapshots need the rest; `undefined` if none does. */
  readonly trimmableTo: (group: GroupId) => LogIndex | undefined;
}

/** The first entry that a follower lacks, and the time since which it is the same. */
interface FollowerNeed {
  readonly from: number;
  readonly sinceMs: number;
}

/** A follower that acknowledges nothing for this long no longer prevents the log from being trimmed. */
const STUCK_MS = 10_000;

/** Flushes the state of every replica, and releases the part of the log before it. */
export class LogTrimming {
  private readonly backup: BackupWait;
  private readonly floors = new WeakMap<Replica, LogIndex>();
  private readonly flushed = new WeakMap<Replica, { readonly index: number; readonly changes: number }>();
  private readonly needs = new WeakMap<Replica, ReadonlyMap<MemberId, FollowerNeed>>();

  constructor(private readonly options: LogTrimmingOptions) {
    this.backup = new BackupWait(options);
    options.jobs.add({
      name: 'log_trimming',
      ...heldReplicas(options.driver),
      work: (pass, replica) => this.trim(pass, replica),
      freesSpace: true,
    });
  }

  private async trim(pass: Pass, replica: Replica): Promise<void> {
    const { log, trimEveryEntries, keepEntries } = this.options;
    // The state that replaces it may be older.
    if (this.options.damaged.has(replica.group)) return;
    await this.flushIfDue(replica);
    const applied = replica.releasable;
    const floor = this.floors.get(replica) ?? log.state(replica.group)?.floorIndex ?? 0;
    const { bytes, activeSegments } = log.stats();
    const isLarge = bytes > this.options.logBytes || (activeSegments > 1 && log.space() === 'low');
    if (applied - floor < (isLarge ? 1 : trimEveryEntries + keepEntries)) return;
    // Large entries fill a disk even if they are few: keep only the entries that followers still need.
    const wanted = isLarge ? applied : applied - keepEntries;
    // Sending a backlog larger than the state takes longer than a new snapshot. A nearly full disk keeps no such
    // backlog.
    const stateBytes = log.space() === 'low' ? 0 : replica.store.bytes();
    const maxBacklogBytes = Math.max(this.options.logBytes, stateBytes);
    const needed = this.neededFrom(replica, maxBacklogBytes) - 1;
    const unneeded = Math.min(wanted, needed, this.options.trimmableTo(replica.group) ?? wanted);
    if (unneeded <= floor) return;
    const upTo = this.backup.trimmableTo(replica.group, unneeded as LogIndex);
    if (upTo <= floor) return;
    // Only entries that the state has on its own disk may leave the log.
    await replica.flush();
    // A state that a snapshot has just replaced is ahead of its log until the log restarts after it.
    if (pass.isCancelled || log.term(replica.group, upTo as LogIndex) === undefined) return;
    log.compact(replica.group, upTo as LogIndex);
    this.floors.set(replica, upTo as LogIndex);
  }

  /**
   * A member that left a group keeps its replica until that configuration is durable. A node reads its configurations
   * and the documents of the meta group before it has replayed the log.
   */
  private async flushIfDue(replica: Replica): Promise<void> {
    const { group, applied: index, commitSeq, configured } = replica;
    const [last, changes] = [this.flushed.get(replica) ?? { index: 0, changes: 0 }, index + commitSeq];
    const isNeededAtStart = (group === META_GROUP ? index : configured.at) > last.index;
    if (!isNeededAtStart && configured.isKept && changes - last.changes < this.options.flushEveryChanges)
      return;
    await replica.flush();
    this.flushed.set(replica, { index, changes });
  }

  /**
   * Returns the first entry of a leader's log that a follower still needs; beyond its end if none needs any. A
   * follower that installs a snapshot needs the entries after it. One that has stopped making progress, or has a
   * backlog of more than `maxBacklogBytes`, needs nothing: it gets a new snapshot.
   */
  private neededFrom(replica: Replica, maxBacklogBytes: number): LogIndex {
    const nowMs = this.options.clock.monotonicMs();
    const { id, progress, lastIndex } = replica.status();
    const { floorIndex = 0, entryBytes = 0 } = this.options.log.state(replica.group) ?? {};
    const needs = new Map<MemberId, FollowerNeed>();
    let first = lastIndex + 1;
    for (const { member, match, next, state } of progress) {
      const from = state === 'snapshot' ? next : match + 1;
      if (member === id || from > lastIndex) continue;
      const before = this.needs.get(replica)?.get(member);
      const sinceMs = before?.from === from ? before.sinceMs : nowMs;
      needs.set(member, { from, sinceMs });
      // The sender of a snapshot detects a stalled transfer and aborts it.
      const isStuck = state !== 'snapshot' && nowMs - sinceMs > STUCK_MS;
      const backlogBytes = ((lastIndex + 1 - from) / (lastIndex - floorIndex)) * entryBytes;
      if (from > floorIndex && !isStuck && backlogBytes <= maxBacklogBytes) first = Math.min(first, from);
    }
    this.needs.set(replica, needs);
    return first as LogIndex;
  }
}
