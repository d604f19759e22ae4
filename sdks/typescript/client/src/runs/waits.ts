// The waits of a handler: for an answer, a time or a child. One that is not over ends the attempt.
import { ChildRunError, QuestionTimeoutError, RunFailed } from '../errors.js';
import { jsonBytes } from '../streams/content.js';
import { wait } from '../transport/waiting.js';
import { beginningOf } from '../unicode.js';
import type { AskOptions, ChildOptions } from './context.js';
import type { AttemptParts } from './effects.js';
import type { AttemptEnd, WaitStart } from './outbox.js';
import { canonicalJson } from './output.js';
import { placeOf } from './past.js';
import type { StoredQuestion, StoredResult } from './routes.js';
import { checkedName, checkedSeconds, type Run, type RunAnswer } from './run.js';

/** A run fails if the data of a question changes this often in a row. */
const REPEATS = 5;
/** The id of a repeated question has room for its suffix. */
const REPEATED_NAME_BYTES = 240;
/**
 * A wait ends the attempt when the other branches have been idle for a time. That is short if the wait is new, and longer
 * if the run was woken for another branch. Children wake it again, but a timer or an answer doesn't.
 */
const IDLE_MS = { new: 20, children: 250, woken: 3_000 };
const POLL_MS = 10;

type WaitType = 'question' | 'sleep' | 'child';

export class Waits {
  /** The attempt has ended after a short idle time, so a branch may only have been slow. */
  wasImpatient = false;
  /** The questions of earlier attempts and of this one. */
  private readonly known: StoredQuestion[];
  private readonly returned = new Map<string, RunAnswer>();
  private readonly reached = new Set<StoredQuestion>();
  /** By place, the waits that have begun in this attempt and are not over. */
  private readonly open = new Map<string, { readonly type: WaitType; readonly name: string }>();
  /** By place, the waits that the server had before this attempt, with the local times at which they end. */
  private readonly earlier = new Map<string, number>();
  private readonly started = new Map<string, number>();
  private readonly postponed = new Map<() => void, number>();

  constructor(private readonly parts: AttemptParts) {
    const { run, unanswered } = parts.claimed;
    this.known = [...run.answers, ...unanswered, ...run.questions];
    const offsetMs = performance.now() - Date.parse(run.updated_at);
    for (const { type, name, until } of run.waits_for)
      this.earlier.set(
        placeOf(type as WaitType, name ?? ''),
        type === 'sleep' ? Date.parse(until ?? '') + offsetMs : Infinity,
      );
  }

  /** The end of an attempt that waits. */
  get end(): Omit<AttemptEnd & { type: 'wait' }, 'offset'> | undefined {
    const [place] = this.open.keys();
    if (place === undefined) return undefined;
    const namesOf = (wanted: WaitType): string[] =>
      [...this.open.values()].flatMap(({ type, name }) => (type === wanted ? name : []));
    return {
      ...{ type: 'wait', sleeps: namesOf('sleep'), children: namesOf('child'), place },
      questions: this.known
        .filter(({ id }) => this.open.has(placeOf('question', id)))
        .map(({ id, data, name, repeats, timeout_seconds }) => ({
          id,
          data,
          name,
          repeats,
          timeout_seconds,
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
    const found = named.find((one) => canonicalJson(one.data ?? null) === json);
    if (!found && this.isInCatch) return activity.refuseWork();
    const question =
      found ??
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
      return this.waitFor('question', question.id, Infinity);
    }
    await this.pass(placeOf('question', question.id), question);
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

  /** The handler has caught an interruption, and may mistake it for a timeout or the failure of a child. */
  private get isInCatch(): boolean {
    const { activity } = this.parts;
    const canFail = ({ type, name }: { readonly type: WaitType; readonly name: string }): boolean =>
      type !== 'question' ||
      this.known.some((one) => one.id === name && (one.until ?? one.timeout_seconds) !== undefined);
    return activity.hasThrown && !activity.mayStart() && [...this.open.values()].some(canFail);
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
    const { activity, output, past, errors, reports } = this.parts;
    const { type, name } = start;
    const place = placeOf(type, name);
    const result = past.results.get(place);
    activity.throwIfInterrupted();
    past.reach(place);
    if (result) return this.pass(place, result).then(() => result.value);
    if (this.earlier.has(place)) return this.waitFor(type, name, this.earlier.get(place) as number);
    const confirming = errors.confirm();
    if (confirming) await confirming;
    // Beside a question, it starts too. But not in the handler of that interruption.
    if (!activity.mayStart() && (activity.ending !== 'waits' || activity.hasThrown))
      return activity.refuseWork();
    output.restart();
    // Another branch may end the attempt before the start is stored.
    this.open.set(place, start);
    await reports.start(start).catch((error: unknown) => {
      this.open.delete(place);
      throw error;
    });
    past.noteNews();
    const dueMs = start.type === 'sleep' ? performance.now() + start.seconds * 1_000 : Infinity;
    this.started.set(place, Math.min(dueMs, this.started.get(place) ?? Infinity));
    return this.waitFor(type, name, this.started.get(place) as number);
  }

  private async pass(place: string, outcome: Pick<StoredResult, 'order'>): Promise<void> {
    const { past, output, errors } = this.parts;
    await past.turnOf(outcome);
    await output.reach(place);
    await errors.confirm();
  }

  /** Returns only for a sleep that ends while other branches keep the attempt alive. */
  private async waitFor(type: WaitType, name: string, dueMs: number): Promise<void> {
    const { activity, output } = this.parts;
    const place = placeOf(type, name);
    this.open.set(place, { type, name });
    void output.reach(place);
    activity.postpone(1);
    if (!activity.ending) {
      await new Promise<void>((resolve) => {
        if (this.postponed.set(resolve, dueMs).size === 1) void this.poll();
      });
    }
    activity.postpone(-1);
    if (activity.ending) return activity.refuse();
    this.open.delete(place);
    await this.pass(place, { order: Infinity });
  }

  private async poll(): Promise<void> {
    const { activity, reports, claimed } = this.parts;
    for (let [steps, sinceMs] = [NaN, 0]; this.postponed.size > 0;) {
      await wait(POLL_MS);
      const nowMs = performance.now();
      if (activity.steps !== steps || activity.isWorking || reports.isBusy)
        [steps, sinceMs] = [activity.steps, nowMs];
      const open = [...this.open];
      const hasOnlyChildren = !claimed.restart && open.every(([, { type }]) => type === 'child');
      const kind = open.some(([place]) => !this.earlier.has(place))
        ? 'new'
        : hasOnlyChildren
          ? 'children'
          : 'woken';
      if (!activity.ending && nowMs >= sinceMs + IDLE_MS[kind]) {
        this.wasImpatient = kind !== 'woken';
        activity.end('waits');
      }
      for (const [resolve, dueMs] of this.postponed)
        if ((activity.ending || dueMs <= nowMs) && this.postponed.delete(resolve)) resolve();
    }
  }
}
