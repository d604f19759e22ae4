import { countRuns, namespacesAfter, NO_RUNS, oldestDueMs, type RunCounts, type Steps } from '#state-machine';
import type { NodeContext } from '../../cluster/node-context';
import type { Replica } from '../../group/replica';

const SLICE_MS = 2;
/** Scans take this share of the time. They can save up `BURST_MS`, so that a small one needs no pause. */
const TIME_SHARE = 0.01;
const BURST_MS = 50;
/** A report waits this long for its scan. After that it has the results of the previous one. */
const WAIT_MS = 250;
const PAGE_NAMESPACES = 100;
/** Counts are kept only for namespaces with this many objects, which bounds the memory. */
const KEPT_FROM_OBJECTS = 200;

export interface RunBacklog {
  readonly counts: RunCounts;
  /** The age of the oldest due run at the time of the scan. */
  readonly oldestDueMs: number;
}

interface GroupScan extends RunBacklog {
  readonly term: number;
  /** The counts of large namespaces, by their number and version. */
  readonly kept: ReadonlyMap<string, RunCounts>;
}

/** Counts the unfinished runs of the groups that this node leads. Only a report starts a scan. */
export class RunCensus {
  private readonly scans = new WeakMap<Replica, GroupScan>();
  private scanning: Promise<void> | undefined;
  private restUntilMs = -Infinity;
  private cancelPause: (() => void) | undefined;
  private isStopped = false;

  constructor(private readonly context: Pick<NodeContext, 'clock' | 'driver' | 'onWarning'>) {}

  async report(): Promise<RunBacklog> {
    const { clock, driver, onWarning } = this.context;
    const scanning = (this.scanning ??= this.scanAll()
      .catch((error: Error) => onWarning('could not count the runs; their metrics are out of date', error))
      .finally(() => (this.scanning = undefined)));
    // A scan that rests will not end soon.
    if (this.restUntilMs <= clock.monotonicMs())
      await new Promise<void>((resolve) => void scanning.then(clock.after(WAIT_MS, resolve)).then(resolve));
    return [...driver.all()]
      .flatMap((replica) => {
        const scan = this.scans.get(replica);
        return replica.isLeader && scan?.term === replica.term ? scan : [];
      })
      .reduce<RunBacklog>(joined, NO_BACKLOG);
  }

  stop(): void {
    this.isStopped = true;
    this.cancelPause?.();
  }

  private async scanAll(): Promise<void> {
    const { clock, driver } = this.context;
    for (const replica of [...driver.all()]) {
      const steps = this.scan(replica);
      for (let isDone = !replica.isReadyLeader; !isDone && !this.isStopped;) {
        await this.pause();
        if (this.isStopped || driver.get(replica.group) !== replica || !replica.isReadyLeader) break;
        const startMs = clock.monotonicMs();
        do isDone = steps.next().done === true;
        while (!isDone && clock.monotonicMs() - startMs < SLICE_MS);
        const tookMs = clock.monotonicMs() - startMs;
        this.restUntilMs = Math.max(this.restUntilMs, startMs - BURST_MS / TIME_SHARE) + tookMs / TIME_SHARE;
      }
    }
  }

  private pause(): Promise<void> {
    const { clock } = this.context;
    const restMs = Math.max(0, this.restUntilMs - clock.monotonicMs());
    return new Promise((resolve) => (this.cancelPause = clock.after(restMs, resolve)));
  }

  private *scan(replica: Replica): Steps<void> {
    const { reader, ownership, term, time } = replica;
    const before = this.scans.get(replica)?.kept;
    const kept = new Map<string, RunCounts>();
    let sum = NO_BACKLOG;
    for (let after: string | undefined = ''; after !== undefined;) {
      const page = namespacesAfter(reader, after, PAGE_NAMESPACES);
      after = page[PAGE_NAMESPACES - 1]?.[0];
      for (const [ns, { number, commitSeq, objects }] of page) {
        yield;
        // During a move, two groups have the rows.
        if (!ownership.mayRead(ns)) continue;
        const version = `${number} ${commitSeq} ${objects}`;
        const counts = before?.get(version) ?? (yield* countRuns(reader, number));
        if (objects >= KEPT_FROM_OBJECTS) kept.set(version, counts);
        // A run becomes due without a commit, when its retry's delay or its worker's lease ends.
        const dueMs =
          counts.queued + counts.running > 0 ? yield* oldestDueMs(reader, number, time.nowMs()) : 0;
        sum = joined(sum, { counts, oldestDueMs: dueMs });
      }
    }
    this.scans.set(replica, { ...sum, term, kept });
  }
}

const NO_BACKLOG: RunBacklog = { counts: NO_RUNS, oldestDueMs: 0 };

const joined = (a: RunBacklog, b: RunBacklog): RunBacklog => ({
  counts: {
    queued: a.counts.queued + b.counts.queued,
    running: a.counts.running + b.counts.running,
    waiting: a.counts.waiting + b.counts.waiting,
    paused: a.counts.paused + b.counts.paused,
  },
  oldestDueMs: Math.max(a.oldestDueMs, b.oldestDueMs),
});
