import {
  type AttemptEnd,
  RUN_IDS,
  type RunReport,
  type SleepStart,
  type WaitEnd,
  type WorkerSettings,
} from '#contracts';
import type { SeededStream } from './random';
import type { RunClient } from './run-client';
import { idsOfMessages, type RunBody, type RunEvent, runsIn, type Step } from './run-rules';

const DIES_SHARE = 0.05;
const FAILS_SHARE = 0.05;
const REPEATS_SHARE = 0.2;
const STAYS_SHARE = 0.8;

const CHILD = JSON.stringify([
  ['emit', 'c0'],
  ['once', 'c1'],
  ['ask', 'c2'],
]);

interface Result {
  readonly name: string;
  readonly kind?: string;
  readonly value: unknown;
}

export interface RunWorkerOptions {
  readonly name: string;
  readonly client: RunClient;
  readonly random: SeededStream;
  readonly settings?: Partial<WorkerSettings>;
  /** Called when a claim has reached the worker. */
  readonly onStarted?: (run: RunBody) => void;
  /** Called when the result of an effect or a take is acknowledged. */
  readonly onStored: (ns: string, run: RunBody, effect: string, value: string) => void;
  /** Called when a handler continues after a wait, without a replay. */
  readonly onResumed: () => void;
}

/** One pass through the script of a claimed run. Each step returns whether the attempt continues. */
export class RunAttempt {
  private readonly results = new Map<string, unknown>();
  private restart: readonly RunEvent[] = [];
  private mutedUntil: string | undefined;
  private eventCount = 0;
  private seq = 0;
  /** Whether the last report has left the run idle, because of `max_running`. */
  private isHeldBack = false;
  /** The messages in the response to the last report. */
  private messagesJson: string | undefined;

  constructor(
    private readonly options: RunWorkerOptions,
    private readonly ns: string,
    private readonly run: RunBody,
    private readonly token: number,
  ) {}

  async follow(): Promise<void> {
    this.options.onStarted?.(this.run);
    await this.readJournal();
    for (const step of this.run.input) if (!(await this.take(step))) return;
    await this.end({ type: 'done', outputJson: JSON.stringify(Object.fromEntries(this.results)) });
  }

  private async readJournal(): Promise<void> {
    const { ns, run } = this;
    const { client } = this.options;
    const events = await client.events(ns, run.key);
    for (const { body } of await client.objects(ns, `${RUN_IDS.result}${run.key}/`)) {
      const { name, kind, value } = body as Result;
      if (kind !== 'error') this.results.set(name, kind === 'messages' ? idsOfMessages(value).join() : value);
    }
    const offset = run.last_wait?.offset ?? events.map(({ type }) => type).lastIndexOf('waiting') + 1;
    this.mutedUntil =
      run.last_wait?.place ?? (events[offset - 1]?.data as { readonly id: string } | undefined)?.id;
    this.eventCount = events.length + Number(run.restart);
    if (run.restart) this.restart = [{ type: 'restart', data: { offset } }];
  }

  private async take([kind, name, topic]: Step): Promise<boolean> {
    if (this.options.random.chance(FAILS_SHARE))
      return this.end({ type: 'retry', error: 'a scripted failure' });
    if (kind === 'emit')
      return this.mutedUntil !== undefined || this.report({}, [{ type: 'output', data: name }]);
    if (name === this.mutedUntil) this.mutedUntil = undefined;
    if (this.results.has(name) || isClosed(this.run, name)) return true;
    if (kind === 'once') return this.once(name);
    if (kind === 'take') return this.takeMessages(name, topic);
    if (kind === 'receive') {
      const delayMs = this.options.random.pick([undefined, 150]);
      return this.start('sleep', name, { receives: true, topic, delayMs });
    }
    return kind === 'ask' ? this.ask(name) : this.start(kind, name);
  }

  private async once(name: string): Promise<boolean> {
    const value = `${this.options.name} ${this.token}`;
    if (!(await this.report({ results: [{ name, valueJson: JSON.stringify(value) }] }))) return false;
    this.results.set(name, value);
    this.options.onStored(this.ns, this.run, name, value);
    return true;
  }

