// A run can kill its worker, for example by exhausting its memory, and the other runs of that worker then die with it. So a
// run that has lost several workers in a row becomes a suspect, and a worker has only one suspect at a time. From then on,
// the guilty run dies without the others. See docs/adr/0275-errors-in-handlers.md.
import type { ClaimRuns } from '#contracts';
import type { StoredRun } from './stored-run';
import type { Threads } from './threads';
import { after } from './transitions';

/** Fewer deaths are common in a deploy, and suspects continue slowly. */
const SUSPECT_DEATHS = 3;
/** An idle run survives this many deaths in a row, even if it has fewer attempts. */
const IDLE_DEATHS = 5;
const FIRST_DELAY_MS = 500;
const LONGEST_DELAY_MS = 16_000;

/** The open claim of a frozen worker takes back its own idle run. That costs no attempt, unless it happens again. */
export const hasDiedWorking = (run: StoredRun): boolean => run.status === 'running' && !run.stay?.was_asleep;

/** Returns the number of workers that a run without a lease has lost in a row, since its last progress or outcome. */
function deathsOf(run: StoredRun): number {
  if (run.status !== 'running' && !run.isIdle) return 0;
  const hasHadOutcome = run.stay?.delays === undefined;
  return (hasHadOutcome ? 0 : run.count('deaths')) + 1;
}

/** The suspects among the runs of one claim. */
export class Suspects {
  private hasRoom: boolean;

  constructor(
    private readonly threads: Threads,
    private readonly claim: Pick<ClaimRuns, 'takesSuspect' | 'maxAttempts'>,
  ) {
    this.hasRoom = claim.takesSuspect === true;
  }

  /** The death of an idle run's worker costs no attempt, so such deaths have a limit of their own. */
  hasKilledTooMany(run: StoredRun): boolean {
    const wasAlone = run.hasErrorRules && run.value('suspect') === true;
    return wasAlone && !hasDiedWorking(run) && deathsOf(run) > Math.max(this.claim.maxAttempts, IDLE_DEATHS);
  }

  fail(run: StoredRun): void {
    const error = `the worker ${run.text('worker')} died while the run waited; the run has lost ${deathsOf(run)} workers in a row`;
    this.threads.finish(after(run, 'give_up', { error }));
  }

  mustWait(run: StoredRun): boolean {
    return !this.hasRoom && this.isSuspect(run);
  }

  /**
   * Leaves a suspect to a later claim. The delay grows, because hundreds can wait for the same worker. It is spread, because
   * of the suspects that become due together, that worker gets only one.
   */
  postpone(run: StoredRun): void {
    const { threads } = this;
    const { commit } = threads;
    const postponements = run.count('postponements');
    const spreadMs = Math.min(FIRST_DELAY_MS * 2 ** postponements, LONGEST_DELAY_MS);
    const notBeforeMs =
      commit.tsMs + FIRST_DELAY_MS + Math.ceil(spreadMs * commit.shareOf(`${run.key} ${postponements}`));
    const counted = run.with({ postponements: postponements + 1 });
    threads.save(run.needsReplay ? counted.withStay({ replay_ms: notBeforeMs }) : counted);
    threads.setQueue(run.thread, { notBeforeMs });
  }

  /** Returns a run that is about to start, with the number of its deaths. */
  admit(run: StoredRun): StoredRun {
    const deaths = deathsOf(run);
    const cleared = run.withoutSuspicion();
    if (!run.hasErrorRules || deaths === 0) return cleared;
    if (!this.isSuspect(run)) return cleared.with({ deaths });
    this.hasRoom = false;
    return cleared.with({ deaths, suspect: true });
  }

  /** The last attempt after a death is always made alone. A run that has no attempt left fails without a start. */
  private isSuspect(run: StoredRun): boolean {
    const { takesSuspect, maxAttempts } = this.claim;
    if (!run.hasErrorRules || takesSuspect === undefined) return false;
    const attemptsLeft = hasDiedWorking(run) ? maxAttempts - run.recentFailures - 1 : Infinity;
    return attemptsLeft === 1 || (attemptsLeft > 1 && deathsOf(run) >= SUSPECT_DEATHS);
  }
}
