import { META_GROUP, type GroupId, type LogIndex } from '#contracts';
import type { Gaps } from '#replication';
import {
  basesOf,
  endOfLog,
  lastIndexOf,
  withoutObjects,
  type Base,
  type StoredGroup,
  type StoredHistory,
} from './catalog';
import { newestHeld, newestMark, type Checkpoint, type Mark, type Stay } from './checkpoint';
import { unlessCorrupt } from './errors';
import { FIRST_HISTORY } from './keys';
import { entryTime } from './segment';
import { readSegment } from './stored-log';
import type { BackupTarget } from './target';

/** A history with the content of its checkpoints. */
export interface RecordedHistory {
  readonly stored: StoredHistory;
  /** The intact ones. */
  readonly checkpoints: readonly Checkpoint[];
  /** Whether a checkpoint is corrupt or missing. The marks may then end before the log, and groups may have no stay. */
  readonly lacksCheckpoints: boolean;
}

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
  /** The node that has uploaded the meta group; `undefined` without a checkpoint. */
  readonly node: Checkpoint['node'] | undefined;
  readonly runs: readonly Run[];
  /** The groups that the backup lacks, or that end before the others. */
  readonly gaps: Gaps;
  /** The groups that end before their last upload, because an object is missing or corrupt. */
  readonly cutShort: readonly GroupId[];
}

/** The last upload of a group of which there is a trace. */
interface LastUpload {
  readonly index: LogIndex;
  /** 0 if no mark has recorded it. */
  readonly timeMs: number;
}

interface Sources {
  readonly node: Checkpoint['node'] | undefined;
  /** For each group, oldest first. */
  readonly runs: ReadonlyMap<GroupId, readonly Run[]>;
  readonly stays: readonly Stay[];
  readonly lastUploads: ReadonlyMap<GroupId, LastUpload>;
  /** A later history may have a base from before this time, when another history had the writes. */
  readonly sinceMs: number;
}

/** The parts of a snapshot are not taken in the same instant, but within this time. */
const TAKING_MS = 10_000;
/** The nodes begin a round of uploads within this time of each other. It is half of the shortest interval. */
const ROUND_MS = 500;

/**
 * The moments to which one history can be restored. Both the list of them and every restore come from
 * here, so the two can't disagree. Each group starts from a snapshot of its own, and a gap in its log only costs the
 * moments from the gap to its next snapshot.
 */
export class RestorePoints {
  /** Oldest first. */
  readonly ranges: readonly TimeRange[];

  private constructor(private readonly sources: Sources) {
    const { runs, stays, sinceMs } = sources;
    const ends = [...runs.values()].flat().flatMap(({ fromMs, untilMs }) => [fromMs, untilMs + 1]);
    const changes = stays.flatMap(({ fromMs, untilMs }) => [fromMs, (untilMs ?? 0) + 1]);
    // Whether a moment can be restored only changes at these times.
    const times = [...new Set([sinceMs, ...ends, ...changes])].sort((left, right) => left - right);
    const ranges: TimeRange[] = [];
    for (const [at, fromMs] of times.entries()) {
      if (this.at(fromMs) === undefined) continue;
      const before = ranges.at(-1)?.untilMs === fromMs - 1 ? ranges.pop() : undefined;
      ranges.push({ fromMs: before?.fromMs ?? fromMs, untilMs: (times[at + 1] ?? Infinity) - 1 });
    }
    this.ranges = ranges;
  }