  private async takeMessages(name: string, topic: string | undefined): Promise<boolean> {
    if (!(await this.report({ take: { name, topic } }))) return false;
    const ids = idsOfMessages(JSON.parse(this.messagesJson ?? 'null')).join();
    this.results.set(name, ids);
    this.options.onStored(this.ns, this.run, name, ids);
    return true;
  }

  private ask(id: string): Promise<boolean> {
    const timeoutMs = this.options.random.pick([undefined, 200]);
    return this.wait(id, { questions: [{ id, dataJson: '1', timeoutMs }] });
  }

  private async start(
    type: 'sleep' | 'child',
    name: string,
    sleep?: Omit<SleepStart, 'type' | 'name'>,
  ): Promise<boolean> {
    const start = { type, name, delayMs: 150, inputJson: CHILD, ...sleep };
    const reopens = type === 'sleep' && this.listener !== undefined && this.options.random.chance(0.3);
    const starts = reopens ? [start, { type: 'close_sleep', name } as const, start] : [start];
    if (!(await this.report({ starts }))) return false;
    return this.wait(name, { questions: [], [type === 'sleep' ? 'sleeps' : 'children']: [name] });
  }

  /** Stays for a while if it can. Without an outcome by then, the handler is suspended or handed over. */
  private async wait(place: string, waits: Omit<WaitEnd, 'type'>): Promise<boolean> {
    const { random, client, onResumed } = this.options;
    const { questions } = waits;
    const suspend = (wakesOnEachAnswer?: true): Promise<boolean> =>
      this.end({ type: 'wait', offset: this.eventCount, place, wakesOnEachAnswer, ...waits });
    if (this.listener === undefined) return suspend();
    if (!(await this.report({ stay: { isIdle: true, questions, offset: this.eventCount, place } })))
      return false;
    if (!this.run.questions.some(({ id }) => id === place)) this.eventCount += questions.length;
    while (random.chance(STAYS_SHARE)) {
      await client.pause(100);
      if (!(await this.hasOutcome(place))) continue;
      const isResumed = await this.report({ stay: { isIdle: false, questions: [] } });
      if (isResumed && this.isHeldBack) return this.end({ type: 'hand_over' });
      if (isResumed) onResumed();
      return isResumed;
    }
    if (random.chance(0.5)) return suspend(true);
    // Only an outcome ends the long delay within a simulation.
    return this.end({ type: 'hand_over', delayMs: random.pick([0, 50, 1e7]) });
  }

  /** Reads the objects that the watch of a worker would deliver. */
  private async hasOutcome(name: string): Promise<boolean> {
    const { key } = this.run;
    const objects = await this.options.client.objects(this.ns);
    const heard = objects.filter(({ tags }) => tags['listener'] === this.listener);
    return (
      runsIn(heard).some((run) => run.key === key && isClosed(run, name)) ||
      heard.some(({ id, body }) => id.startsWith(RUN_IDS.result + key) && (body as Result).name === name)
    );
  }

  private get listener(): string | undefined {
    return this.run.stay?.listener;
  }

  private async end(end: AttemptEnd): Promise<false> {
    await this.report({ end });
    return false;
  }

  private async report(fields: Partial<RunReport>, events: readonly RunEvent[] = []): Promise<boolean> {
    const { client, random } = this.options;
    const eventsJson = [...this.restart, ...events].map((event) => `${JSON.stringify(event)},`).join('');
    this.restart = [];
    this.eventCount += events.length;
    const reports = [
      { id: this.run.id, token: this.token, seq: this.seq++, eventsJson, results: [], ...fields },
    ];
    const action = { type: 'report', reports, limitBytes: 1e6 } as const;
    if (random.chance(REPEATS_SHARE)) await client.act(this.ns, action);
    const outcome = await client.act(this.ns, action);
    const result = outcome?.kind === 'done' ? outcome.results[0] : undefined;
    const [reported] =
      result?.kind === 'call' && result.outcome.kind === 'done' ? result.outcome.results : [];
    this.isHeldBack = reported?.kind === 'reported' && reported.isHeldBack === true;
    this.messagesJson = reported?.kind === 'reported' ? reported.messagesJson : undefined;
    return reported !== undefined && !random.chance(DIES_SHARE);
  }
}

/** Whether a question has an answer, or has timed out. */
function isClosed({ answers, unanswered = [] }: RunBody, question: string): boolean {
  return [...answers, ...unanswered].some(({ id }) => id === question);
}
