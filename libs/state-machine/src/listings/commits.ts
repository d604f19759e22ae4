import { encodeUtf8 } from '#codec';
import { LIMITS, type ReadOutcome, type ReadRequest } from '#contracts';
import { ChangeRow, decodeCommit } from '../rows/change-row';
import { ChangeKind } from '../store/format';
import { changeKey, commitKey, readPosition } from '../store/keys';
import { readNamespace } from '../rows/namespaces';
import { formatTime } from '../rows/object-row';
import { PAGE_SCAN_ROWS } from '../query/matches';
import { firstAvailable } from '../history/read-changes';
import type { StateReader } from '../store/state-reader';

/** A search for a change of objects ends after this many appends to streams, and returns the last of them. */
const SKIPPED_APPENDS = 200;
/** Change rows contain their objects, so large objects make the list shorter. */
const READ_BYTES = 4 * LIMITS.pageBytes;

interface Commit {
  readonly commit_seq: number;
  readonly ts: string;
  readonly changes: number;
}

/**
 * Returns retained commits of a namespace as JSON, oldest first. The namespaces of a group share its positions, so a
 * client can't derive them from a range. The cost depends on the limit, not on the length of the history.
 */
export function readCommits(
  reader: StateReader,
  { ns, fromSeq = 0, toSeq = Infinity, select, limit }: Extract<ReadRequest, { kind: 'commits' }>,
): ReadOutcome {
  const namespace = readNamespace(reader, ns);
  if (!namespace) return { kind: 'page', objects: [] };
  const commits = new Commits(reader, namespace.number);
  const low = Math.max(fromSeq, firstAvailable(reader, ns));
  const found: Commit[] = [];
  for (const commit of commits[select](low, Math.min(toSeq, namespace.commitSeq))) {
    if (found.push(commit) >= limit || commits.isExhausted) break;
  }
  found.sort((left, right) => left.commit_seq - right.commit_seq);
  return { kind: 'page', objects: found.map((commit) => encodeUtf8(JSON.stringify(commit))) };
}

/** Finds commits between two positions, both inclusive. */
class Commits {
  private rows = 0;
  private bytes = 0;

  constructor(
    private readonly reader: StateReader,
    private readonly ns: number,
  ) {}

  get isExhausted(): boolean {
    return this.rows >= PAGE_SCAN_ROWS || this.bytes >= READ_BYTES;
  }

  *newest(low: number, high: number): Iterable<Commit> {
    for (let one = this.find('last', low, high); one; one = this.find('last', low, one.commit_seq - 1))
      yield one;
  }

  /** Yields the first and the last commit, then one from the middle of each gap, until no gap has any. */
  *spread(low: number, high: number): Iterable<Commit> {
    const first = this.find('first', low, high);
    if (!first) return;
    yield first;
    const last = this.find('last', first.commit_seq + 1, high);
    if (!last) return;
    yield last;
    const gaps: (readonly [number, number])[] = [[first.commit_seq + 1, last.commit_seq - 1]];
    for (const [from, to] of gaps) {
      if (this.isExhausted) return;
      const middle = from + Math.max(0, Math.floor((to - from) / 2));
      const commit = this.find('first', middle, to) ?? this.find('last', from, middle - 1);
      if (!commit) continue;
      yield commit;
      gaps.push([from, commit.commit_seq - 1], [commit.commit_seq + 1, to]);
    }
  }

  private find(end: 'first' | 'last', low: number, high: number): Commit | undefined {
    if (low > high) return undefined;
    const { reader, ns } = this;
    const range = { gte: changeKey(ns, low, 0), lt: changeKey(ns, high + 1, 0), reverse: end === 'last' };
    let appends = 0;
    for (const [key, value] of reader.scan(range)) {
      this.rows++;
      this.bytes += value.length;
      const { kind, tsMs } = new ChangeRow(value);
      const isAppend = kind === ChangeKind.streams;
      if (isAppend && ++appends < SKIPPED_APPENDS) continue;
      const { seq } = readPosition(key);
      const row = isAppend ? undefined : reader.get(commitKey(seq, ns));
      return { commit_seq: seq, ts: formatTime(tsMs), changes: row ? decodeCommit(row).changes : 0 };
    }
    return undefined;
  }
}
