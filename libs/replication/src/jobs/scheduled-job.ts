import type { Job, JobReport } from './job';
import { pauseAfter } from './pace';
import { type JobClock, Pass } from './pass';
import { backoffAfter, type Trouble, troubleAfter } from './trouble';

export interface JobsOptions {
  readonly clock: JobClock;
  readonly isDiskLow: () => boolean;
  /** Called when a subject begins to fail, or fails with another error. */
  readonly onWarning: (what: string, error: Error) => void;
  /** The process must end. */
  readonly onFatal: (error: Error) => void;
}

/** A pass has overcome the obstacle of the previous one once it has lasted twice as long as that, plus this time. */
const UNDER_WAY_MS = 15_000;
/** Limits the pace after an error, so that a report doesn't show a passing one for hours. */
const LONGEST_PAUSE_AFTER_ERROR_MS = 300_000;

/** The state of one subject. A subject has none while it has no pass, pause or trouble. */
class Slot {
  running: { readonly pass: Pass; readonly startMs: number; ended?: Promise<void> } | undefined;
  /** Whether the subject was woken during its pass. */
  isWoken = false;
  paceUntilMs = -Infinity;
  backoffUntilMs = -Infinity;
  /** Set while the timer of `startIn` runs. */
  cancelTimer: (() => void) | undefined;
  /** The last pass that has ended. */
  last: Pass | undefined;
  lastTookMs = 0;
  trouble: Trouble | undefined;
  /** The messages of that pass's errors, if they were logged. */
  logged: string[] = [];
}

/** A job of {@link Jobs}. Its feature only needs it to start a pass between two ticks. */
export class ScheduledJob<Subject = void> {
  isStopped = false;
  private readonly slots = new Map<Subject, Slot>();

  constructor(
    private readonly job: Job<Subject>,
    private readonly options: JobsOptions,
  ) {}

  get delaysStop(): boolean {
    return this.job.delaysStop === true;
  }

  isRunning(subject: Subject): boolean {
    return this.slots.get(subject)?.running !== undefined;
  }

  holds(subject: Subject): boolean {
    return !this.isStopped && (this.job.holds?.(subject) ?? true);
  }

  /** Starts the passes that are due. */
  tick(): void {
    const { subjects, isOnRequest } = this.job;
    const nowMs = this.options.clock.monotonicMs();
    if (!isOnRequest)
      for (const subject of subjects ? [...subjects()] : [undefined as Subject]) this.start(subject, nowMs);
    for (const [subject, slot] of this.slots) {
      if (slot.running) continue;
      // It would be running if it still had work.
      const isDone = !isOnRequest && !this.isPausing(slot, nowMs);
      if (isDone || !this.holds(subject)) this.forget(subject);
    }
  }

  /** Starts a pass if one is due. A running pass may have missed the cause, so it is repeated unless it fails. */
  wake(subject: Subject): void {
    const slot = this.slots.get(subject);
    if (slot?.running) slot.isWoken = true;
    else this.start(subject);
  }

  /** Replaces the current pause of a subject with one that ends exactly after this time. */
  startIn(ms: number, subject: Subject): void {
    if (this.isStopped) return;
    const slot = this.slotOf(subject);
    slot.paceUntilMs = slot.backoffUntilMs = -Infinity;
    slot.cancelTimer?.();
    slot.cancelTimer = this.options.clock.after(ms, () => {
      slot.cancelTimer = undefined;
      this.wake(subject);
    });
  }

  /** Resolves once the passes that are running now have ended. Never rejects. */
  async settled(): Promise<void> {
    for (const { running } of [...this.slots.values()]) await running?.ended;
  }

  /** Cancels all passes, and starts no further ones. */
  stop(): void {
    this.isStopped = true;
    for (const { running, cancelTimer } of this.slots.values()) {
      cancelTimer?.();
      running?.pass.cancel();
    }
  }

