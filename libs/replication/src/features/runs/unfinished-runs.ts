import {
  countRuns,
  hasUnfinishedRuns,
  type NamespaceRow,
  NO_RUNS,
  oldestDueMs,
  type RunCounts,
  type Steps,
} from '#state-machine';
import type { Replica } from '../../group/replica';
import type { Reviewer } from '../reviews/group-review';

export interface RunBacklog {
  readonly counts: RunCounts;
  /** The age of the oldest due run at the time of the scan. */
  readonly oldestDueMs: number;
}

export const NO_BACKLOG: RunBacklog = { counts: NO_RUNS, oldestDueMs: 0 };

interface Counted {
  number: number;
  counts: RunCounts;
  hasChanged: boolean;
}

/** Counts the unfinished runs of one group. A namespace whose runs all wait or sleep is only read after it changes. */
export class UnfinishedRuns implements Reviewer {
  /** The result of the last complete scan. */
  backlog = NO_BACKLOG;
  private sum = NO_RUNS;
  /** Only the namespaces with unfinished runs. */
  private readonly namespaces = new Map<string, Counted>();
  private readonly toScan = new Set<Counted>();

  constructor(private readonly replica: Replica) {}

  review(ns: string, row: NamespaceRow | undefined): void {
    const { ownership, reader } = this.replica;
    const known = this.namespaces.get(ns);
    // During a move, two groups have the rows.
    if (row !== undefined && ownership.mayRead(ns) && hasUnfinishedRuns(reader, row.number)) {
      const counted = Object.assign(known ?? { counts: NO_RUNS }, { number: row.number, hasChanged: true });
      this.namespaces.set(ns, counted);
      this.toScan.add(counted);
    } else if (known !== undefined) {
      this.setCounts(known, NO_RUNS);
      this.namespaces.delete(ns);
      this.toScan.delete(known);
    }
  }

  *scan(): Steps<void> {
    const { reader, time } = this.replica;
    let dueMs = 0;
    for (const counted of [...this.toScan]) {
      yield;
      if (counted.hasChanged) {
        counted.hasChanged = false;
        const counts = yield* countRuns(reader, counted.number);
        if (this.toScan.has(counted)) this.setCounts(counted, counts);
      }
      // A run becomes due without a commit, when its retry's delay or its worker's lease ends.
      if (counted.counts.queued + counted.counts.running > 0)
        dueMs = Math.max(dueMs, yield* oldestDueMs(reader, counted.number, time.nowMs()));
      else if (!counted.hasChanged) this.toScan.delete(counted);
    }
    this.backlog = { counts: this.sum, oldestDueMs: dueMs };
  }

  private setCounts(counted: Counted, counts: RunCounts): void {
    this.sum = addCounts(addCounts(this.sum, counted.counts, -1), counts);
    counted.counts = counts;
  }
}

export function addCounts(left: RunCounts, right: RunCounts, sign: 1 | -1 = 1): RunCounts {
  return {
    queued: left.queued + sign * right.queued,
    running: left.running + sign * right.running,
    waiting: left.waiting + sign * right.waiting,
    paused: left.paused + sign * right.paused,
  };
}
