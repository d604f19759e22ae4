// A retry from a step discards the later outcomes of a failed run. The API chooses them; see docs/adr/0275. Commands remove
// the results at once, and leave a plan in the run, by which its successor gets its questions and children.
import { type DiscardOutcomes, type DiscardPlan, LIMITS, type OnceResult } from '#contracts';
import { storeFailure } from './failures';
import { storeDiscardedMark } from './results';
import type { RunsCommit } from './runs-commit';
import { isRunName, type Question, resultsOf, type StoredRun } from './stored-run';

/** The part of `Threads` that is needed here. That class imports this file. */
interface Runs {
  readonly commit: RunsCommit;
  run(id: string): StoredRun | undefined;
  save(run: StoredRun): StoredRun;
}

export function discardOutcomes(
  threads: Runs,
  run: StoredRun,
  { plan, results }: DiscardOutcomes,
): StoredRun {
  const { commit } = threads;
  for (const { digest, name } of results) {
    const id = resultsOf(run.key) + digest;
    if (name === undefined) commit.delete(id);
    else if (commit.has(id)) storeDiscardedMark(commit, run, id, name);
  }
  storeFailure(commit, run);
  return plan ? threads.save(run.with({ discarded: plan })) : run;
}

/** Returns a new successor with the changes of a plan. */
export function withPlan(successor: StoredRun, plan: DiscardPlan): StoredRun {
  return withChildrenOf(withQuestionsOf(successor.without('discarded'), plan), plan);
}

/** Also forgets the last wait, so that a `restart` voids all output, and the replay emits the part that still counts. */
function withQuestionsOf(run: StoredRun, plan: DiscardPlan): StoredRun {
  const ids = new Set([...plan.questions, ...run.questions.map(({ id }) => id)]);
  const isKept = ({ id }: Question): boolean => !ids.has(id);
  const early = <Kind extends Question>(question: Kind): Kind => ({ ...question, early: true });
  const closed = [...run.answers, ...run.unanswered, ...run.questions]
    .filter((question) => !isKept(question))
    .map(({ id, data }): Question => ({ id, data, early: true, discarded: true }));
  return run.without('last_wait').with({
    answers: run.answers.filter(isKept).map(early),
    unanswered: [...run.unanswered.filter(isKept).map(early), ...closed],
    questions: [],
  });
}

function withChildrenOf(run: StoredRun, { children }: DiscardPlan): StoredRun {
  if (children.length === 0) return run;
  const kept = new Map(run.keptChildren.map(({ id, run: child }) => [id, child]));
  const rounds = new Map(run.childRounds.map(({ id, number }) => [id, number]));
  for (const { id, run: child } of children) {
    if (isRunName(child)) {
      kept.set(id, child);
    } else {
      kept.delete(id);
      rounds.set(id, (rounds.get(id) ?? 0) + 1);
    }
  }
  return run.with({
    kept_children: Array.from(kept, ([id, child]) => ({ id, run: child })),
    child_rounds: Array.from(rounds, ([id, number]) => ({ id, number })),
  });
}

/**
 * A child that ends deletes its marks of `repeat=False`, so it must not start over. Notes such marks in the child, and in
 * the children above it.
 */
export function noteMarks(threads: Runs, run: StoredRun, results: readonly OnceResult[]): void {
  if (!results.some(({ call, valueJson }) => call === undefined && valueJson === undefined)) return;
  let child: StoredRun | undefined = run;
  // Clients can write a chain of any length.
  for (let depth = 0; depth < LIMITS.runDepth && child?.hasErrorRules; depth++) {
    const parent: string | undefined = child.name('parent');
    if (parent === undefined || child.isFinished || child.value('has_marks') !== false) return;
    threads.save(child.with({ has_marks: true }));
    child = threads.run(parent);
  }
}
