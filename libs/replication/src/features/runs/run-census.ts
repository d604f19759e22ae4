import type { NodeContext } from '../../cluster/node-context';
import type { Replica } from '../../group/replica';
import type { Pass } from '../../jobs/pass';
import type { ScheduledJob } from '../../jobs/scheduled-job';
import type { Reviews } from '../reviews/reviews';
import { addCounts, NO_BACKLOG, type RunBacklog, UnfinishedRuns } from './unfinished-runs';

const SLICE_MS = 2;
/** Scans take this share of the time. They can save up `BURST_MS`, so that a small one needs no pause. */
const TIME_SHARE = 0.01;
const BURST_MS = 50;
/** A report waits this long for its scan. After that it has the results of the previous one. */
const WAIT_MS = 250;

/** Counts the unfinished runs of the groups that this node leads. Only a report starts a scan. */
export class RunCensus {
  private readonly runsOf: (replica: Replica) => UnfinishedRuns | undefined;
  private readonly job: ScheduledJob;
  private restUntilMs = -Infinity;

  constructor(
    private readonly context: Pick<NodeContext, 'clock' | 'driver' | 'jobs'>,
    private readonly reviews: Reviews,
  ) {
    this.runsOf = reviews.register((replica) => new UnfinishedRuns(replica));
    this.job = context.jobs.add({
      name: 'run_census',
      isOnRequest: true,
      work: (pass) => this.scanAll(pass),
    });
  }

  async report(): Promise<RunBacklog> {
    const { clock, driver } = this.context;
    this.reviews.tick();
    if (!this.job.isRunning()) this.job.wake();
    // A scan that rests will not end soon.
    if (this.restUntilMs <= clock.monotonicMs())
      await new Promise<void>(
        (resolve) => void this.job.settled().then(clock.after(WAIT_MS, resolve)).then(resolve),
      );
    return [...driver.all()]
      .flatMap((replica) => this.runsOf(replica)?.backlog ?? [])
      .reduce<RunBacklog>(joined, NO_BACKLOG);
  }

  private async scanAll(pass: Pass): Promise<void> {
    const { clock, driver } = this.context;
    for (const replica of [...driver.all()]) {
      const runs = this.runsOf(replica);
      if (runs === undefined) continue;
      const steps = runs.scan();
      for (let isDone = false; !isDone;) {
        await pass.sleep(Math.max(0, this.restUntilMs - clock.monotonicMs()));
        if (driver.get(replica.group) !== replica || this.runsOf(replica) !== runs) break;
        const startMs = clock.monotonicMs();
        do isDone = steps.next().done === true;
        while (!isDone && clock.monotonicMs() - startMs < SLICE_MS);
        const tookMs = clock.monotonicMs() - startMs;
        this.restUntilMs = Math.max(this.restUntilMs, startMs - BURST_MS / TIME_SHARE) + tookMs / TIME_SHARE;
      }
    }
  }
}

const joined = (a: RunBacklog, b: RunBacklog): RunBacklog => ({
  counts: addCounts(a.counts, b.counts),
  oldestDueMs: Math.max(a.oldestDueMs, b.oldestDueMs),
});
