// The calls of `once`: their functions, and their stored results.
import { OnceInterruptedError, RunFailed } from '../../../errors.js';
import { jsonBytes } from '../../../streams/content.js';
import { wait } from '../../../transport/waiting.js';
import type { OnceOptions, StepRetry } from '../../context.js';
import type { OvertakenResults } from '../../fallbacks/overtaken-results.js';
import type { ReplayHints, StoredResult } from '../../protocol/routes.js';
import { checkedName, digestOf } from '../../run.js';
import { summaryOf } from '../../stored-errors.js';
import { placeOf } from '../journal.js';
import { rangesOf } from '../output/output.js';
import type { AttemptParts } from '../parts.js';
import type { Effect } from '../scopes.js';
import { buffersIn, withBuffers } from './bytes.js';
import type { EarlierSteps } from './earlier-steps.js';
import { EffectErrors } from './effect-errors.js';
import { Pacing } from './pacing.js';
import { checkedPolicy, isNeverRetried, Tries } from './tries.js';

export const STORE_A_FILE =
  'Use a smaller JSON value. Store a file as a stream, in parts of up to 1 MiB, and return its reference: ' +
  'await ns.stream(id).create({ contentType }); for (const part of parts) await ns.stream(id).append(part); return { file: id };';

interface OnceCall extends OnceOptions {
  readonly id: number;
  readonly name: string;
  readonly work: (key: string) => unknown;
  /** Identifies it among the calls with its name. */
  readonly number: string;
  readonly task: string | undefined;
  /** The functions of `once` around it. */
  readonly enclosing: readonly Effect[];
  readonly hints: ReplayHints;
  /** Runs the sleep before a try as a part of the call's competitor, so that no try follows a lost race. */
  readonly inBranch: (sleep: () => Promise<void>) => Promise<void>;
}

type Outcome = { readonly value: unknown } | { readonly error: unknown; readonly isGivenUp?: boolean };

/** The other parts of an attempt that its effects use. */
export interface EffectHooks {
  readonly overtaken: OvertakenResults;
  readonly earlier: EarlierSteps;
  /** The retry policy of the worker. */
  readonly retry: StepRetry | undefined;
  readonly beforeEffect: () => Promise<void> | undefined;
  readonly sleep: (name: string, seconds: number) => Promise<void>;
  /** Gets the place of a call and the last error of its function, before the handler does. */
  readonly onFailure: (place: string, error: unknown) => void;
}

/** Calls with the same name in the same function repeat each other. */
const loopOf = ({ name, enclosing }: OnceCall): string => (enclosing.at(-1)?.path ?? '') + name;

export class Effects {
  readonly pacing: Pacing;
  readonly errors: EffectErrors;
  private readonly counts = new Map<string, number>();
  /** The places of the results that the handler has got. */
  private readonly returned = new Set<string>();
  /** The names of the functions that this attempt has called. */
  private readonly called = new Set<string>();
  /** The last failed call of each loop. Its output counts until its function is called again. */
  private readonly failed = new Map<string, { readonly place: string; readonly effect: Effect }>();
  /** The places of the errors whose output was voided, and of the results whose output was voided with theirs. */
  private readonly discarded = new Set<string>();

  constructor(
    private readonly parts: AttemptParts,
    private readonly hooks: EffectHooks,
  ) {
    this.pacing = new Pacing(parts.journal);
    this.errors = new EffectErrors(parts, () => this.called.size > 0);
  }

  /** Passes the outcomes of earlier attempts to the replay machine. */
  begin(): void {
    const { driver, journal } = this.parts;
    this.pacing.begin();
    for (const { place } of journal.notesOf('discard')) this.discarded.add(place);
    for (const [place, result] of journal.results) {
      const { kind, order = 0, replay } = result;
      if (!('value' in result) || (kind !== undefined && kind !== 'error')) continue;
      const error = kind && (replay?.tentative ? 'tentative' : 'final');
      driver.send({ type: 'outcome', place, order, error });
    }
  }

