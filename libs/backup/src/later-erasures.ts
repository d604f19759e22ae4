import { erasureIn } from '#codec';
import { EntryKind, META_GROUP, type GroupId, type LogEntry, type LogIndex } from '#contracts';
import type { RequestedErasure } from '#replication';
import { basesOf, endOfLog, lastIndexOf, type StoredGroup } from './catalog';
import { newestMark } from './checkpoint';
import { unlessCorrupt } from './errors';
import type { RecordedHistory } from './restore-points';
import { readSegment } from './stored-log';
import type { BackupTarget } from './target';

export interface LaterErasures {
  /** Erasures and removals, oldest first. */
  readonly requests: readonly RequestedErasure[];
  /** False if a part of the log after the moment is missing or corrupt. It may have had further requests. */
  readonly isComplete: boolean;
}

export interface RestoredMoment {
  readonly timeMs: number;
  /** The last restored entry of each group. For other groups, the time decides. */
  readonly indexes: ReadonlyMap<GroupId, LogIndex>;
}

/** Finds the erasures and removals that a history records after a moment. Downloads its whole log after that moment. */
export async function laterErasures(
  target: BackupTarget,
  { stored: { groups }, checkpoints }: RecordedHistory,
  { timeMs, indexes }: RestoredMoment,
): Promise<LaterErasures> {
  const requests: RequestedErasure[] = [];
  const marks = checkpoints.flatMap((checkpoint) => checkpoint.groups);
  let isComplete = marks.every((mark) => mark.timeMs <= timeMs || groups.has(mark.group));
  for (const stored of groups.values()) {
    if (stored.group === META_GROUP) continue;
    const restored = indexes.get(stored.group);
    let after = restored ?? indexBefore(stored, timeMs);
    const lastIndex = Math.max(lastIndexOf(stored), newestMark(marks, stored.group)?.index ?? 0);
    isComplete &&= endOfLog(stored, after) >= lastIndex;
    for (const segment of stored.segments.toSorted((left, right) => left.first - right.first)) {
      if (segment.last <= after) continue;
      const entries = await readSegment(target, segment).catch(unlessCorrupt);
      isComplete &&= entries !== undefined;
      if (entries === undefined) continue;
      const found = entries.filter(({ index }) => index > after).flatMap(requestIn);
      requests.push(...found.filter(({ tsMs }) => restored !== undefined || tsMs > timeMs));
      after = segment.last;
    }
  }
  return { requests: requests.sort((left, right) => left.tsMs - right.tsMs), isComplete };
}

/** Returns an entry before which no command is later than a moment. */
function indexBefore(stored: StoredGroup, timeMs: number): LogIndex {
  const base = basesOf(stored).findLast(({ snapshot }) => (snapshot?.createdMs ?? 0) <= timeMs);
  return base?.index ?? (((stored.segments[0]?.first ?? 1) - 1) as LogIndex);
}

function requestIn({ kind, data }: LogEntry): readonly RequestedErasure[] {
  const request = kind === EntryKind.normal ? erasureIn(data) : undefined;
  return request === undefined ? [] : [request];
}
