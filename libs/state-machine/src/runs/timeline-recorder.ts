// Records the timelines of the runs that a commit has changed; see docs/adr/0295-run-timelines.md.
import { type OnceResult, type RunReport, type RunTiming, timelineError } from '#contracts';
import type { HeadRow } from '../rows/head-row';
import { type Mark, readStoredTimeline, storeTimeline, timelineKey } from '../rows/timeline-rows';
import { type LimitClock, readLimitClock, switchLimitClock } from '../rows/limit-clock';
import type { RunsCommit } from './runs-commit';
import type { StoredRun } from './stored-run';
import { createdMsOf, isSamePhase, newError, phaseOf, TimelineMarks } from './timeline-marks';

/** The work of one try, without its texts. */
const TRY_BYTES = 256;
/** The message of a larger stored error is not looked for. */
const ERROR_JSON_CHARACTERS = 65_536;

/** The part of `Threads` that is needed here. That class imports this file. */
interface Threads {
  readonly commit: RunsCommit;
  run(id: string): StoredRun | undefined;
  queue(thread: string): { readonly ids: readonly string[] };
  lease(thread: string): object | undefined;
}

interface Version {
  readonly run: StoredRun;
  readonly head: HeadRow;
}

export class TimelineRecorder {
  /** The versions from before the commit. */
  private readonly versions = new Map<string, Version>();
  /** The runs to record, with the marks of their reports. */
  private readonly touched = new Map<string, Mark[]>();
  private readonly timings: RunTiming[] = [];
  private freePlaces: number | undefined;
  private startedAttempts = 0;
  private endedAttempts = 0;

  constructor(
    private readonly threads: Threads,
    private readonly childId: (parent: StoredRun, name: string) => string,
  ) {}

  noteVersion(run: StoredRun, head: HeadRow): void {
    this.versions.set(run.id, { run, head });
  }

  /** A thread has another first run. That changes the reason why each of them waits, although neither is stored again. */
  noteFirstRun(before: string | undefined, now: string | undefined): void {
    for (const id of [before, now]) if (id !== undefined && this.versions.has(id)) this.touch(id);
  }

  /** Has a run recorded at the end of the commit. Returns the marks of its reports. */
  touch(id: string): Mark[] {
    let marks = this.touched.get(id);
    if (!marks) this.touched.set(id, (marks = []));
    return marks;
  }

  /** The places under `max_running` that are left, without those that this commit frees. */
  noteFreePlaces(count: number | undefined): void {
    this.freePlaces = count;
  }

  noteEffects({ id, tries = [], results }: RunReport): void {
    const { state, tsMs, hasErrorRules } = this.threads.commit;
    if (!hasErrorRules || tries.length + results.length === 0) return;
    const marks = this.touch(id);
    const tried = new Set<string>();
    for (const { name, ms, agoMs, error } of tries) {
      state.spend(TRY_BYTES);
      tried.add(name);
      marks.push({ kind: 'try', startMs: tsMs - agoMs - ms, endMs: tsMs - agoMs, name, error });
    }
    // Older workers report no tries. A result without a value is no outcome of an effect.
    for (const result of results)
      if (result.valueJson !== undefined && !tried.has(result.name) && !isCheckpoint(result))
        marks.push({ kind: 'result', startMs: tsMs, endMs: tsMs, name: result.name, error: errorOf(result) });
  }

  /** The messages can be found by the position of their take, so an erased one leaves no id behind. */
  noteTake(id: string, name: string): void {
    const { tsMs, seq } = this.threads.commit;
    this.touch(id).push({ kind: 'take', startMs: tsMs, endMs: tsMs, name, link: `${seq}` });
  }

  /** Must follow the write of the objects, which removes the timeline of an expired run with the same id. */
  store(): readonly RunTiming[] {
    const { commit } = this.threads;
    if (this.touched.size === 0 || !commit.hasErrorRules) return this.timings;
    const { rows } = commit.state;
    const clock = readLimitClock(rows, commit.ns);
    for (const [id, reported] of this.touched) {
      const run = this.threads.run(id);
      if (run) this.record(run, reported, clock);
    }
    if (this.startedAttempts + this.endedAttempts > 0) {
      const isAtLimit = (this.freePlaces ?? Infinity) + this.endedAttempts <= 0;
      if (isAtLimit !== clock.isRunning) switchLimitClock(rows, commit.ns, clock, commit.tsMs);
    }
    return this.timings;
  }

  private record(run: StoredRun, reported: readonly Mark[], clock: LimitClock): void {
    const { threads } = this;
    const { state, ns, seq, tsMs } = threads.commit;
    const key = timelineKey(ns, run.id);
    const before = this.versions.get(run.id);
    const stored = before && readStoredTimeline(state.rows, key);
    const timeline = stored
      ? new TimelineMarks(stored.head, clock)
      : TimelineMarks.from(before ? createdMsOf(before.run, before.head) : tsMs, clock);
    const { head, marks } = timeline;
    const isFirstOfThread = (): boolean => threads.queue(run.thread).ids[0] === run.id;
    if (before && before.head.commitSeq !== head.seq)
      timeline.catchUp(
        before.run,
        before.head,
        phaseOf(before.run, { isFirstOfThread, hasWorker: () => true }),
      );

    for (const mark of reported) {
      const startMs = Math.max(mark.startMs, head.sinceMs);
      marks.push(
        startMs === mark.startMs ? mark : { ...mark, startMs, endMs: Math.max(mark.endMs, startMs) },
      );
    }
    if (run !== before?.run) {
      head.seq = seq;
      timeline.changeWaits(before?.run, run, tsMs, (name) => this.childId(run, name));
    }
    const hadLostWorker = before?.run.status === 'running' && head.phase.kind !== 'attempt';
    const hasWorker = (): boolean => !hadLostWorker || threads.lease(run.thread) !== undefined;
    const phase = phaseOf(run, { isFirstOfThread, hasWorker });
    const hasFinished = run.isFinished && before?.run.isFinished !== true;
    if (hasFinished || !isSamePhase(head.phase, phase)) {
      if (head.phase.kind === 'attempt' && phase.kind !== 'attempt') this.endedAttempts += 1;
      timeline.enter(phase, tsMs, newError(before?.run, run));
      if (phase.kind === 'attempt') {
        this.startedAttempts += 1;
        this.noteTiming(run, head.queuedMs);
        head.queuedMs = 0;
      }
    }
    if (hasFinished) this.noteTiming(run, Math.max(0, tsMs - head.originMs));
    storeTimeline(state.rows, key, stored, timeline);
  }

  private noteTiming(run: StoredRun, ms: number): void {
    this.timings.push({ agent: run.name('agent'), status: run.status, ms });
  }
}

/** A framework stores its own state in such a result. The search for the name spares other results the parsing. */
function isCheckpoint({ replayJson }: OnceResult): boolean {
  if (!replayJson?.includes('"checkpoint"')) return false;
  return (Object(JSON.parse(replayJson)) as { readonly checkpoint?: unknown }).checkpoint === true;
}

function errorOf({ call, valueJson = 'null' }: OnceResult): string | undefined {
  if (call === undefined) return undefined;
  const stored: unknown = valueJson.length <= ERROR_JSON_CHARACTERS ? JSON.parse(valueJson) : null;
  const { message } = Object(stored) as { readonly message?: unknown };
  return typeof message === 'string' && message !== '' ? timelineError(message) : 'the effect has failed';
}