  async once(
    name: string,
    work: OnceCall['work'],
    inBranch: OnceCall['inBranch'],
    options: OnceOptions = {},
  ): Promise<unknown> {
    const { driver, journal, output } = this.parts;
    const { earlier, overtaken } = this.hooks;
    const { lane, rule, task } = driver.position;
    const { effects } = driver.scopes;
    checkedName('name of a step', name);
    checkedPolicy(options.retry);
    if (effects.some((effect) => effect.name === name)) {
      const problem = `once(${JSON.stringify(name)}) is called within its own function`;
      throw driver.fail(new RunFailed(`${problem}; give each effect its own name`));
    }
    const id = driver.nextId();
    const startMs = performance.now();
    const follows = this.pacing.takeUnheeded();
    const hints: ReplayHints = {
      // A checkpoint can outlast the steps before it, so no version requires it.
      ...(options.checkpoint ? { checkpoint: true } : earlier.hints()),
      ...(follows && { follows }),
      ...(effects.length > 0 && { inner: true }),
    };
    const call = {
      ...options,
      id,
      name,
      work,
      task,
      hints,
      inBranch,
      enclosing: effects,
      number: this.nextNumber(name, effects, task),
    };
    const place = placeOf('once', name);
    const errorPlace = placeOf('error', name, call.number);
    output.restart();
    journal.reach(place, effects);
    const turn = overtaken.turnOf((journal.results.get(errorPlace) ?? journal.results.get(place))?.replay);
    if (turn) await driver.hold(turn);
    const delayMs = this.pacing.reach(name);
    if (delayMs > 0) await driver.hold(() => wait(delayMs, driver.signal));

    const isNew = earlier.isNew(place);
    // The strict rule would block the call before a slower replay could restore its path.
    if (isNew && earlier.version !== undefined && this.startsOver(call)) return driver.untilInterrupted();

    const event = { id, kind: 'once', name, place, errorPlace, lane, rule, task, isNew } as const;
    const outcome = await driver.call(event, () => this.perform(call));
    const stored = journal.results.get(outcome) as StoredResult;
    earlier.leave(name);
    if (outcome === place && this.called.has(name) && !driver.isResumed)
      this.pacing.addResult({ name, ms: Math.ceil(performance.now() - startMs) });
    if (outcome === place) return this.valueOf(stored);
    if (!this.errors.has(id)) this.replayError(call, errorPlace, stored);
    throw this.errors.get(id);
  }

  private startsOver({ id, name }: OnceCall): boolean {
    const { driver } = this.parts;
    const mustStartOver = !driver.isResumed && this.pacing.mustStartOver(name);
    if (mustStartOver) driver.send({ type: 'repeat', id });
    return mustStartOver;
  }

  private async perform(call: OnceCall): Promise<void> {
    const { driver, journal } = this.parts;
    const { id, name, number, task } = call;
    if (this.startsOver(call)) return driver.send({ type: 'finish', id });
    const nested = new Set<string>();
    const overtaking = this.hooks.overtaken.observe(nested);
    try {
      const { outcome, effect } = await this.lastTry(call, nested);
      // The function may have caught its interruption, so its result doesn't count.
      if (driver.isClosed) return;
      if (driver.owesCalls(effect.path)) return driver.send({ type: 'finish', id });
      const hints = { ...this.hintsOf(effect), ...overtaking(), ...call.hints };
      if ('value' in outcome) {
        await this.storeValue(name, outcome.value, hints);
        journal.noteNews();
        return driver.send({ type: 'finish', id, outcome: { place: placeOf('once', name) } });
      }
      const place = placeOf('error', name, number);
      const causes = this.errors.idsBehind(outcome.error);
      this.errors.add(call, outcome.error, { ...hints, task, given_up: outcome.isGivenUp || undefined });
      this.failed.set(loopOf(call), { place, effect });
      this.hooks.onFailure(placeOf('once', name), outcome.error);
      driver.send({ type: 'finish', id, causes, outcome: { place, error: 'new' } });
    } catch (cause) {
      const problem = `the result of step ${JSON.stringify(name)} can't be stored`;
      driver.fail(new RunFailed(`${problem}. ${STORE_A_FILE}`, { cause }));
      driver.send({ type: 'finish', id });
    }
  }

