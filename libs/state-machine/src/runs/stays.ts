// A handler that waits in the memory of its worker; see docs/adr/0220. While it is idle, its run is `waiting` or `queued`,
// but keeps its lease, and its queue stays ready. So a claim replays the run after any end of that lease but a suspension.
import type { StayReport, WaitEnd, WorkerSettings } from '#contracts';
import type { StoredRun } from './stored-run';
import { after } from './transitions';
import { withLastWait, withQuestions, withWorkedTime, woken, workTimer } from './waits';

/** Returns a run that is about to start, without the stay of any earlier claim. */
export function withClaim(run: StoredRun, { listener, timeoutMs }: WorkerSettings, token: number): StoredRun {
  const isAsleep = run.needsReplay && run.isAsleep;
  const answers = run.answers.length;
  const fresh = isAsleep ? woken(run).with({ stay: { was_asleep: true, answers } }) : run.withoutStay();
  if (listener === undefined) return fresh;
  const delays = run.stay?.delays ?? 0;
  return fresh.withStay({ listener, token, timeout_ms: timeoutMs, delays, answers });
}

/** Returns an idle run as `running`, without counting its time. */
export function resumed(run: StoredRun): StoredRun {
  return run.isIdle ? after(woken(run), 'resume').withStay({ replay: undefined }) : run;
}

/** Returns a running run as one that waits, and that is replayed once it has no lease. */
export function idled(run: StoredRun): StoredRun {
  const asks = run.questions.length > 0;
  const isPaused = !asks && run.sleeps.length + run.children.length > 0;
  return after(run, asks ? 'wait' : 'pause', isPaused ? { paused: true } : {}).withStay({ replay: true });
}

export function afterStay(before: StoredRun, stay: StayReport, nowMs: number): StoredRun {
  const early = stay.offset === undefined || undefined;
  const run = withWorkedTime(withQuestions(resumed(before), stay, nowMs, early), nowMs);
  if (stay.isIdle) return idled(withLastWait(before, run, stay));
  return run.with({ interrupted: true, ...workTimer(run, nowMs, run.stay?.timeout_ms) });
}

/** Returns an idle run that its worker has left. It is replayed at `replayMs`, or at once. */
export function leftIdle(run: StoredRun, replayMs?: number): StoredRun {
  const delays = run.stay?.delays;
  const stay = { replay: true, delays, answers: run.answers.length };
  // The handler may have missed an outcome that was committed during its claim.
  if (replayMs === undefined || delays === undefined) return run.with({ stay });
  return run.with({ stay: { ...stay, delays: delays + 1, replay_ms: replayMs } });
}

/** Lets any answer continue a suspended run, also one that was committed just before the suspension. */
export function withEachAnswer(run: StoredRun, end: WaitEnd): StoredRun {
  const answered = new Set(run.answers.map(({ id }) => id));
  const replay = end.questions.some(({ id }) => answered.has(id)) || undefined;
  return run.with({ stay: { replay, answers: run.answers.length } });
}

/** Returns a run that has got an answer, a timeout, or the end of a sleep or a child. That ends the delay of its replay. */
export function withOutcome(run: StoredRun): StoredRun {
  return run.stay ? run.withStay({ delays: undefined, replay_ms: undefined, was_asleep: undefined }) : run;
}

/** Returns a run after an answer was added to it. */
export function withAnswer(run: StoredRun): StoredRun {
  if (!run.stay) return run;
  const replay = run.needsReplay || run.status === 'waiting' || undefined;
  return withOutcome(run).withStay({ replay, answers: run.answers.length });
}
