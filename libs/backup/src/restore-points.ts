import { META_GROUP, type GroupId, type LogIndex } from '#contracts';
import type { Gaps } from '#replication';
import { basesOf, endOfLog, type Base, type StoredCluster, type StoredGroup } from './catalog';
import { newestHeld, readCheckpoint, type Checkpoint, type Mark, type Stay } from './checkpoint';
import { decodeSegment, entryTime } from './segment';
import type { BackupTarget } from './target';

/** Moments in milliseconds since 1970; both ends are included. */
export interface TimeRange {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** A base of a group, the log that continues it, and the moments that the two restore. */
export interface Run extends TimeRange {
  readonly stored: StoredGroup;
  readonly base: Base;
  /** The last entry that a restore of the run may apply. */
  readonly through: LogIndex;
}

/** The input of a restore: one run for each group. */
export interface RestorePoint {
  /** Everything acknowledged before this time is included, except in the groups of `gaps`. */
  readonly timeMs: number;
  readonly node: Checkpoint['node'];
  readonly runs: readonly Run[];
  /** The groups that the backup lacks, or that end before the others. */
  readonly gaps: Gaps;
}

/** The parts of a snapshot are not taken in the same instant, but within this time. */
const TAKING_MS = 10_000;
/** The nodes begin a round of uploads within this time of each other. It is half of the shortest interval. */
const ROUND_MS = 500;

/**
 * The moments to which the backup of one cluster can be restored. Both the list of them and every restore come from
 * here, so the two can't disagree. Each group starts from a snapshot of its own, and a gap in its log only costs the
 * moments from the gap to its next snapshot.
 */
export class RestorePoints {
  /** Oldest first. */
  readonly ranges: readonly TimeRange[];

  private constructor(
    private readonly node: Checkpoint['node'] | undefined,
    /** For each group, oldest first. */
    private readonly runs: ReadonlyMap<GroupId, readonly Run[]>,
    private readonly stays: readonly Stay[],
  ) {
    const ends = [...runs.values()].flat().flatMap(({ fromMs, untilMs }) => [fromMs, untilMs + 1]);
    const changes = stays.flatMap(({ fromMs, untilMs }) => [fromMs, (untilMs ?? 0) + 1]);
    // Whether a moment can be restored only changes at these times.
    const times = [...new Set([...ends, ...changes])].sort((left, right) => left - right);
    const ranges: TimeRange[] = [];
    for (const [at, fromMs] of times.entries()) {
      if (this.at(fromMs) === undefined) continue;
      const before = ranges.at(-1)?.untilMs === fromMs - 1 ? ranges.pop() : undefined;
      ranges.push({ fromMs: before?.fromMs ?? fromMs, untilMs: (times[at + 1] ?? Infinity) - 1 });
    }
    this.ranges = ranges;
  }

  static async read(target: BackupTarget, cluster: StoredCluster): Promise<RestorePoints> {
    const checkpoints = await Promise.all(cluster.checkpoints.map((key) => readCheckpoint(target, key)));
    const marks = checkpoints.flatMap(({ groups }) => groups);
    const runs = new Map<GroupId, readonly Run[]>();
    for (const stored of cluster.groups.values()) {
      const own = marks.filter(({ group }) => group === stored.group);
      const found: Run[] = [];
      for (const base of basesOf(stored)) found.push(await runOf(target, stored, base, own));
      runs.set(stored.group, found);
    }
    const recorded = newestHeld(checkpoints)?.stays ?? [];
    // Without a record, a group counts as ended at its last mark.
    const assumed = marks
      .filter(({ group }) => !recorded.some((stay) => stay.group === group))
      .map(({ group, timeMs }) => ({ group, fromMs: 0, untilMs: timeMs }));
    const node = checkpoints.find(({ groups }) => groups.some(({ group }) => group === META_GROUP))?.node;
    return new RestorePoints(node, runs, [{ group: META_GROUP, fromMs: 0 }, ...recorded, ...assumed]);
  }

  /** Returns `undefined` for a moment outside of {@link ranges}. */
  at(timeMs: number): RestorePoint | undefined {
    const point = this.partlyAt(timeMs);
    return point && point.gaps.missing.length + point.gaps.earlier.length === 0 ? point : undefined;
  }