  *report(): Generator<JobReport> {
    const { name, keyOf } = this.job;
    const nowMs = this.options.clock.monotonicMs();
    for (const [subject, { running, last, lastTookMs, trouble }] of this.slots) {
      const isUnderWay = running !== undefined && nowMs - running.startMs >= 2 * lastTookMs + UNDER_WAY_MS;
      const reason = running?.pass.reason ?? (isUnderWay ? undefined : (trouble?.message ?? last?.reason));
      if (running === undefined && reason === undefined) continue;
      const isFailing = trouble?.isFailing === true && !isUnderWay;
      yield {
        name,
        key: keyOf?.(subject),
        state: isFailing ? 'failing' : reason === undefined ? 'running' : 'waiting',
        reason: isFailing ? undefined : reason,
        progress: running?.pass.progress ?? last?.progress,
        lastError: trouble?.message,
      };
    }
  }

  private start(subject: Subject, nowMs = this.options.clock.monotonicMs()): void {
    const known = this.slots.get(subject);
    if ((known && (known.running || this.isPausing(known, nowMs))) || !this.holds(subject)) return;
    const work = this.dueWork(subject);
    if (work === undefined) return;
    const { clock } = this.options;
    const slot = this.slotOf(subject);
    const pass = new Pass(clock, () => this.holds(subject));
    const running: Slot['running'] = (slot.running = { pass, startMs: clock.monotonicMs() });
    running.ended = new Promise<void>((resolve) => resolve(work(pass, subject))).then(
      () => this.end(subject, running),
      (error: unknown) => this.end(subject, running, asError(error)),
    );
  }

  /** A test that throws, for example on a corrupt state, counts as a failed pass. */
  private dueWork(subject: Subject): Job<Subject>['work'] | undefined {
    try {
      return (this.job.isDue?.(subject) ?? true) ? this.job.work : undefined;
    } catch (error) {
      return () => Promise.reject(asError(error));
    }
  }

  private end(subject: Subject, { pass, startMs }: NonNullable<Slot['running']>, thrown?: Error): void {
    const { job, options } = this;
    const slot = this.slotOf(subject);
    slot.running = undefined;
    const errors = [...pass.tolerated.map(asError), ...(thrown ? [thrown] : [])];
    const fatal = job.isFatal && errors.find(job.isFatal);
    if (fatal) return options.onFatal(fatal);
    if (pass.isCancelled) return this.forget(subject);
    const nowMs = options.clock.monotonicMs();
    const trouble = troubleAfter(errors, slot.trouble, nowMs);
    slot.last = pass;
    slot.trouble = trouble;
    slot.lastTookMs = nowMs - startMs;
    const pauseMs = job.pace ? pauseAfter(slot.lastTookMs, job.pace) : -Infinity;
    slot.paceUntilMs = nowMs + (trouble ? Math.min(pauseMs, LONGEST_PAUSE_AFTER_ERROR_MS) : pauseMs);
    const backsOff = thrown && trouble && !job.isOnRequest;
    slot.backoffUntilMs = backsOff ? nowMs + backoffAfter(thrown, trouble, job.retryMs) : -Infinity;
    this.warn(subject, slot, trouble?.isFailing ? errors : []);
    const isRepeated = slot.isWoken && !thrown;
    slot.isWoken = false;
    if (isRepeated) this.start(subject);
  }

  /** An error that lasts is logged once. The report keeps showing it. */
  private warn(subject: Subject, slot: Slot, errors: readonly Error[]): void {
    const { name, keyOf } = this.job;
    const known = slot.logged;
    slot.logged = [];
    for (const error of errors) {
      const isNew = !known.includes(error.message) && !slot.logged.includes(error.message);
      slot.logged.push(error.message);
      if (isNew)
        this.options.onWarning(
          `the job ${name} failed${keyOf ? ` for ${keyOf(subject)}` : ''}; retrying`,
          error,
        );
    }
  }

  private isPausing({ cancelTimer, paceUntilMs, backoffUntilMs }: Slot, nowMs: number): boolean {
    if (cancelTimer !== undefined || nowMs < paceUntilMs) return true;
    return nowMs < backoffUntilMs && !(this.job.freesSpace && this.options.isDiskLow());
  }

  private slotOf(subject: Subject): Slot {
    const slot = this.slots.get(subject) ?? new Slot();
    this.slots.set(subject, slot);
    return slot;
  }

  private forget(subject: Subject): void {
    this.slots.get(subject)?.cancelTimer?.();
    this.slots.delete(subject);
  }
}

function asError(error: unknown): Error {
  return error instanceof Error ? error : new Error(String(error));
}
