import { compareBytes } from '#codec';
import { LIMITS, type ScheduleFiring } from '#contracts';
import { activeTriggers, type IndexedTrigger, readTrigger, type StateReader } from '#state-machine';
import { dueTimes } from './due-times';

/** A schedule whose times this node can't compute, for example because it lacks the zone, is tried again after this time. */
const BROKEN_RETRY_MS = 60_000;

/** The schedules of one namespace, as its leader sees them. Only the place of the first one is in memory. */
export class TenantSchedules {
  /** No schedule is due before this time of the log. */
  dueMs = 0;
  /** No row of the index precedes it, except those of broken schedules. RocksDB would have to step over the deleted rows. */
  private front: Uint8Array | undefined;
  private brokenRetryMs = Infinity;

  constructor(private readonly ns: number) {}

  add({ key, dueMs }: IndexedTrigger): void {
    this.dueMs = Math.min(this.dueMs, dueMs);
    if (this.front && compareBytes(key, this.front) < 0) this.front = key;
  }

  /** Returns the firings of the schedules that are due first. They stay due until their command is applied. */
  find(
    reader: StateReader,
    nowMs: number,
    limit: number,
    onError: (error: unknown) => void,
  ): ScheduleFiring[] {
    if (this.dueMs > nowMs || limit === 0) return [];
    if (this.brokenRetryMs <= nowMs) {
      this.front = undefined;
      this.brokenRetryMs = Infinity;
    }
    const rows = activeTriggers(
      reader,
      { ns: this.ns, kind: 'schedule' },
      { from: this.front, limit: limit + 1 },
    );
    const firings: ScheduleFiring[] = [];
    let walkedTimes = 0;
    for (const row of rows.slice(0, limit)) {
      if (row.dueMs > nowMs || walkedTimes >= LIMITS.triggerMissed) break;
      try {
        const firing = firingOf(reader, row, nowMs);
        firings.push(firing);
        walkedTimes += firing.missed;
      } catch (error) {
        onError(error);
        this.brokenRetryMs = Math.min(this.brokenRetryMs, nowMs + BROKEN_RETRY_MS);
        if (firings.length > 0) break;
        this.front = Uint8Array.of(...row.key, 0);
        return [];
      }
    }
    this.front = rows[0]?.key ?? this.front;
    this.dueMs = Math.min(rows[0]?.dueMs ?? Infinity, this.brokenRetryMs);
    return firings;
  }
}

function firingOf(reader: StateReader, row: IndexedTrigger, nowMs: number): ScheduleFiring {
  const { meta, definition, progress } = readTrigger(reader, row) ?? {};
  if (!meta || !definition || progress?.due_ms === undefined)
    throw new Error('an active schedule is malformed');
  const times = dueTimes(definition, progress.due_ms, nowMs - (progress.offset_ms ?? 0));
  return { kind: 'schedule', id: row.id, version: meta.commit_seq, ...times };
}
