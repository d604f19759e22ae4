// One call of a handler: its events, its results of `once`, and its questions.
import { CallOrder } from '../call-order.js';
import { OnceInterruptedError, RunInterrupted } from '../errors.js';
import { jsonBytes } from '../streams/content.js';
import { Sha256 } from '../streams/digest.js';
import type { EmitOptions, OnceOptions, RunContext } from './context.js';
import {
  type AttemptEnd,
  isOverQuota,
  isRefusedContent,
  type Message,
  type Outbox,
  Reports,
} from './outbox.js';
import type { ClaimedRun, Journal, OnceResult } from './routes.js';
import { checkedName, type OutputEvent, type RunEvent, validOutput } from './run.js';

const REASONS = {
  stopped: 'was stopped',
  shutdown: 'moves to another worker, because this one stops',
  lost: 'has lost its lease',
  ended: 'has ended this attempt',
};
export type Reason = keyof typeof REASONS;

export class Attempt {
  reason: Reason | undefined;
  readonly questions = new Map<string, unknown>();
  /** A quota has refused the result of an effect. Another attempt would repeat that effect. */
  hasLostResult = false;
  private readonly controller = new AbortController();
  /** The events of all attempts, including those that are not committed yet. */
  private readonly events: RunEvent[] = [];
  private readonly results = new Map<string, OnceResult>();
  /** The stored answers and results that the handler has not requested yet. */
  private readonly unreached = new Set<object>();
  private readonly order = new CallOrder();
  private readonly reports: Reports;
  private needsRestart: boolean;
  private mutedUntil: readonly string[] = [];
  private stepOf: (() => string | undefined) | undefined;

  constructor(
    private readonly claimed: ClaimedRun,
    private readonly outbox: Outbox,
  ) {
    this.reports = new Reports(outbox, claimed, (reason) => this.interrupt(reason));
    this.needsRestart = claimed.restart;
  }

  get signal(): AbortSignal {
    return this.controller.signal;
  }

  /** Its methods work without `this`, so that a handler can destructure it. */
  context(): RunContext {
    const { run, key, lease } = this.claimed;
    const { id, thread, input, attempts: attempt } = run;
    const { unreached } = this;
    const isStopped = (): boolean => this.reason === 'stopped';
    const output = (): readonly OutputEvent[] => validOutput(this.events);
    return {
      ...{ id, key, thread, input, attempt, lease, signal: this.signal },
      namespace: this.outbox.routes.ns.name,
      answers: new Map(run.answers.map((one) => [one.id, one.value])),
      get isStopped() {
        return isStopped();
      },
      get isReplaying() {
        return unreached.size > 0;
      },
      get output() {
        return output();
      },
      emit: (data, options) => this.unwatched(this.emit(data ?? null, options)),
      flush: () => this.reports.flush(),
      once: (name, call, options) => this.unwatched(this.once(name, call, options)) as Promise<never>,
      ask: (questionId, data) =>
        new Promise((resolve) => resolve(this.ask(questionId, data ?? null) as never)),
      resume: (kept, stepOf) => this.resume(kept, stepOf),
    };
  }

  interrupt(reason: Reason): void {
    if (this.reason) return;
    this.reason = reason;
    this.controller.abort(this.interruption(REASONS[reason]));
  }

  throwIfInterrupted(): void {
    const { lease } = this.claimed;
    if (!lease.isHeld || lease.isOverdue) this.interrupt('lost');
    this.signal.throwIfAborted();
    if (this.questions.size > 0) throw this.interruption('waits for an answer');
  }

  /** Reads the events and results of earlier attempts. The claim usually has them all. */
  async load(): Promise<void> {
    const { claimed, events } = this;
    for (let page: Journal = claimed; ; page = await this.outbox.routes.journal(claimed.run.id, page.next)) {
      for (const event of page.events) this.remember(event);
      for (const result of page.results) this.results.set(result.name, result);
      if (page.next === null || this.reason) break;
    }
    for (const one of [...claimed.run.answers, ...this.results.values()]) this.unreached.add(one);
    for (const [at, event] of events.entries()) {
      const together = events[at - 1]?.type === 'waiting' ? this.mutedUntil : [];
      if (event.type === 'waiting') this.mutedUntil = [...together, event.data.id];
    }
  }

