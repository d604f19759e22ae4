import type { Job, JobReport } from './job';
import { type JobsOptions, ScheduledJob } from './scheduled-job';

/**
 * Runs all background work of a node. A feature adds a {@link Job}, which has a name, subjects such as replicas, a test
 * whether a subject is due, and a function. With each tick, every due subject gets a *pass*: one call of that function. A
 * subject has one pass at a time, and the job's pace separates two of them. A pass is cancelled when the node stops or no
 * longer holds the subject; its sleeps then reject, and its error is dropped. Every other error is kept until a pass
 * succeeds. If the disk account has refused room, the job is *waiting*, and repeats its request until there is room. After
 * an error that is usual in a cluster, such as a timeout, it is waiting too, but *failing* if that lasts for a minute. After
 * any other error it is failing at once, and backs off for up to 30 seconds, except if it frees space on a low disk. Jobs
 * keep their progress in the state, so nothing here is stored. All times come from the injected clock, so the simulator
 * runs the same code.
 */
export class Jobs {
  private readonly jobs = new Set<
    Pick<ScheduledJob, 'tick' | 'report' | 'stop' | 'settled' | 'isStopped' | 'delaysStop'>
  >();
  private isStopped = false;

  constructor(private readonly options: JobsOptions) {}

  get clock(): JobsOptions['clock'] {
    return this.options.clock;
  }

  add<Subject = void>(job: Job<Subject>): ScheduledJob<Subject> {
    const scheduled = new ScheduledJob(job, this.options);
    if (this.isStopped) scheduled.stop();
    this.jobs.add(scheduled);
    return scheduled;
  }

  /** Starts the due passes, in the order in which the jobs were added. */
  tick(): void {
    for (const job of this.jobs) {
      if (job.isStopped) this.jobs.delete(job);
      else job.tick();
    }
  }

  report(): readonly JobReport[] {
    return [...this.jobs].filter(({ isStopped }) => !isStopped).flatMap((job) => [...job.report()]);
  }

  /** Cancels all passes, and resolves once those that delay a stop have ended. */
  async stop(): Promise<void> {
    this.isStopped = true;
    const jobs = [...this.jobs];
    for (const job of jobs) job.stop();
    for (const job of jobs) if (job.delaysStop) await job.settled();
  }
}
