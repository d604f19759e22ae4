// The waits of a handler: for an answer, a time, a child or messages.
import { ChildRunError, QuestionTimeoutError } from '../../../errors.js';
import { jsonBytes } from '../../../streams/content.js';
import type { AskOptions, ChildOptions } from '../../context.js';
import { placeOf, placeOfResult, placesOfWaits } from '../journal.js';
import type { WaitStart } from '../../protocol/outbox.js';
import type { AttemptParts } from '../parts.js';
import { canonicalJson } from '../output/output-set.js';
import type { EarlierSteps } from './earlier-steps.js';
import { Questions } from './questions.js';
import type { Cause, Outcomes, StoredNote, StoredQuestion } from '../../protocol/routes.js';
import { checkedDelay, checkedName, checkedSeconds, digestOf, type Run, type RunAnswer } from '../../run.js';
import { SleepEnds } from './sleep-ends.js';
import { SleepRounds } from './sleep-rounds.js';

type WaitKind = 'question' | 'sleep' | 'child';
type Child = Pick<Run, 'id' | 'status' | 'output' | 'error'>;

interface Wait {
  readonly kind: WaitKind;
  /** Its name on the server, and the one that is the same in every attempt. */
  readonly name: string;
  readonly callName: string;
  /** A question has no start; it opens with the next report of the attempt's state. */
  readonly start?: WaitStart;
  readonly suspends?: boolean | undefined;
  /** It is stored together with the start. */
  readonly note?: StoredNote | undefined;
}

export class Waits {
  readonly questions: Questions;
  readonly sleepEnds = new SleepEnds();
  /** The values of the answers so far. */
  readonly answers: Map<string, unknown>;
  /** The place of the wait that the handler has reached last. */
  lastPlace: string | undefined;
  /** The errors of failed children and timed-out questions that the handler has got. */
  readonly errors = new Map<unknown, Cause>();
  /** By the names of children: the digests of their inputs. */
  private readonly inputs = new Map<string, string>();
  private readonly reached = new Set<string>();
  /** The started waits, by the numbers of their calls. */
  private readonly open = new Map<number, Wait>();
  /** The places of the sleeps and children that the server has started. */
  private readonly started: Set<string>;
  private readonly returned = new Map<string, RunAnswer>();
  /** The ranks of the outcomes, and the highest one of the earlier attempts. */
  private readonly orders = new Map<string, number>();
  private lastStoredOrder = 0;
  /** The places of the failed children and the timed-out questions. */
  private readonly failed = new Set<string>();
  private sleepRounds: SleepRounds | undefined;

  constructor(
    private readonly parts: AttemptParts,
    private readonly earlier: EarlierSteps,
  ) {
    const { run } = parts.claimed;
    this.questions = new Questions(parts);
    this.answers = new Map(run.answers.map(({ id, value }) => [id, value]));
    this.started = placesOfWaits(run);
  }

  get rounds(): SleepRounds {
    return (this.sleepRounds ??= new SleepRounds(this.parts.journal));
  }

  /** Passes the outcomes of earlier attempts to the replay machine. */
  begin(): void {
    const { claimed, journal } = this.parts;
    this.receive({
      questions: [...claimed.run.answers, ...claimed.unanswered],
      results: [...journal.results.values()],
    });
    for (const { name, input } of journal.notesOf('child')) this.inputs.set(name, input);
    for (const order of this.orders.values()) this.lastStoredOrder = Math.max(this.lastStoredOrder, order);
  }

  receive({ questions = [], results = [] }: Outcomes): void {
    for (const [at, question] of questions.entries()) {
      const place = placeOf('question', question.id);
      const isOver = 'value' in question || question.timed_out;
      if (!isOver || this.orders.has(place)) continue;
      this.questions.set(question);
      // The answers of a run that workers of 0.2 can serve have no order, except that of their list.
      this.addOutcome(place, question.order ?? at, question.timed_out === true);
    }
    for (const result of results) {
      if (result.kind !== 'sleep' && result.kind !== 'child') continue;
      const hasFailed = result.kind === 'child' && (result.value as Child).status !== 'done';
      this.parts.journal.results.set(placeOfResult(result), result);
      this.addOutcome(placeOfResult(result), result.order ?? 0, hasFailed);
    }
  }

  namesOf(wanted: WaitKind): readonly string[] {
    return [...new Set([...this.open.values()].flatMap(({ kind, name }) => (kind === wanted ? name : [])))];
  }

  answerOf(name: string): RunAnswer | undefined {
    return (
      this.returned.get(name) ??
      (this.answers.has(name) ? (this.questions.get(name) as RunAnswer) : undefined)
    );
  }

  async ask(id: number, name: string, given: unknown, options: AskOptions = {}): Promise<unknown> {
    checkedName('id of a question', name);
    jsonBytes(given);
    const asked: StoredQuestion = this.parts.reports.asStored({
      id: name,
      data: given,
      timeout_seconds: checkedDelay('timeoutSeconds', options.timeoutSeconds),
    });
    const { lane } = this.parts.driver.position;
    const found = this.questions.reach(asked, lane);
    await this.waitFor(id, {
      kind: 'question',
      name: found.id,
      callName: found.firstId,
      suspends: options.suspend,
    });
    const question = this.questions.get(found.id);
    if (question.timed_out) {
      this.questions.noteTimeout(question.id, lane);
      throw this.failure(new QuestionTimeoutError(question.id), { kind: 'question', name: question.id });
    }
    const answer = question as RunAnswer;
    this.returned.set(name, answer);
    this.answers.set(answer.id, answer.value);
    return answer.value;
  }