  /** Voids the output after the last question. Not before the handler acts, because it may call `resume`. */
  restart(): void {
    if (!this.needsRestart) return;
    this.needsRestart = false;
    const offset = this.events.map(({ type }) => type).lastIndexOf('waiting') + 1;
    void this.append({ type: 'restart', data: { offset } }, false);
  }

  end(end: AttemptEnd): Promise<void> {
    return this.reports.end(end);
  }

  private async emit(data: unknown, { step, wait = true }: EmitOptions = {}): Promise<void> {
    this.throwIfInterrupted();
    this.reports.throwIfIncomplete();
    this.restart();
    if (this.mutedUntil.length > 0) return;
    const stored = this.append({ type: 'output', data, step: step ?? this.stepOf?.() }, wait);
    if (wait || !this.reports.hasRoom) await stored;
  }

  private async resume(kept: readonly OutputEvent[], stepOf: Attempt['stepOf']): Promise<void> {
    this.throwIfInterrupted();
    [this.stepOf, this.mutedUntil] = [stepOf ?? this.stepOf, []];
    const offsets = new Set(kept.map(({ offset }) => offset));
    const voided = validOutput(this.events).find(({ offset }) => !offsets.has(offset));
    if (!voided && !this.needsRestart) return;
    this.needsRestart = false;
    const offset = voided ? voided.offset - 1 : this.events.length;
    void this.append({ type: 'restart', data: { offset } }, false);
    for (const { type, data, step } of kept.filter((event) => event.offset > offset))
      void this.append({ type, data, step }, false);
    await this.reports.flush();
  }

  private async once(
    name: string,
    call: (key: string) => unknown,
    { repeat = true }: OnceOptions = {},
  ): Promise<unknown> {
    const key = this.onceKey(checkedName('name of a step', name));
    return this.order.run(key, async () => {
      this.throwIfInterrupted();
      this.restart();
      const known = this.results.get(name);
      if (known) this.unreached.delete(known);
      if (known && 'value' in known) return known.value;
      if (!repeat) {
        if (known) throw new OnceInterruptedError(name, key);
        await this.save({ name });
        this.throwIfInterrupted();
      }
      return this.save({ name, value: (await call(key)) ?? null });
    });
  }

  /** Returns the value as a later attempt will get it. */
  private async save(result: OnceResult): Promise<unknown> {
    const stored = this.outbox.routes.asStored(result);
    await this.reports.result(result).catch((error: unknown) => {
      this.hasLostResult ||= isOverQuota(error);
      throw error;
    });
    this.results.set(result.name, stored);
    return stored.value;
  }

  private onceKey(name: string): string {
    const digest = new Sha256();
    digest.update(new TextEncoder().encode(`${this.claimed.once_key}/${name}`));
    return digest.digest().slice(0, 32);
  }

  private ask(questionId: string, data: unknown): unknown {
    const answer = this.claimed.run.answers.find(({ id }) => id === questionId);
    if (answer) {
      this.unreached.delete(answer);
      if (this.mutedUntil.includes(questionId)) this.mutedUntil = [];
      return answer.value;
    }
    jsonBytes(data);
    if (!this.questions.has(checkedName('id of a question', questionId)))
      this.questions.set(questionId, data);
    return this.throwIfInterrupted();
  }

  private interruption(text: string): Error {
    return new RunInterrupted(`run ${JSON.stringify(this.claimed.run.id)} ${text}`);
  }

  /** A call without `await` must not end the process with an error that ends the attempt anyway. */
  private unwatched<Result>(call: Promise<Result>): Promise<Result> {
    const result: Promise<Result> = call.catch((error: unknown) => {
      if (this.reason || this.questions.size > 0 || this.reports.hasGap) result.catch(() => undefined);
      throw error;
    });
    return result;
  }

  /** Each event stays the same object, so that handlers can keep those of `output` in a set. */
  private remember(message: Message): RunEvent {
    const event = { ...message, offset: this.events.length + 1 } as RunEvent;
    this.events.push(event);
    return event;
  }

  private forget({ offset }: RunEvent): void {
    this.events.splice(offset - 1, 1);
    for (const later of this.events.slice(offset - 1)) Object.assign(later, { offset: later.offset - 1 });
  }

  private append(message: Message, isAwaited: boolean): Promise<void> {
    const stored = this.reports.event(message, isAwaited);
    const event = this.remember(message);
    stored.catch((error: unknown) => {
      if (isRefusedContent(error)) this.forget(event);
    });
    return stored;
  }
}