  /** Calls the function until it returns, or its error is for the handler. */
  private async lastTry(
    call: OnceCall,
    nested: Set<string>,
  ): Promise<{ readonly outcome: Outcome; readonly effect: Effect }> {
    const { claimed, driver, report } = this.parts;
    const { name, number, enclosing, repeat = true, checkpoint } = call;
    const retry = checkpoint ? undefined : (call.retry ?? this.hooks.retry);
    const key = digestOf(`${claimed.once_key}/${name}`);
    const tries = new Tries(this.parts, name, number);
    const newEffect = (): Effect => ({
      name,
      path: `${number}.${key.slice(0, 8)}.${tries.path}`,
      output: [],
      nested,
    });
    this.skip({ nested: tries.reached }, [...enclosing, newEffect()]);
    for (;;) {
      const effect = newEffect();
      const outcome = await this.outcomeOf(call, key, effect, tries);
      if ('value' in outcome || driver.isClosed || driver.owesCalls(effect.path)) return { outcome, effect };
      const { error } = outcome;
      const inner = this.errors
        .callsBehind(error)
        .filter((failed) => nested.has(placeOf('once', failed.name)));
      // Otherwise, the policies of nested effects would multiply.
      const wasGivenUp = inner.some(({ isGivenUp }) => isGivenUp);
      const mayRepeat = repeat && inner.every((failed) => failed.mayRepeat);
      if (wasGivenUp || !retry || !mayRepeat || isNeverRetried(error))
        return { outcome: { error, isGivenUp: wasGivenUp }, effect };
      if (!this.retries(name, () => tries.retries(retry, error, nested)))
        return { outcome: { error, isGivenUp: true }, effect };
      report(`step ${JSON.stringify(name)} failed, and is called again`, error);
      this.discard(effect, enclosing, placeOf('error', name, 'tries'));
    }
  }

  private retries(name: string, decide: () => boolean): boolean {
    try {
      return decide();
    } catch (cause) {
      this.parts.report(
        `the function when of step ${JSON.stringify(name)} has failed, so its policy gives up`,
        cause,
      );
      return false;
    }
  }

  private async outcomeOf(call: OnceCall, key: string, effect: Effect, { backoff }: Tries): Promise<Outcome> {
    const { claimed, driver, journal, reports, spans } = this.parts;
    const { id, name, work, repeat = true, checkpoint, caughtError } = call;
    const inEffect = <Result>(inner: () => Result | Promise<Result>): Promise<Result> =>
      driver.scopes.within({ id, effect }, inner);
    if (!repeat && journal.results.has(placeOf('once', name)))
      return { error: new OnceInterruptedError(name, key) };
    this.called.add(name);
    this.discardEarlierCall(call);
    try {
      if (backoff) await inEffect(() => call.inBranch(() => this.hooks.sleep(backoff.name, backoff.seconds)));
    } catch (error) {
      return { error };
    }
    if (backoff) this.hooks.earlier.requireAgain(effect.nested);
    const mark =
      repeat || this.store({ name, replay: call.hints.version === undefined ? undefined : call.hints });
    await Promise.all([journal.save(), this.hooks.beforeEffect(), mark, claimed.lease.confirmation()]);
    try {
      driver.throwIfInterrupted();
      if (driver.isClosed) await driver.untilInterrupted();
    } catch (error) {
      return { error };
    }
    const callFunction = (): Promise<unknown> => inEffect(() => work(key));
    // A checkpoint is the storage of a framework, so it has neither a try nor a span.
    const begun = checkpoint ? undefined : reports.tries.begin(name);
    try {
      const value = await (begun ? spans.effect(name, callFunction, caughtError) : callFunction());
      const caught = caughtError?.();
      if (begun) reports.tries.end(begun, caught === undefined ? undefined : summaryOf(caught));
      return { value: value ?? null };
    } catch (error) {
      if (begun) reports.tries.end(begun, summaryOf(error));
      return { error };
    }
  }

