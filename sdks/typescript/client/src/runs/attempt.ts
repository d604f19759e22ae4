// One call of a handler: its context, and the end that its outcome leads to.
import { ChildRunError, QuestionTimeoutError, RetryLater, RunFailed, RunInterrupted } from '../errors.js';
import { jsonBytes } from '../streams/content.js';
import { textOf } from '../work.js';
import { Activity } from './activity.js';
import type { EmitOptions, RunContext } from './context.js';
import { type AttemptParts, Effects, STORE_A_FILE } from './effects.js';
import { HandledErrors } from './handled-errors.js';
import { type AttemptEnd, isOverQuota, isRefusedContent, type Outbox, Reports } from './outbox.js';
import { Output } from './output.js';
import { Past } from './past.js';
import type { ClaimedRun, Journal } from './routes.js';
import { type OutputEvent, validOutput } from './run.js';
import { causesOf, isErrorOf, traceOf } from './stored-errors.js';
import { Waits } from './waits.js';

/** The return value or the error of a handler. */
export type Outcome = { readonly output: unknown } | { readonly error: unknown };

/** Another attempt would get these errors again. */
const FINAL_ERRORS = [RunFailed, ChildRunError, QuestionTimeoutError];

export class Attempt {
  readonly activity: Activity;
  private readonly parts: AttemptParts;
  private readonly effects: Effects;
  private readonly waits: Waits;
  /** The errors of values that are too large or not JSON. */
  private readonly refusals = new Set<unknown>();

  constructor(
    claimed: ClaimedRun,
    private readonly outbox: Outbox,
    warn: (text: string) => void,
  ) {
    const activity = (this.activity = new Activity(claimed));
    const reports = new Reports(outbox, claimed, (reason) => activity.interrupt(reason));
    const [output, past] = [new Output(reports), new Past(claimed, activity, reports)];
    const warned = new Set<string>();
    const warnOnce = (text: string): void => void (warned.has(text) || (warned.add(text), warn(text)));
    this.parts = {
      claimed,
      activity,
      reports,
      output,
      past,
      errors: new HandledErrors(activity, reports),
      warn: warnOnce,
    };
    this.effects = new Effects(this.parts);
    this.waits = new Waits(this.parts);
  }

  /** Reads the events and results of earlier attempts. The claim usually has them all. */
  async load(): Promise<void> {
    const { claimed, output, past } = this.parts;
    for (let page: Journal = claimed; ; page = await this.outbox.routes.journal(claimed.run.id, page.next)) {
      for (const event of page.events) output.events.push(event);
      for (const result of page.results) past.load(result);
      if (page.next === null || this.activity.reason) break;
    }
    output.begin(claimed);
  }

  /** Its methods work without `this`, so that a handler can destructure it. */
  context(): RunContext {
    const { claimed, activity, reports, output, past } = this.parts;
    const { effects, waits } = this;
    const { id, thread, input, metadata, agent, parent, attempts: attempt, answers } = claimed.run;
    return {
      ...{ id, thread, input, metadata, agent, parent, attempt },
      ...{ key: claimed.key, lease: claimed.lease, signal: activity.signal },
      namespace: this.outbox.routes.ns.name,
      answers: new Map(answers.map((one) => [one.id, one.value])),
      get isStopped(): boolean {
        return activity.reason === 'stopped';
      },
      get isEnding(): boolean {
        return activity.ending !== undefined;
      },
      get isReplaying(): boolean {
        return past.isReplaying;
      },
      get output(): readonly OutputEvent[] {
        return validOutput(output.events);
      },
      emit: (data, options) => this.watched(this.emit(data ?? null, options), true),
      flush: () => this.watched(reports.flush(), true),
      once: (name, call, options) => this.watched(effects.once(name, call, options)) as Promise<never>,
      ask: (name, data, options) =>
        this.watched(waits.ask(name, data ?? null, options), true) as Promise<never>,
      answerOf: (name) => waits.answerOf(name),
      sleep: (name, seconds) => this.watched(waits.sleep(name, seconds), true),
      call: (name, given, options) =>
        this.watched(waits.call(name, given ?? null, options), true) as Promise<never>,
      hold: (work) => this.watched(this.hold(work)),
      progressed: () => past.progress(),
      resume: (kept, stepOf) => this.watched(this.resume(kept, stepOf), true),
    };
  }

