// One call of a handler: its events, its results of `once`, and its questions.
import { CallOrder } from '../call-order.js';
import { OnceInterruptedError, RunInterrupted } from '../errors.js';
import type { Lease } from '../lease/lease.js';
import { jsonBytes } from '../streams/content.js';
import type { Stream } from '../streams/stream.js';
import type { OnceOptions, RunContext } from './context.js';
import {
  checkedName,
  type Message,
  type OutputEvent,
  RESULT,
  type RunEvent,
  type StoredRun,
  validOutput,
} from './format.js';
import { LATEST, type Store } from './store.js';

const REASONS = {
  stopped: 'was stopped',
  shutdown: 'moves to another worker, because this one stops',
  lost: 'has lost its lease',
  ended: 'has ended this attempt',
};
export type Reason = keyof typeof REASONS;

interface OnceBody {
  readonly name: string;
  /** Absent until the function has returned. */
  readonly value?: unknown;
}

export class Attempt {
  reason: Reason | undefined;
  readonly questions = new Map<string, unknown>();
  /** The objects of `once`, by their ids. */
  readonly results = new Map<string, OnceBody>();
  /** A handler need not await each `emit`. They end in the order of their calls. */
  lastEmit: Promise<void> | undefined;
  private readonly controller = new AbortController();
  private readonly events: RunEvent[] = [];
  private readonly order = new CallOrder();
  private readonly stream: Stream<Message>;
  private needsRestart: boolean;
  private mutedUntil: readonly string[] = [];
  private stepOf: (() => string | undefined) | undefined;

  /** `store` is fenced by the lease. */
  constructor(
    private readonly store: Store,
    public run: StoredRun,
    private readonly lease: Lease,
  ) {
    this.stream = store.ns.stream(run.events, { lease });
    this.needsRestart = run.body.interrupted;
  }

  get signal(): AbortSignal {
    return this.controller.signal;
  }

  /** Its methods work without `this`, so that a handler can destructure it. */
  context(): RunContext {
    const { id, key, thread, input, attempts: attempt } = this.run.body;
    const { events, lease, signal } = this;
    const isStopped = (): boolean => this.reason === 'stopped';
    return {
      ...{ id, key, thread, input, attempt, lease, signal },
      namespace: this.store.ns.name,
      answers: new Map(this.run.answers.map((one) => [one.id, one.value])),
      get isStopped() {
        return isStopped();
      },
      get output() {
        return validOutput(events);
      },
      emit: (data, options) => (this.lastEmit = this.emit(data ?? null, options?.step)),
      once: (name, call, options) => this.once(name, call, options) as Promise<never>,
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
    if (!this.lease.isHeld || this.lease.isOverdue) this.interrupt('lost');
    this.signal.throwIfAborted();
    if (this.questions.size > 0) throw this.interruption('waits for an answer');
  }

  /** Creates the stream, or reads the events and results of earlier attempts. */
  async open(): Promise<void> {
    await this.stream.create({ contentType: 'application/json' });
    if (this.run.body.attempts === 0) return;
    for await (const message of this.stream.read({ live: false })) this.record(message);
    for await (const { id, body } of this.store.ns.list({ prefix: this.run.results, ...LATEST }))
      this.results.set(id, body as OnceBody);
    await this.announce();
    for (const [at, event] of this.events.entries()) {
      const together = this.events[at - 1]?.type === 'waiting' ? this.mutedUntil : [];
      if (event.type === 'waiting') this.mutedUntil = [...together, event.data.id];
    }
  }

  /** Appends the `waiting` events that the stream lacks. */
  async announce(): Promise<void> {
    const known = new Set(this.events.flatMap((event) => (event.type === 'waiting' ? event.data.id : [])));
    const asked = [...this.run.answers, ...this.run.body.questions].filter(({ id }) => !known.has(id));
    await this.append(asked.map(({ id, data }) => ({ type: 'waiting', data: { id, data } })));
  }

  /** Voids the output after the last question. Not before the handler acts, because it may call `resume`. */
  async restart(): Promise<void> {
    if (!this.needsRestart) return;
    await this.order.run('restart', async () => {
      if (!this.needsRestart) return;
      const offset = this.events.filter(({ type }) => type === 'waiting').at(-1)?.offset ?? 0;
      await this.append([{ type: 'restart', data: { offset } }]);
      this.needsRestart = false;
    });
  }

  private async emit(data: unknown, given: OutputEvent['step']): Promise<void> {
    this.throwIfInterrupted();
    const [isMuted, step] = [this.mutedUntil.length > 0, given ?? this.stepOf?.()];
    await this.restart();
    if (!isMuted) await this.append([{ type: 'output', data, step }]);
  }

  private async resume(kept: readonly OutputEvent[], stepOf: Attempt['stepOf']): Promise<void> {
    this.throwIfInterrupted();
    [this.stepOf, this.mutedUntil] = [stepOf ?? this.stepOf, []];
    const offsets = new Set(kept.map(({ offset }) => offset));
    const voided = validOutput(this.events).find(({ offset }) => !offsets.has(offset));
    if (!voided && !this.needsRestart) return;
    const offset = voided ? voided.offset - 1 : this.events.length;
    const repeated = kept
      .filter((event) => event.offset > offset)
      .map(({ type, data, step }) => ({ type, data, step }));
    await this.append([{ type: 'restart', data: { offset } }, ...repeated]);
    this.needsRestart = false;
  }

  private async once(
    name: string,
    call: (key: string) => unknown,
    { repeat = true }: OnceOptions = {},
  ): Promise<unknown> {
    const key = this.run.onceKey(checkedName('name of a step', name));
    const id = this.run.results + key;
    const save = async (body: OnceBody): Promise<unknown> => {
      const stored = await this.store.ns.put({
        id,
        type: RESULT,
        tags: { thread: this.run.body.thread },
        body,
      });
      this.results.set(id, stored.body as OnceBody);
      return (stored.body as OnceBody).value;
    };
    return this.order.run(key, async () => {
      this.throwIfInterrupted();
      await this.restart();
      const known = this.results.get(id);
      if (known && 'value' in known) return known.value;
      if (!repeat) {
        if (known) throw new OnceInterruptedError(name, key);
        await save({ name });
        this.throwIfInterrupted();
      }
      return save({ name, value: (await call(key)) ?? null });
    });
  }

  private ask(questionId: string, data: unknown): unknown {
    const answer = this.run.answers.find(({ id }) => id === questionId);
    if (answer) {
      if (this.mutedUntil.includes(questionId)) this.mutedUntil = [];
      return answer.value;
    }
    jsonBytes(data);
    if (!this.questions.has(checkedName('id of a question', questionId)))
      this.questions.set(questionId, data);
    return this.throwIfInterrupted();
  }

  private interruption(text: string): Error {
    return new RunInterrupted(`run ${JSON.stringify(this.run.body.id)} ${text}`);
  }

  /** The appends of one moment share a request. */
  private async append(messages: readonly Message[]): Promise<void> {
    await Promise.all(messages.map((message) => this.stream.append(message)));
    for (const message of messages) this.record(message);
  }

  private record(message: Message): void {
    this.events.push({ offset: this.events.length + 1, ...message } as RunEvent);
  }
}