  /** Objects in `corrupt` count as missing. */
  static async read(
    target: BackupTarget,
    history: RecordedHistory,
    corrupt: ReadonlySet<string> = new Set(),
  ): Promise<RestorePoints> {
    const { stored, checkpoints, lacksCheckpoints } = history;
    const marks = checkpoints.flatMap(({ groups }) => groups);
    const runs = new Map<GroupId, readonly Run[]>();
    for (const [group, listed] of stored.groups) {
      const intact = withoutObjects(listed, corrupt);
      const own = marks.filter((mark) => mark.group === group);
      const found: Run[] = [];
      for (const base of basesOf(intact))
        found.push(await runOf(target, intact, base, { marks: own, lacksCheckpoints }));
      runs.set(group, found);
    }
    const uploader = checkpoints.find(({ groups }) => groups.some(({ group }) => group === META_GROUP));
    return new RestorePoints({
      node: (uploader ?? checkpoints[0])?.node,
      runs,
      stays: staysOf(history, runs),
      lastUploads: lastUploadsOf(history),
      sinceMs: stored.history === FIRST_HISTORY ? 0 : (recordedBeginMs(checkpoints) ?? 0),
    });
  }

  /** The newest moment that any group reaches, or has reached before objects were lost; 0 if there is none. */
  get lastMs(): number {
    const { runs, lastUploads } = this.sources;
    const ends = [...runs.values()].flat().map(({ untilMs }) => untilMs);
    return Math.max(0, ...ends, ...Array.from(lastUploads.values(), ({ timeMs }) => timeMs));
  }

  /** Returns `undefined` for a moment outside of {@link ranges}. */
  at(timeMs: number): RestorePoint | undefined {
    const point = this.partlyAt(timeMs);
    return point && point.gaps.missing.length + point.gaps.earlier.length === 0 ? point : undefined;
  }

  /** Like {@link at}, but it is enough that one group reaches the moment. The others end earlier, or are missing. */
  partlyAt(timeMs: number): RestorePoint | undefined {
    const { node, stays, sinceMs } = this.sources;
    const chosen = this.perGroup((all) => {
      const begun = all.filter(({ fromMs }) => fromMs <= timeMs);
      const fitting = begun.filter(({ untilMs }) => timeMs <= untilMs);
      return fitting.findLast(({ fromMs }) => fromMs + TAKING_MS <= timeMs) ?? fitting[0] ?? begun.at(-1);
    });
    const isReached = [...chosen.values()].some(({ untilMs }) => timeMs <= untilMs);
    if (timeMs < sinceMs || !chosen.has(META_GROUP) || !isReached) return undefined;
    const runs = this.withoutEnded(chosen);
    const needed = stays.filter(({ fromMs, untilMs = Infinity }) => fromMs <= timeMs && timeMs <= untilMs);
    return { timeMs, node, runs, gaps: gapsIn(runs, needed, timeMs), cutShort: [] };
  }

  /** Returns the newest state of each group. After a disaster, one group that lags behind must not hold back the others. */
  end(): RestorePoint | undefined {
    const { node, stays } = this.sources;
    const newest = this.perGroup((all) => all.at(-1));
    if (!newest.has(META_GROUP)) return undefined;
    const runs = this.withoutEnded(newest);
    const ends = runs.filter(({ stored }) => this.isHeld(stored.group)).map(({ untilMs }) => untilMs);
    const held = stays.filter(({ untilMs }) => untilMs === undefined);
    const lastRoundMs = Math.max(...ends) - ROUND_MS;
    const { missing, earlier } = gapsIn(runs, held, lastRoundMs);
    // Without a mark, an idle group only seems to end early.
    const gaps = {
      missing,
      earlier: earlier.filter(({ group }) => this.sources.lastUploads.get(group)?.timeMs),
    };
    const cutShort = this.cutShortIn(newest).filter((group) => !gaps.missing.includes(group));
    return { timeMs: Math.min(...ends), node, runs, gaps, cutShort };
  }

  private cutShortIn(runs: ReadonlyMap<GroupId, Run>): readonly GroupId[] {
    const beginMs = runs.get(META_GROUP)?.fromMs ?? 0;
    return [...this.sources.lastUploads]
      .filter(([group, { timeMs }]) => this.isHeld(group) || timeMs >= beginMs)
      .filter(([group, { index }]) => (runs.get(group)?.through ?? 0) < index)
      .map(([group]) => group);
  }

