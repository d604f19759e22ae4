// Derives the marks of a timeline from the versions of its run, so that no transition can forget to record itself.
import { timelineError } from '#contracts';
import { parseTime } from '../objects/object-rules';
import type { HeadRow } from '../rows/head-row';
import type { Mark, Phase, TimelineHead } from '../rows/timeline-rows';
import { type LimitClock, readingAt } from '../rows/limit-clock';
import type { StoredRun } from './stored-run';

export const NO_PHASE: Phase = { kind: 'none', detail: 0 };
export const NO_WORKER: Phase = { kind: 'no_worker', detail: 0 };

export type WaitKind = 'question' | 'sleep' | 'receive' | 'child';

/** The facts about a run that other objects have. They are functions, because most phases need neither. */
export interface Surroundings {
  isFirstOfThread(): boolean;
  hasWorker(): boolean;
}

export function phaseOf(run: StoredRun, surroundings: Surroundings): Phase {
  if (run.isFinished || run.isAsleep) return NO_PHASE;
  if (run.status === 'running' && surroundings.hasWorker())
    return { kind: 'attempt', detail: run.count('attempts') };
  if (run.isDelayed) return { kind: 'delay', detail: 0 };
  if (!surroundings.isFirstOfThread()) return { kind: 'thread_busy', detail: 0 };
  const retryMs = run.time('retry_at');
  return retryMs === Infinity ? NO_WORKER : { kind: 'backoff', detail: Math.max(0, retryMs) };
}

export const isSamePhase = (left: Phase, right: Phase): boolean =>
  left.kind === right.kind && left.detail === right.detail;

/** Returns the error that a change of a run has brought. */
export function newError(before: StoredRun | undefined, run: StoredRun): string | undefined {
  const error = run.text('error');
  if (error === null || before?.isFinished) return undefined;
  const hasFailed = run.status === 'failed' || run.count('failures') > (before?.count('failures') ?? 0);
  return hasFailed || error !== before?.text('error') ? timelineError(error) : undefined;
}

export function openWaits(run: StoredRun | undefined): readonly (readonly [WaitKind, string])[] {
  if (!run || run.isFinished) return [];
  const waits: [WaitKind, string][] = [];
  for (const { id } of run.questions) waits.push(['question', id]);
  for (const { id, receives } of run.sleeps) waits.push([receives ? 'receive' : 'sleep', id]);
  for (const name of run.children) waits.push(['child', name]);
  return waits;
}

/** The heads of earlier releases lack the times. */
const changedMsOf = (run: StoredRun, { changedMs }: HeadRow): number =>
  changedMs || Math.max(0, parseTime(run.meta['ts']) ?? 0);
export const createdMsOf = (run: StoredRun, version: HeadRow): number =>
  version.createdMs || changedMsOf(run, version);

/** Whether a running run shows no sign of a change since its first claim. */
function isAtFirstClaim(run: StoredRun): boolean {
  const hasWaited =
    run.hasAsked || ['sleeps', 'children', 'last_wait', 'wakes'].some((name) => run.fields.has(name));
  return run.count('attempts') === 1 && !hasWaited && !run.isStopping && run.value('restart') !== true;
}

/** The head of a timeline, and the marks that follow its stored ones. */
export class TimelineMarks {
  readonly marks: Mark[] = [];

  constructor(
    readonly head: TimelineHead,
    private readonly clock: LimitClock,
  ) {}

  /** Begins a timeline that covers no version of its run yet. */
  static from(originMs: number, clock: LimitClock): TimelineMarks {
    const head = { seq: 0, originMs, phase: NO_PHASE, sinceMs: originMs, limitMs: 0, queuedMs: 0 };
    return new TimelineMarks(head, clock);
  }

  /** Returns the open phase up to a time, divided by its reasons. The last part is the current one, and may be empty. */
  openParts(nowMs: number): readonly Mark[] {
    const { phase, sinceMs: startMs } = this.head;
    const endMs = Math.max(startMs, nowMs);
    switch (phase.kind) {
      case 'none':
        return [];
      case 'attempt':
        return [{ kind: 'attempt', startMs, endMs, name: `${phase.detail}` }];
      case 'delay':
      case 'thread_busy':
        return [{ kind: phase.kind, startMs, endMs }];
      case 'no_worker':
        return this.dueParts(startMs, endMs);
      case 'backoff': {
        if (endMs < phase.detail) return [{ kind: 'backoff', startMs, endMs }];
        const dueMs = Math.max(startMs, phase.detail);
        return [{ kind: 'backoff', startMs, endMs: dueMs }, ...this.dueParts(dueMs, endMs)];
      }
    }
  }