  private discardEarlierCall(call: OnceCall): void {
    const earlier = this.failed.get(loopOf(call));
    this.failed.delete(loopOf(call));
    if (earlier) this.discard(earlier.effect, call.enclosing, earlier.place);
  }

  /** A failed function is called again. It then repeats its output, also that of the effects inside it. */
  private discard(failed: Effect, enclosing: readonly Effect[], place: string): void {
    const { journal, output } = this.parts;
    const voided = output.discard(failed, enclosing);
    if (voided.length > 0) journal.addNote({ type: 'discard', place, output: voided });
    for (const inner of failed.nested) if (this.returned.has(inner)) this.discarded.add(inner);
  }

  private storeValue(name: string, value: unknown, hints: ReplayHints): Promise<void> {
    jsonBytes(value);
    const bytes = buffersIn(value);
    const replay = bytes.length > 0 ? { ...hints, bytes } : hints;
    return this.store({ name, value, replay: Object.keys(replay).length > 0 ? replay : undefined });
  }

  /** The handler gets the value as a later attempt will. */
  private async store(result: StoredResult): Promise<void> {
    const { journal, reports } = this.parts;
    const stored = reports.asStored(result);
    await reports.result(stored);
    journal.results.set(placeOf('once', result.name), stored);
  }

  private hintsOf(effect: Effect): ReplayHints {
    this.parts.output.releaseHeld();
    return {
      ...(effect.output.length > 0 && { output: rangesOf(effect) }),
      ...(effect.nested.size > 0 && { nested: [...effect.nested] }),
    };
  }

  private valueOf({ name, value, replay }: StoredResult): unknown {
    const place = placeOf('once', name);
    const wasDiscarded = this.discarded.delete(place);
    if (this.returned.has(place) && !wasDiscarded)
      this.parts.warn(
        `once(${JSON.stringify(name)}) returns its first result again; give each effect its own name`,
      );
    else if (wasDiscarded || !this.called.has(name)) this.skip(replay, this.parts.driver.scopes.effects);
    this.returned.add(place);
    return withBuffers(value, replay?.bytes);
  }

  private replayError(call: OnceCall, place: string, stored: StoredResult): void {
    const effect: Effect = { name: call.name, path: '', output: [], nested: new Set() };
    const hints = this.discarded.has(place) ? { ...stored.replay, output: [] } : stored.replay;
    this.skip(hints, [...this.parts.driver.scopes.effects, effect]);
    this.failed.set(loopOf(call), { place, effect });
    this.errors.replay(call, stored);
  }

  /** Repeats the output and the nested steps of a function that is not called again, for the functions around it. */
  private skip({ output: ranges = [], nested = [] }: ReplayHints = {}, effects: readonly Effect[]): void {
    const { driver, journal, output } = this.parts;
    output.repeat(ranges, effects);
    for (const place of nested) {
      journal.skipped.add(place);
      journal.reach(place, effects);
      driver.send({ type: 'skip', place });
      if (output.reach(place)) output.passLastWait(place);
    }
  }

  /** A replay can skip a function or a task. So calls are numbered within their function, and pass over the errors of other tasks. */
  private nextNumber(name: string, effects: readonly Effect[], task: string | undefined): string {
    const path = effects.at(-1)?.path ?? '';
    for (let count = (this.counts.get(path + name) ?? 0) + 1; ; count++) {
      const owner = this.parts.journal.results.get(placeOf('error', name, `${path}${count}`))?.replay?.task;
      if (owner !== undefined && owner !== task) continue;
      this.counts.set(path + name, count);
      return `${path}${count}`;
    }
  }
}