  private perGroup(choose: (runs: readonly Run[]) => Run | undefined): ReadonlyMap<GroupId, Run> {
    const chosen = new Map<GroupId, Run>();
    for (const [group, runs] of this.sources.runs) {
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
    return this.sources.stays.some((stay) => stay.group === group && stay.untilMs === undefined);
  }
}

/** Returns the time at which a history began, if a checkpoint has it. */
export function recordedBeginMs(checkpoints: readonly Checkpoint[]): number | undefined {
  const times = checkpoints.flatMap(({ sinceMs }) => sinceMs ?? []);
  return times.length === 0 ? undefined : Math.min(...times);
}

function staysOf(
  { stored, checkpoints, lacksCheckpoints }: RecordedHistory,
  runs: Sources['runs'],
): readonly Stay[] {
  const stays = [{ group: META_GROUP, fromMs: 0 }, ...(newestHeld(checkpoints)?.stays ?? [])];
  const hasStay = (group: GroupId): boolean => stays.some((stay) => stay.group === group);
  // The lost checkpoint may have had the record of this group.
  for (const [group, listed] of stored.groups) {
    if (lacksCheckpoints && lastIndexOf(listed) > 0 && !hasStay(group))
      stays.push({ group, fromMs: runs.get(group)?.[0]?.fromMs ?? 0 });
  }
  // The first releases recorded no stays. A group then counts as ended at its last mark.
  const assumed = checkpoints
    .flatMap(({ groups }) => groups)
    .filter(({ group }) => !hasStay(group))
    .map(({ group, timeMs }) => ({ group, fromMs: 0, untilMs: timeMs }));
  return [...stays, ...assumed];
}

/** Entries after the newest mark belong to an upload that was never completed, unless its checkpoint is lost. */
function lastUploadsOf({ stored, checkpoints, lacksCheckpoints }: RecordedHistory): Sources['lastUploads'] {
  const marks = checkpoints.flatMap(({ groups }) => groups);
  const uploads = new Map<GroupId, LastUpload>();
  for (const group of new Set([...stored.groups.keys(), ...marks.map((mark) => mark.group)])) {
    const { index = 0, timeMs = 0 } = newestMark(marks, group) ?? {};
    const listed = stored.groups.get(group);
    const listedIndex = lacksCheckpoints && listed !== undefined ? lastIndexOf(listed) : 0;
    uploads.set(group, { index: Math.max(index, listedIndex) as LogIndex, timeMs });
  }
  return uploads;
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
  { marks, lacksCheckpoints }: { readonly marks: readonly Mark[]; readonly lacksCheckpoints: boolean },
): Promise<Run> {
  const fromMs = base.snapshot?.createdMs ?? 0;
  const end = endOfLog(stored, base.index);
  const reached = marks.filter(({ index }) => index >= base.index && index <= end);
  const untilMs = Math.max(fromMs, ...reached.map(({ timeMs }) => timeMs));
  const through = Math.max(base.index, ...reached.map(({ index }) => index)) as LogIndex;
  const isBeforeGap = marks.some(({ index }) => index > end);
  const endsAtMark = reached.length > 0 && !isBeforeGap && !lacksCheckpoints;
  if (end === through || endsAtMark) return { stored, base, through, fromMs, untilMs };
  // No mark covers the last entries, but their own times show that all earlier moments are complete.
  const lastMs = await lastCommandMs(target, stored, through, end);
  return { stored, base, through: end, fromMs, untilMs: Math.max(untilMs, lastMs - 1) };
}

/** Returns the time of the last command up to an entry; 0 if none follows `after`. */
async function lastCommandMs(
  target: BackupTarget,
  { segments }: StoredGroup,
  after: LogIndex,
  end: LogIndex,
): Promise<number> {
  for (const segment of segments.filter(({ last }) => after < last && last <= end).reverse()) {
    // A restore that needs a corrupt object reports it.
    const entries = (await readSegment(target, segment).catch(unlessCorrupt)) ?? [];
    const lastMs = entries.reduce((newest, entry) => Math.max(newest, entryTime(entry)), 0);
    if (lastMs > 0) return lastMs;
  }
  return 0;
}