  /** Ends the open phase, and begins another. */
  enter(phase: Phase, nowMs: number, error?: string): void {
    const { head, marks } = this;
    const parts = this.openParts(nowMs);
    const lasting = parts.filter(({ startMs, endMs }) => endMs > startMs);
    const ended = lasting.length > 0 ? lasting : parts.slice(-1);
    for (const part of ended) {
      const isQueued = part.kind === 'thread_busy' || part.kind === 'no_worker' || part.kind === 'limit';
      if (isQueued) head.queuedMs += part.endMs - part.startMs;
      marks.push(part.kind === 'attempt' && error !== undefined ? { ...part, error } : part);
    }
    // The server can also end a run between its attempts.
    if (error !== undefined && head.phase.kind !== 'attempt' && phase.kind === 'none')
      marks.push({ kind: 'attempt', startMs: nowMs, endMs: nowMs, error });
    this.begin(phase, nowMs);
  }

  /** Marks the waits that a change of a run has begun or ended. */
  changeWaits(
    before: StoredRun | undefined,
    run: StoredRun,
    nowMs: number,
    childId: (name: string) => string,
  ): void {
    const earlier = openWaits(before);
    const current = openWaits(run);
    if (earlier.length + current.length === 0) return;
    const ended = new Map(earlier.map((wait) => [wait.join(' '), wait]));
    const begun = current.filter((wait) => !ended.delete(wait.join(' ')));
    const timedOut = new Set(run.unanswered.flatMap(({ id, timed_out: isOver }) => (isOver ? id : [])));
    for (const [kind, name] of ended.values()) {
      const error = kind === 'question' && timedOut.has(name) ? 'the question has timed out' : undefined;
      this.marks.push({ kind: `${kind}_end`, startMs: nowMs, endMs: nowMs, name, error });
    }
    for (const [kind, name] of begun) {
      const link = kind === 'child' ? childId(name) : undefined;
      this.marks.push({ kind, startMs: nowMs, endMs: nowMs, name, link });
    }
  }

  /**
   * Covers a version that no command of runs has recorded: it comes from an older release, a direct write, an import, a fork
   * or a merge. Only its fields and its time are known, so one coarse item stands for all that has led to it.
   */
  catchUp(run: StoredRun, version: HeadRow, phase: Phase): void {
    const { head, marks } = this;
    const changedMs = Math.max(changedMsOf(run, version), head.sinceMs);
    const isUnrecorded = head.seq === 0;
    head.seq = version.commitSeq;
    for (const [kind, name] of openWaits(run))
      marks.push({ kind, startMs: changedMs, endMs: changedMs, name });
    marks.push({ kind: 'only_these_waits', startMs: changedMs, endMs: changedMs });
    if (!isUnrecorded && isSamePhase(head.phase, phase)) return;

    const attempts = run.count('attempts');
    const error = newError(undefined, run);
    const hasOnlyWaited = !isUnrecorded && head.phase.kind === 'none' && run.status === 'queued';
    const hasOnlyQueued = attempts === 0 || (phase.kind === 'attempt' && isAtFirstClaim(run));
    const period = { startMs: head.sinceMs, endMs: changedMs, error };
    const isEmpty = changedMs === head.sinceMs && error === undefined && !run.isFinished;
    if (!hasOnlyWaited && !isEmpty)
      marks.push(
        hasOnlyQueued
          ? { kind: 'coarse_queue', ...period }
          : { kind: 'coarse_attempt', name: `${attempts}`, ...period },
      );
    this.begin(phase, changedMs);
  }

  private begin(phase: Phase, nowMs: number): void {
    this.head.phase = phase;
    this.head.sinceMs = nowMs;
    this.head.limitMs = readingAt(this.clock, nowMs);
  }

  /** The clock has only the sum of its periods, so they become one part, which ends with the last of them. */
  private dueParts(startMs: number, endMs: number): readonly Mark[] {
    const { clock } = this;
    const limitEndMs = clock.isRunning ? endMs : Math.min(Math.max(clock.changedMs, startMs), endMs);
    const limitedMs = Math.min(readingAt(clock, endMs) - this.head.limitMs, limitEndMs - startMs);
    if (limitedMs <= 0 && !clock.isRunning) return [{ kind: 'no_worker', startMs, endMs }];
    const limitStartMs = limitEndMs - Math.max(0, limitedMs);
    const parts: Mark[] = [
      { kind: 'no_worker', startMs, endMs: limitStartMs },
      { kind: 'limit', startMs: limitStartMs, endMs: limitEndMs },
    ];
    return clock.isRunning ? parts : [...parts, { kind: 'no_worker', startMs: limitEndMs, endMs }];
  }
}
