// The waits of a handler: for an answer, a time or a child. One that is not over ends the attempt.
import { ChildRunError, QuestionTimeoutError, RunFailed } from '../errors.js';
import { jsonBytes } from '../streams/content.js';
import { wait } from '../transport/waiting.js';
import { beginningOf } from '../unicode.js';
import type { AskOptions, ChildOptions } from './context.js';
import type { AttemptParts, Effects } from './effects.js';
import type { AttemptEnd, WaitStart } from './outbox.js';
import { canonicalJson } from './output.js';
import { placeOf } from './past.js';
import type { StoredQuestion } from './routes.js';
import { checkedName, checkedSeconds, type Run, type RunAnswer } from './run.js';

/** A run fails if the data of a question changes this often in a row. */
const REPEATS = 5;
/** The id of a repeated question has room for its suffix. */
const REPEATED_NAME_BYTES = 240;
/** A wait ends the attempt when the other branches have been idle for this long; longer if one of them was woken. */
const IDLE_MS = 20;
const WOKEN_IDLE_MS = 250;

export class Waits {
  /** The questions of earlier attempts and of this one. */
  private readonly known: StoredQuestion[];
  private readonly returned = new Map<string, RunAnswer>();
  private readonly reached = new Set<StoredQuestion>();
  private readonly open = { question: new Set<string>(), sleep: new Set<string>(), child: new Set<string>() };
  /** The places of the waits that the server had before this attempt. */
  private readonly earlier: ReadonlySet<string>;
  private firstPlace: string | undefined;
  private idleMs = IDLE_MS;
  private latestMs = Infinity;
  private postponed: Promise<void> | undefined;

  constructor(
    private readonly parts: AttemptParts,
    private readonly effects: Effects,
  ) {
    const { run, unanswered } = parts.claimed;
    this.known = [...run.answers, ...unanswered, ...run.questions];
    this.earlier = new Set(run.waits_for.map(({ type, name }) => placeOf(type as 'sleep', name ?? '')));
  }

  /** The end of an attempt that waits. */
  get end(): Omit<AttemptEnd & { type: 'wait' }, 'offset'> | undefined {
    const { question, sleep, child } = this.open;
    const questions = this.known.filter(({ id }) => question.has(id));
    if (this.firstPlace === undefined) return undefined;
    return {
      ...{ type: 'wait', sleeps: [...sleep], children: [...child], place: this.firstPlace },
      questions: questions.map(({ id, data, name, repeats, timeout_seconds }) => ({
        ...{ id, data, name, repeats, timeout_seconds },
      })),
    };
  }

  answerOf(name: string): RunAnswer | undefined {
    return this.returned.get(name) ?? this.parts.claimed.run.answers.find(({ id }) => id === name);
  }

  async ask(name: string, given: unknown, { timeoutSeconds }: AskOptions = {}): Promise<unknown> {
    const { activity, past, reports } = this.parts;
    checkedName('id of a question', name);
    jsonBytes(given);
    const { data } = reports.asStored({ data: given });
    const named = this.known.filter((one) => (one.name ?? one.id) === name);
    const json = canonicalJson(data);
    const question =
      named.find((one) => canonicalJson(one.data ?? null) === json) ??
      this.newQuestion(
        { id: name, data, timeout_seconds: checkedSeconds('timeoutSeconds', timeoutSeconds) },
        named,
      );
    const at = named.includes(question) ? named.indexOf(question) : named.length;
    for (const one of [...named.slice(Math.max(0, at - (question.repeats ?? 0)), at), question]) {
      this.reached.add(one);
      past.reach(placeOf('question', one.id));
    }
    if (!('value' in question) && !question.timed_out) {
      // An open question of an earlier attempt must not keep a woken branch from its work.
      if (!this.earlier.has(placeOf('question', question.id))) activity.end('waits');
      return this.waitFor('question', question.id);
    }
    await this.pass(placeOf('question', question.id));
    if (question.timed_out) throw new QuestionTimeoutError(question.id);
    this.returned.set(name, question as RunAnswer);
    return (question as RunAnswer).value;
  }

  async sleep(name: string, seconds: number): Promise<void> {
    const start = { type: 'sleep', name: checkedName('name of a sleep', name), seconds } as const;
    checkedSeconds('seconds', seconds ?? NaN);
    await this.outcomeOf(start);
  }