  /** Returns the end of the attempt. Without an outcome, the handler was interrupted. */
  endOf(outcome: Outcome | undefined): AttemptEnd | { readonly type: 'error'; readonly error: unknown } {
    const { activity, output, errors } = this.parts;
    const error = outcome && 'error' in outcome ? outcome : undefined;
    const has = (kind: { readonly name: string }): boolean =>
      error !== undefined && causesOf(error.error).some((one) => isErrorOf(one, kind));
    if (activity.fatal) return { type: 'error', error: activity.fatal };
    // A handler that catches its interruption may have stopped halfway.
    const isCut = !outcome || (activity.ending === 'shutdown' && (activity.hasThrown || has(RunInterrupted)));
    const waits = activity.ending === 'waits' && !has(RunFailed) ? this.waits.end : undefined;
    // The next attempt gives a slow branch more time.
    const isEarly = waits && this.waits.wasImpatient && (activity.hasRefusedWork || !error);
    if (isCut || waits) errors.keep(!isCut);
    else if (error) errors.revoke(causesOf(error.error));
    if (isCut || isEarly) return { type: 'hand_over' };
    if (error && !waits) return { type: 'error', ...error };
    output.restart();
    output.endReplay();
    return waits ? { ...waits, offset: output.events.length } : { type: 'done', output: null, ...outcome };
  }

  /** `isRefused`: the error is that of the handler's result. */
  failure(error: unknown, isRefused: boolean): AttemptEnd {
    const causes = causesOf(error);
    const isUnstorable = isRefused || causes.some((one) => this.refusals.has(one));
    // A full namespace would refuse the same write again, after its work was repeated.
    const isFull = causes.some(isOverQuota);
    const text = `${traceOf(error) || 'an error without a message'}${isUnstorable && !isFull ? `\n${STORE_A_FILE}` : ''}`;
    const later = causes.find((one) => isErrorOf(one, RetryLater)) as RetryLater | undefined;
    // A handler can wrap the error of a child or a timeout to request a retry.
    const isFinal =
      causes.some((one) => isErrorOf(one, RunFailed)) || FINAL_ERRORS.some((one) => isErrorOf(error, one));
    if (isUnstorable || isFull || (isFinal && later !== causes[0])) return { type: 'fail', error: text };
    return { type: 'retry', error: text, delay_seconds: later?.seconds };
  }

  report(end: AttemptEnd): Promise<void> {
    return this.parts.reports.end(end);
  }

  private async emit(data: unknown, { step, wait = true }: EmitOptions = {}): Promise<void> {
    const { activity, output, reports } = this.parts;
    const { scope } = activity;
    activity.throwIfInterrupted();
    reports.throwIfIncomplete();
    if (typeof data === 'function' || typeof data === 'symbol') jsonBytes(data);
    if (output.isRepeated(data, scope)) return;
    if (!activity.mayEmit()) return activity.refuse();
    const stored = output.emit({ data, step }, scope, wait);
    if (wait || !reports.hasRoom) await stored;
  }

  private async hold<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    const { activity } = this;
    activity.throwIfInterrupted();
    return activity.mayStart() ? activity.within(undefined, work) : activity.refuse();
  }

  private async resume(
    kept: readonly OutputEvent[],
    stepOf: (() => string | undefined) | undefined,
  ): Promise<void> {
    const { activity, output } = this.parts;
    activity.throwIfInterrupted();
    await (activity.mayStart() ? output.resume(kept, stepOf) : activity.refuse());
  }

  /** A call without `await` must not end the process with an error that ends the attempt anyway. */
  private watched<Result>(call: Promise<Result>, storesValue = false): Promise<Result> {
    const result: Promise<Result> = call.catch((error: unknown) => {
      if (this.activity.ending || this.parts.reports.hasGap) result.catch(() => undefined);
      const isNoJson = (): boolean => !isErrorOf(error, ChildRunError) && textOf(error).includes('JSON');
      if (storesValue && (isRefusedContent(error) || isNoJson())) this.refusals.add(error);
      throw error;
    });
    return result;
  }
}