  /** Like {@link at}, but it is enough that one group reaches the moment. The others end earlier, or are missing. */
  partlyAt(timeMs: number): RestorePoint | undefined {
    const { node } = this;
    const chosen = this.perGroup((all) => {
      const begun = all.filter(({ fromMs }) => fromMs <= timeMs);
      const fitting = begun.filter(({ untilMs }) => timeMs <= untilMs);
      return fitting.findLast(({ fromMs }) => fromMs + TAKING_MS <= timeMs) ?? fitting[0] ?? begun.at(-1);
    });
    const isReached = [...chosen.values()].some(({ untilMs }) => timeMs <= untilMs);
    if (node === undefined || !chosen.has(META_GROUP) || !isReached) return undefined;
    const runs = this.withoutEnded(chosen);
    const needed = this.stays.filter(
      ({ fromMs, untilMs = Infinity }) => fromMs <= timeMs && timeMs <= untilMs,
    );
    return { timeMs, node, runs, gaps: gapsIn(runs, needed, timeMs) };
  }

  /** Returns the newest state of each group. After a disaster, one group that lags behind must not hold back the others. */
  end(): RestorePoint | undefined {
    const { node } = this;
    const newest = this.perGroup((all) => all.at(-1));
    if (node === undefined || !newest.has(META_GROUP)) return undefined;
    const runs = this.withoutEnded(newest);
    const ends = runs.filter(({ stored }) => this.isHeld(stored.group)).map(({ untilMs }) => untilMs);
    const held = this.stays.filter(({ untilMs }) => untilMs === undefined);
    const lastRoundMs = Math.max(...ends) - ROUND_MS;
    return { timeMs: Math.min(...ends), node, runs, gaps: gapsIn(runs, held, lastRoundMs) };
  }

  private perGroup(choose: (runs: readonly Run[]) => Run | undefined): ReadonlyMap<GroupId, Run> {
    const chosen = new Map<GroupId, Run>();
    for (const [group, runs] of this.runs) {
      const run = choose(runs);
      if (run !== undefined) chosen.set(group, run);
    }
    return chosen;
  }

  /** Omits the groups that ended, or left the region, before the snapshot of the meta group. */
  private withoutEnded(runs: ReadonlyMap<GroupId, Run>): readonly Run[] {
    const beginMs = runs.get(META_GROUP)?.fromMs ?? 0;
    return [...runs.values()].filter(
      ({ stored, untilMs }) => untilMs >= beginMs || this.isHeld(stored.group),
    );
  }

  private isHeld(group: GroupId): boolean {
    return this.stays.some((stay) => stay.group === group && stay.untilMs === undefined);
  }
}

function gapsIn(runs: readonly Run[], needed: readonly Stay[], timeMs: number): Gaps {
  const groups = [...new Set(needed.map(({ group }) => group))].sort((left, right) => left - right);
  const endOf = (group: GroupId): number | undefined =>
    runs.find(({ stored }) => stored.group === group)?.untilMs;
  return {
    missing: groups.filter((group) => endOf(group) === undefined),
    earlier: groups
      .map((group) => ({ group, asOfMs: endOf(group) ?? Infinity }))
      .filter(({ asOfMs }) => asOfMs < timeMs),
  };
}

async function runOf(
  target: BackupTarget,
  stored: StoredGroup,
  base: Base,
  marks: readonly Mark[],
): Promise<Run> {
  const fromMs = base.snapshot?.createdMs ?? 0;
  const end = endOfLog(stored, base.index);
  const reached = marks.filter(({ index }) => index >= base.index && index <= end);
  const untilMs = Math.max(fromMs, ...reached.map(({ timeMs }) => timeMs));
  const through = Math.max(base.index, ...reached.map(({ index }) => index)) as LogIndex;
  const last = stored.segments.find((segment) => segment.last === end);
  const isBeforeGap = marks.some(({ index }) => index > end);
  if (last === undefined || end === through || (reached.length > 0 && !isBeforeGap))
    return { stored, base, through, fromMs, untilMs };
  // No mark covers the last entries, but their own times show that all earlier moments are complete.
  const entries = await decodeSegment(await target.get(last.key), last.key);
  const lastMs = entries.reduce((newest, entry) => Math.max(newest, entryTime(entry)), 0);
  return { stored, base, through: end, fromMs, untilMs: Math.max(untilMs, lastMs - 1) };
}