  async call(
    name: string,
    input: unknown,
    { agent, metadata, timeoutSeconds }: ChildOptions = {},
  ): Promise<unknown> {
    jsonBytes(input);
    const start = this.parts.reports.asStored({
      ...{ type: 'child', name: checkedName('name of a child', name), input, metadata },
      agent: agent === undefined ? undefined : checkedName('agent', agent),
      timeout_seconds: checkedSeconds('timeoutSeconds', timeoutSeconds, 0.001),
    } as WaitStart);
    const child = (await this.outcomeOf(start)) as Pick<Run, 'id' | 'status' | 'output' | 'error'>;
    if (child.status !== 'done') throw new ChildRunError(name, child);
    return child.output;
  }

  private newQuestion(asked: StoredQuestion, named: readonly StoredQuestion[]): StoredQuestion {
    const { activity, past, warn } = this.parts;
    const [{ id: name, data }, last] = [asked, named.at(-1)];
    let id = name;
    for (let number = 2; this.known.some((one) => one.id === id); number++)
      id = `${beginningOf(name, REPEATED_NAME_BYTES)}.${number}`;
    const repeats = last && !this.reached.has(last) ? (last.repeats ?? 0) + 1 : 0;
    if (repeats > 0) {
      const [before, now] = [last?.data, data].map((one) => canonicalJson(one ?? null).slice(0, 500));
      const change = `the data of question ${JSON.stringify(name)} has changed from ${before} to ${now}`;
      const advice = 'compute data that varies, such as a time, within once';
      if (repeats > REPEATS)
        throw activity.fail(new RunFailed(`${change}, ${repeats} times in a row; ${advice}`));
      warn(`${change}, so it is asked again as ${JSON.stringify(id)}; ${advice}`);
    } else past.noteNews();
    const question = id === name ? asked : { ...asked, id, name, repeats };
    this.known.push(question);
    return question;
  }

  private async outcomeOf(start: WaitStart): Promise<unknown> {
    const { activity, output, past, reports } = this.parts;
    const place = placeOf(start.type, start.name);
    const result = past.results.get(place);
    activity.throwIfInterrupted();
    past.reach(place);
    if (result) return this.pass(place).then(() => result.value);
    if (!this.earlier.has(place)) {
      const confirming = this.effects.confirmErrors();
      if (confirming) await confirming;
      // Beside a question, it starts too. But not in the handler of that interruption.
      if (!activity.mayStart() && (activity.ending !== 'waits' || activity.hasThrown))
        return activity.refuse();
      output.restart();
      const started = reports.start(start);
      if (start.type === 'sleep')
        this.latestMs = Math.min(this.latestMs, performance.now() + start.seconds * 1_000);
      // Another branch may end the attempt first.
      this.open[start.type].add(start.name);
      await started.catch((error: unknown) => {
        this.open[start.type].delete(start.name);
        throw error;
      });
      past.noteNews();
    }
    return this.waitFor(start.type, start.name);
  }

  private async pass(place: string): Promise<void> {
    await this.parts.output.reach(place);
    await this.effects.confirmErrors();
  }

  private async waitFor(type: keyof Waits['open'], name: string): Promise<never> {
    const { activity, output } = this.parts;
    const place = placeOf(type, name);
    this.open[type].add(name);
    this.firstPlace ??= place;
    void output.reach(place);
    if (this.earlier.has(place)) this.idleMs = WOKEN_IDLE_MS;
    for (let { scope } = activity; scope; scope = scope.parent) scope.postponed += 1;
    if (!activity.ending) await (this.postponed ??= this.untilIdle());
    return activity.refuse();
  }

  private async untilIdle(): Promise<void> {
    const { activity, reports } = this.parts;
    for (let [steps, sinceMs] = [NaN, 0]; !activity.ending; await wait(IDLE_MS / 2)) {
      const nowMs = performance.now();
      if (activity.steps !== steps || activity.isWorking || reports.isBusy)
        [steps, sinceMs] = [activity.steps, nowMs];
      if (nowMs >= Math.min(sinceMs + this.idleMs, this.latestMs)) return activity.end('waits');
    }
  }
}
