import type { PastMoment, ReadOutcome, ReadRequest, TimedPosition } from '#contracts';
import { ChangeRow, decodeCommit } from '../rows/change-row';
import { readApplied } from '../rows/counters';
import { isEmpty, readOrigin } from '../rows/fork-rows';
import { changeKey, commitKey, readCommitKey, readPosition } from '../store/keys';
import { readPositions } from '../rows/forgotten-names';
import { readNamespace } from '../rows/namespaces';
import { firstAvailable, newestChange } from './read-changes';
import { invalidField, type RejectedRead } from '../rows/rejection';
import type { StateReader } from '../store/state-reader';

/** A readable commit position, and the time at which expiry is evaluated; 0 if the time is not retained. */
interface Moment {
  readonly kind: 'moment';
  readonly seq: number;
  readonly timeMs: number;
}

type Commit = Required<TimedPosition>;
/** Returns the first commit from `low` to `high`, both inclusive. */
type Commits = (low: number, high: number) => Commit | undefined;

/** Finds a client's moment in the history of a namespace. Rejects moments outside of the retained history. */
export function resolveMoment(reader: StateReader, ns: string, moment: PastMoment): Moment | RejectedRead {
  const { commitSeq: newest, lastTsMs } = readApplied(reader);
  const first = firstAvailable(reader, ns);
  const seq = 'seq' in moment ? moment.seq : positionAt(reader, ns, moment.timeMs);
  if (seq > newest) return invalidField('at_seq', `is higher than the newest commit position, ${newest}`);
  if (first > 1 && seq < first && !isReadableBeforeHistory(reader, ns, seq)) return compacted(first);
  // An object that expires after the last command has not expired yet.
  const timeMs = 'timeMs' in moment ? Math.min(moment.timeMs, lastTsMs) : timeOf(reader, ns, seq);
  return { kind: 'moment', seq, timeMs };
}

/**
 * Whether a position before the retained history shows the present, or the state with which a restore continued. A restore
 * also skips the positions of the changes that it discards. These are not readable: a client has seen other data there.
 */
function isReadableBeforeHistory(reader: StateReader, ns: string, seq: number): boolean {
  const namespace = readPositions(reader, ns);
  const restoredSeq = readApplied(reader).historyFloor - 1;
  if (seq > 0 && seq === restoredSeq && seq >= namespace.compactedThrough) return true;
  const isUnknown = namespace.commitSeq === 0 && readNamespace(reader, ns) === undefined;
  if (isUnknown || seq < namespace.commitSeq) return false;
  return seq >= restoredSeq || seq === namespace.commitSeq || commitsOf(reader)(seq, seq) !== undefined;
}

/** Rejects a position unless all later changes are retained. At position 0, every namespace is empty. */
export function refuseCompacted(reader: StateReader, ns: string, seq: number): RejectedRead | undefined {
  const { compactedThrough, commitSeq } = readPositions(reader, ns);
  const isRetained = seq === 0 || seq >= Math.min(compactedThrough, commitSeq);
  return isRetained ? undefined : compacted(firstAvailable(reader, ns));
}

function compacted(first: number): RejectedRead {
  const detail = `the history of this namespace begins at commit position ${first}`;
  return { kind: 'rejected', code: 'compacted', detail, extras: { first_available: first } };
}

export function readTimeline(
  reader: StateReader,
  { ns, at }: Extract<ReadRequest, { kind: 'timeline' }>,
): ReadOutcome {
  const moment = resolveMoment(reader, ns, at ?? { seq: readApplied(reader).commitSeq });
  if (moment.kind === 'rejected') return moment;
  const changes = changesOf(reader, ns);
  const last = newestChange(reader, ns);
  const namespace = readNamespace(reader, ns);
  const newest = changes(last, last) ?? { seq: last };
  return {
    kind: 'timeline',
    oldest: changes(firstAvailable(reader, ns), last) ?? newest,
    newest,
    at: { seq: moment.seq, tsMs: moment.timeMs || undefined },
    isEmpty: namespace === undefined || isEmpty(reader, namespace),
    origin: namespace && readOrigin(reader, namespace.number),
  };
}

/**
 * Returns a position with the namespace's state at `timeMs`; 0 before the retained history. The namespace's own changes
 * decide, because the commits of a group are not ordered by time once a namespace has moved in.
 */
function positionAt(reader: StateReader, ns: string, timeMs: number): number {
  const { commitSeq, historyFrom, lastTsMs } = readApplied(reader);
  if (timeMs >= lastTsMs) return commitSeq;
  const changes = changesOf(reader, ns);
  const [first, last] = [firstAvailable(reader, ns), newestChange(reader, ns)];
  const own = lastUntil(changes, Math.min(first, last), last, timeMs);
  if (own !== undefined) return own;
  // Between the last compacted change and the first retained one, only commits of other namespaces have a time.
  const end = changes(first, last)?.seq ?? commitSeq + 1;
  return lastUntil(commitsOf(reader), historyFrom, end - 1, timeMs) ?? 0;
}

/** Finds the last commit that is not later than `timeMs`, by a binary search. */
function lastUntil(commits: Commits, first: number, last: number, timeMs: number): number | undefined {
  let found: number | undefined;
  for (let [low, high] = [first, last]; low <= high;) {
    const middle = Math.floor((low + high) / 2);
    const commit = commits(middle, high);
    if (commit && commit.tsMs <= timeMs) {
      found = commit.seq;
      low = commit.seq + 1;
    } else {
      high = middle - 1;
    }
  }
  return found;
}

function changesOf(reader: StateReader, name: string): Commits {
  const ns = readNamespace(reader, name)?.number;
  return (low, high) => {
    if (ns === undefined || low > high) return undefined;
    const [row] = reader.scan({ gte: changeKey(ns, low, 0), lt: changeKey(ns, high + 1, 0), limit: 1 });
    return row && { seq: readPosition(row[0]).seq, tsMs: new ChangeRow(row[1]).tsMs };
  };
}

function commitsOf(reader: StateReader): Commits {
  return (low, high) => {
    const [row] = reader.scan({ gte: commitKey(low, 0), lt: commitKey(high + 1, 0), limit: 1 });
    return row && { seq: readCommitKey(row[0]).seq, tsMs: decodeCommit(row[1]).tsMs };
  };
}

/**
 * Returns the time of the newest change at or below a commit position; 0 if it is not retained. A namespace that has moved
 * in has other times at the same positions, so the namespace's own changes take precedence.
 */
function timeOf(reader: StateReader, ns: string, seq: number): number {
  const next = changesOf(reader, ns)(seq, newestChange(reader, ns));
  if (next?.seq === seq) return next.tsMs;
  const [row] = reader.scan({ gte: commitKey(0, 0), lt: commitKey(seq + 1, 0), reverse: true, limit: 1 });
  return Math.min(row ? decodeCommit(row[1]).tsMs : 0, next?.tsMs ?? Infinity);
}