  async sleep(id: number, callName: string, given: number): Promise<void> {
    const { driver } = this.parts;
    checkedName('name of a sleep', callName);
    const seconds = checkedDelay('seconds', given ?? NaN) as number;
    const name = this.rounds.begin(driver.position.lane, callName);
    await this.waitFor(id, { kind: 'sleep', name, callName, start: { type: 'sleep', name, seconds } });
    this.rounds.end(name);
  }

  /** For the server and for a replay, this wait is a sleep. */
  untilMessages(
    id: number,
    callName: string,
    start: WaitStart & { readonly type: 'receive' },
  ): Promise<void> {
    return this.waitFor(id, { kind: 'sleep', name: start.name, callName, start });
  }

  async call(id: number, name: string, input: unknown, options: ChildOptions = {}): Promise<unknown> {
    const { agent, metadata, timeoutSeconds } = options;
    jsonBytes(input);
    const start = this.parts.reports.asStored({
      type: 'child',
      name: checkedName('name of a child', name),
      input,
      metadata,
      agent: agent === undefined ? undefined : checkedName('agent', agent),
      timeout_seconds: checkedSeconds('timeoutSeconds', timeoutSeconds, 0.001),
    } as WaitStart);
    await this.waitFor(id, {
      kind: 'child',
      name,
      callName: name,
      start,
      note: this.noteOfChild(name, input),
    });
    const child = this.parts.journal.results.get(placeOf('child', name))?.value as Child;
    if (child.status !== 'done') throw this.failure(new ChildRunError(name, child), { kind: 'child', name });
    return child.output;
  }

  /** The last call that waits for a sleep was cancelled. A child runs on, and a question closes with the next report. */
  close(id: number): void {
    const { claimed, reports } = this.parts;
    const wait = this.open.get(id);
    if (wait?.kind !== 'sleep' || claimed.listener === undefined) return;
    this.started.delete(placeOf('sleep', wait.name));
    this.sleepEnds.forget(placeOf('sleep', wait.name));
    void reports.start({ type: 'close_sleep', name: wait.name });
  }

  private failure(error: Error, cause: Cause): Error {
    this.errors.set(error, cause);
    return error;
  }

  /** Returns a note for the first call with this name. A later call gets that child, whatever its own input is. */
  private noteOfChild(name: string, given: unknown): StoredNote | undefined {
    const input = digestOf(canonicalJson(given));
    const first = this.inputs.get(name);
    if (first !== undefined && first !== input)
      this.parts.warn(
        `call(${JSON.stringify(name)}) has another input than before, but returns its first child; give each child its own name`,
      );
    if (first !== undefined) return undefined;
    this.inputs.set(name, input);
    return { type: 'child', name, input, ...this.earlier.hints() };
  }

  private addOutcome(place: string, order: number, isError: boolean): void {
    if (this.orders.has(place)) return;
    this.orders.set(place, order);
    this.sleepEnds.forget(place);
    if (isError) this.failed.add(place);
    this.parts.driver.send({ type: 'outcome', place, order, error: isError ? 'final' : undefined });
  }

  private async waitFor(id: number, wait: Wait): Promise<void> {
    const { driver, journal, output, spans } = this.parts;
    const { kind, callName: name, suspends } = wait;
    const { lane, rule, task } = driver.position;
    const place = placeOf(kind, wait.name);
    const errorPlace = `refusal ${id}`;
    let refusal: unknown;
    let isOver = false;
    if (!this.reached.has(place)) this.lastPlace = place;
    this.reached.add(place);
    journal.reach(place, driver.scopes.effects);
    output.reach(place);
    spans.reachWait(place, wait.start?.type === 'receive' ? 'receive' : kind, name);

    const start = async (): Promise<void> => {
      try {
        if (!isOver) await this.start(id, wait);
        driver.send({ type: 'finish', id });
      } catch (error) {
        refusal = error;
        driver.send({ type: 'finish', id, outcome: { place: errorPlace, error: 'new' } });
      }
    };
    try {
      const isNew = kind === 'child' && this.earlier.isNew(place);
      const event = { id, kind, name, place, errorPlace, lane, rule, task, suspends, isNew };
      const outcome = await driver.call(event, start);
      spans.endWait(place, outcome === errorPlace || this.failed.has(place) ? 'failed' : 'done');
      if (outcome === errorPlace) throw refusal;
      if ((this.orders.get(place) ?? 0) >= this.lastStoredOrder) output.passLastWait(place);
    } catch (error) {
      if (!driver.isClosed) spans.cancelWait(place);
      throw error;
    } finally {
      isOver = true;
      this.open.delete(id);
    }
  }

  private async start(id: number, wait: Wait): Promise<void> {
    const { journal, output, reports, spans } = this.parts;
    const place = placeOf(wait.kind, wait.name);
    this.open.set(id, wait);
    spans.startWait(place);
    if (wait.start ? this.started.has(place) : this.questions.isAnnounced(wait.name)) return;
    output.restart();
    output.stopHolding();
    // Output under way counts as work. After it, a question can open together with the status `waiting`.
    if (!wait.start) return reports.flush();
    if (wait.note) journal.addNote(wait.note);
    const sentMs = performance.now();
    await Promise.all([journal.save(), reports.start(wait.start)]);
    // A handler that fails after a race opens its closed sleep again in each attempt. That is no progress.
    if (journal.results.has(placeOf('error', wait.name, 'closed_sleep'))) return;
    journal.noteNews();
    if (wait.start.type === 'sleep') this.sleepEnds.add(place, sentMs, wait.start.seconds);
  }
}
