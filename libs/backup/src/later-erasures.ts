import { erasureIn, idempotencyKeyIn } from '#codec';
import { LIMITS, META_GROUP, type GroupId, type LogEntry, type LogIndex } from '#contracts';
import type { RequestedErasure } from '#replication';
import { isRecordedRows } from '#state-machine';
import { basesOf, endOfLog, lastIndexOf, type StoredGroup } from './catalog';
import { newestMark } from './checkpoint';
import { unlessCorrupt } from './errors';
import type { RecordedHistory } from './restore-points';
import { entryTime, isCommand } from './segment';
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
    const after = restored ?? indexBefore(stored, timeMs);
    const lastIndex = Math.max(lastIndexOf(stored), newestMark(marks, stored.group)?.index ?? 0);
    const search = new BackwardSearch();
    const isIntact = await readBackwards(target, stored, after, (entry) => search.take(entry));
    isComplete &&= isIntact && endOfLog(stored, after) >= lastIndex;
    requests.push(...search.requests().filter(({ tsMs }) => restored !== undefined || tsMs > timeMs));
  }
  return { requests: requests.sort((left, right) => left.tsMs - right.tsMs), isComplete };
}

/** Returns an entry before which no command is later than a moment. */
function indexBefore(stored: StoredGroup, timeMs: number): LogIndex {
  const base = basesOf(stored).findLast(({ snapshot }) => (snapshot?.createdMs ?? 0) <= timeMs);
  return base?.index ?? (((stored.segments[0]?.first ?? 1) - 1) as LogIndex);
}

/** Passes each entry after an index to `take`, newest first. Resolves with false if an object was corrupt. */
async function readBackwards(
  target: BackupTarget,
  { segments }: StoredGroup,
  after: LogIndex,
  take: (entry: LogEntry) => void,
): Promise<boolean> {
  let isIntact = true;
  let before = Infinity;
  for (const segment of segments.filter(({ last }) => last > after).reverse()) {
    if (segment.first >= before) continue;
    const entries = await readSegment(target, segment).catch(unlessCorrupt);
    isIntact &&= entries !== undefined;
    if (entries === undefined) continue;
    entries
      .filter(({ index }) => after < index && index < before)
      .reverse()
      .forEach(take);
    before = segment.first;
  }
  return isIntact;
}

/**
 * Collects the requests in a log that is read backwards. The log has commands, not their outcomes. An erasure had no effect if
 * an earlier command has its idempotency key, and in this direction only the keys of erasures have to be kept in memory.
 */
class BackwardSearch {
  private readonly found = new Set<RequestedErasure>();
  /** The oldest request so far for each namespace and key. */
  private readonly byKey = new Map<
    string,
    { readonly request: RequestedErasure; readonly fingerprint: string }
  >();

  take(entry: LogEntry): void {
    if (!isCommand(entry) || isRecordedRows(entry.data)) return;
    const request = erasureIn(entry.data);
    if (request !== undefined) this.found.add(request);
    const used = request !== undefined || this.byKey.size > 0 ? idempotencyKeyIn(entry.data) : undefined;
    if (used === undefined) return;
    const key = `${used.ns} ${used.key}`;
    const later = this.byKey.get(key);
    this.byKey.delete(key);
    if (request !== undefined) this.byKey.set(key, { request, fingerprint: used.fingerprint });
    if (later === undefined || later.request.tsMs >= entryTime(entry) + LIMITS.idempotencyMs) return;
    this.found.delete(later.request);
    // With the same fingerprint, it was only a retry.
    if (later.fingerprint !== used.fingerprint) this.found.add({ ...later.request, wasRefused: true });
  }

  /** Oldest first, also within a millisecond. */
  requests(): readonly RequestedErasure[] {
    return [...this.found].reverse();
  }
}
