// Decides whether a retry would only get a stored error again, and which outcomes a retry from a step discards. A failed run
// doesn't change, so this needs only reads. The commands check again that the run can continue.
import { Inject, Injectable } from '@nestjs/common';
import { type DiscardOutcomes, type DiscardPlan, LIMITS, StateError } from '#contracts';
import { type Caller, type Engine, RUN_ERRORS_LEVEL } from '#replication';
import { ORDERS, type StoredRun } from '#state-machine';
import { ENGINE } from '../../replication';
import { type RunAt, RunReads } from './run-reads';
import {
  type Cause,
  causesOf,
  firstOrderOf,
  questionOrders,
  storedResult,
  type StoredResult,
} from './stored-outcomes';

/** So many results fit into the budget of one commit. */
const RESULTS_PER_COMMAND = 256;

interface FailedRun {
  readonly run: StoredRun;
  readonly results: readonly StoredResult[];
}

const quoted = (name: string): string => JSON.stringify(name);

@Injectable()
export class RetryPlans {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly reads: RunReads,
  ) {}

  /** Throws `conflict` if a successor would replay the error with which the run has failed. */
  async refuseIfInVain(caller: Caller, id: string): Promise<void> {
    const failed =
      this.engine.commandLevel < RUN_ERRORS_LEVEL ? undefined : await this.failedRoot(caller, id);
    const step = failed && (failed.run.discarded?.step ?? (await this.lastingStep(caller, failed)));
    if (step === undefined) return;
    throw new StateError(
      'conflict',
      `run ${quoted(id)} has failed with the stored error of ${quoted(step)}, which a successor would get again. To repeat that call and all later ones, retry it with from_step ${quoted(step)}`,
      { from_step: step },
    );
  }

  /** Returns the commands that precede a retry from a step. There are none if that retry is refused or was made before. */
  async discardsFrom(caller: Caller, id: string, step: string): Promise<readonly DiscardOutcomes[]> {
    const failed = await this.failedRoot(caller, id);
    if (!failed) await this.refuseOtherRetry(caller, id, step);
    return failed ? this.discardsOf(caller, failed, step) : [];
  }

  async rethrowUnlessContinued(caller: Caller, id: string, error: unknown): Promise<void> {
    if ((await this.find(caller, id))?.run.successor === undefined) throw error;
  }

  /** The successor of another retry has not repeated the step, so it is no result of this one. */
  private async refuseOtherRetry(caller: Caller, id: string, step: string): Promise<void> {
    const run = (await this.find(caller, id))?.run;
    if (run?.successor === undefined || run.discarded?.step === step) return;
    throw new StateError(
      'conflict',
      `run ${quoted(id)} was already retried as ${quoted(run.successor)}, and not from ${quoted(step)}. If that run has failed, retry it instead`,
    );
  }

  /** Returns the first cause of a failure, unless a successor repeats one of them. */
  private async lastingStep(
    caller: Caller,
    { run, results }: FailedRun,
    depth = 0,
  ): Promise<string | undefined> {
    const causes = causesOf(run, results);
    for (const cause of causes) if (await this.isRepeated(caller, run, cause, depth)) return undefined;
    return causes[0]?.name;
  }

  private async isRepeated(
    caller: Caller,
    run: StoredRun,
    { kind, name }: Cause,
    depth: number,
  ): Promise<boolean> {
    const setback = run.setbacks.find(({ type, id }) => type === kind && id === name);
    if (setback?.run === undefined || depth >= LIMITS.runDepth) return setback !== undefined;
    const child = await this.failedRun(caller, await this.find(caller, setback.run));
    return !child || (await this.lastingStep(caller, child, depth + 1)) === undefined;
  }

  private async discardsOf(
    caller: Caller,
    failed: FailedRun,
    step: string,
    depth = 0,
  ): Promise<DiscardOutcomes[]> {
    const { run, results } = failed;
    // An interrupted retry has already removed some outcomes.
    const earlier = run.discarded;
    const first = firstOrderOf(run, results, step) ?? (earlier?.step === step ? earlier.order : undefined);
    if (first === undefined)
      throw new StateError(
        'conflict',
        `run ${quoted(run.id)} has no stored outcome with the name ${quoted(step)}. Check the name; a retry without from_step makes the calls that have none`,
      );
    const order = Math.min(first, earlier?.order ?? Infinity);
    const { children, ofChildren } = await this.childrenFrom(caller, failed, { step, order }, depth);
    const questions = [...questionOrders(run)].flatMap(([id, at]) => (at >= order || id === step ? id : []));
    const repeated = new Set(children.map(({ id }) => id));
    // A taken message exists only in its result. The replay reaches that only through the earlier rounds of its receive.
    const lastTake = results.reduce(
      (last, result) => (result.hasMessages ? Math.max(last, result.order) : last),
      0,
    );
    const discarded = results
      .filter(({ kind, order: at }) => kind !== 'receive' || at > lastTake)
      .filter(({ kind, name, order: at }) =>
        kind === 'child' ? repeated.has(name) : kind !== 'record' && at >= order && at < Infinity,
      )
      .map(({ digest, kind, name }) => ({ digest, name: kind === 'once' ? name : undefined }));
    const plan = { step, order, questions, children };
    const own: DiscardOutcomes[] = [
      { type: 'discard', id: run.id, plan, results: discarded.splice(0, RESULTS_PER_COMMAND) },
    ];
    while (discarded.length > 0)
      own.push({ type: 'discard', id: run.id, results: discarded.splice(0, RESULTS_PER_COMMAND) });
    return [...own, ...ofChildren];
  }

  /**
   * A child that was sent after the step may get another input, so it starts over. One that was sent earlier continues if
   * it has failed. So does one with marks of `repeat=False`, because those would be lost.
   */
  private async childrenFrom(
    caller: Caller,
    { run, results }: FailedRun,
    { step, order }: Pick<DiscardPlan, 'step' | 'order'>,
    depth: number,
  ): Promise<{
    readonly children: DiscardPlan['children'];
    readonly ofChildren: readonly DiscardOutcomes[];
  }> {
    const children = new Map(run.discarded?.children.map(({ id, run: child }) => [id, child]));
    const outcomes = new Map(
      results.filter(({ kind }) => kind === 'child').map((result) => [result.name, result]),
    );
    const candidates = new Map<string, string | undefined>([
      ...children,
      ...run.keptChildren
        .filter(({ id }) => !outcomes.has(id) && !children.has(id))
        .map(({ id, run: child }) => [id, child] as const),
      ...[...outcomes.values()]
        .filter((outcome) => outcome.order >= order)
        .map(({ name, child }) => [name, child] as const),
    ]);
    const ofChildren: DiscardOutcomes[] = [];
    for (const [name, id] of candidates) {
      const found = id === undefined ? undefined : await this.find(caller, id);
      // A child that has expired, or is older than this field, may have had some.
      const hasMarks = id !== undefined && found?.run.value('has_marks') !== false;
      const isLater = !found || (Number(found.run.meta['created_seq']) + 1) * ORDERS > order;
      const mayContinue = found !== undefined && (found.run.isKept || !found.run.isFinished);
      if (!hasMarks && (isLater || (name === step && !mayContinue))) children.set(name, undefined);
      else if (mayContinue) children.set(name, id);
      else if (name === step)
        throw new StateError(
          'conflict',
          `the child ${quoted(name)} can't continue, and may have started an effect with repeat=False. To start over, send a run with retry_of`,
        );
      const child =
        children.get(name) === undefined || depth >= LIMITS.runDepth
          ? undefined
          : await this.failedRun(caller, found);
      const lasting = child && (child.run.discarded?.step ?? (await this.lastingStep(caller, child)));
      if (child && lasting !== undefined)
        ofChildren.push(...(await this.discardsOf(caller, child, lasting, depth + 1)));
    }
    return { children: Array.from(children, ([id, child]) => ({ id, run: child })), ofChildren };
  }

  private async failedRoot(caller: Caller, id: string): Promise<FailedRun | undefined> {
    const found = await this.find(caller, id);
    return found?.run.name('parent') === undefined ? this.failedRun(caller, found) : undefined;
  }

  /** Returns a run with its results, if it has failed and kept them. */
  private async failedRun(caller: Caller, found: RunAt | undefined): Promise<FailedRun | undefined> {
    if (found?.run.status !== 'failed' || !found.run.isKept) return undefined;
    const results: StoredResult[] = [];
    let cursor: string | undefined;
    do {
      const { objects, nextCursor } = await this.reads.results(caller, found, cursor);
      for (const json of objects) results.push(storedResult(found.run, json));
      cursor = nextCursor;
    } while (cursor !== undefined);
    return { run: found.run, results };
  }

  private find(caller: Caller, id: string): Promise<RunAt | undefined> {
    return this.reads.run(caller, id).catch((error: unknown) => {
      if (error instanceof StateError && error.code === 'not_found') return undefined;
      throw error;
    });
  }
}
