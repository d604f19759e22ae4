// The calls of `once`: their functions, and their stored results and errors.
import { OnceInterruptedError, RunFailed, RunInterrupted } from '../errors.js';
import { jsonBytes } from '../streams/content.js';
import { Sha256 } from '../streams/digest.js';
import { wait } from '../transport/waiting.js';
import type { OnceOptions } from './context.js';
import type { OvertakenResults } from './fallbacks/overtaken-results.js';
import { ignoreIfUnhandled } from './fallbacks/unhandled-interruptions.js';
import { placeOf } from './journal.js';
import { rangesOf } from './output.js';
import { Pacing } from './pacing.js';
import type { AttemptParts } from './parts.js';
import type { ReplayHints, StoredResult } from './routes.js';
import { checkedName } from './run.js';
import type { Effect } from './scopes.js';
import { causesOf, rebuiltError, type StoredError, storedError } from './stored-errors.js';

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
  readonly pacingHints: ReplayHints;
}

export class Effects {
  readonly pacing: Pacing;
  private readonly counts = new Map<string, number>();
  private readonly returned = new Set<string>();
  /** The names of the functions that this attempt has called. */
  private readonly called = new Set<string>();
  /** By the numbers of their calls: the errors as they are stored, and as the handler gets them. */
  private readonly storedErrors = new Map<number, StoredResult>();
  private readonly thrown = new Map<number, unknown>();

  constructor(
    private readonly parts: AttemptParts,
    private readonly overtaken: OvertakenResults,
    private readonly beforeEffect: () => Promise<void> | undefined,
  ) {
    this.pacing = new Pacing(parts.journal);
  }

  /** Passes the outcomes of earlier attempts to the replay machine. */
  begin(): void {
    const { driver, journal } = this.parts;
    this.pacing.begin();
    for (const [place, result] of journal.results) {
      const { kind, order = 0, replay } = result;
      if (!('value' in result) || kind === 'sleep' || kind === 'child') continue;
      const error = kind && (replay?.tentative ? 'tentative' : 'final');
      driver.send({ type: 'outcome', place, order, error });
    }
  }

  async once(name: string, work: OnceCall['work'], options: OnceOptions = {}): Promise<unknown> {
    const { driver, journal, output } = this.parts;
    const { lane, rule, task } = driver.position;
    const { effects } = driver.scopes;
    checkedName('name of a step', name);
    if (effects.some((effect) => effect.name === name)) {
      const problem = `once(${JSON.stringify(name)}) is called within its own function`;
      throw driver.fail(new RunFailed(`${problem}; give each effect its own name`));
    }
    const id = driver.nextId();
    const startMs = performance.now();
    const follows = this.pacing.takeUnheeded();
    const pacingHints: ReplayHints = {
      ...(follows && { follows }),
      ...(effects.length > 0 && { inner: true }),
    };
    const call = {
      ...options,
      id,
      name,
      work,
      task,
      pacingHints,
      number: this.nextNumber(name, effects, task),
    };
    const place = placeOf('once', name);
    const errorPlace = placeOf('error', name, call.number);
    output.restart();
    journal.reach(place, effects);
    const turn = this.overtaken.turnOf(
      (journal.results.get(errorPlace) ?? journal.results.get(place))?.replay,
    );
    if (turn) await driver.hold(turn);
    const delayMs = this.pacing.reach(name);
    if (delayMs > 0) await driver.hold(() => wait(delayMs, driver.signal));

    const event = { id, kind: 'once', name, place, errorPlace, lane, rule } as const;
    const outcome = await driver.call(event, () => this.perform(call));
    const stored = journal.results.get(outcome) as StoredResult;
    if (outcome === place && this.called.has(name) && !driver.isResumed)
      this.pacing.addResult({ name, ms: Math.ceil(performance.now() - startMs) });
    if (outcome === place) return this.valueOf(stored);
    if (!this.thrown.has(id)) this.thrown.set(id, this.rebuild(call, stored));
    throw this.thrown.get(id);
  }

  /** Returns the calls whose errors have caused an error. */
  callsBehind(error: unknown): readonly number[] {
    const causes = causesOf(error);
    return [...this.thrown].flatMap(([id, thrown]) => (causes.includes(thrown) ? id : []));
  }

  keepError(id: number, tentative: boolean): void {
    const error = this.storedErrors.get(id);
    if (error) this.parts.journal.setError({ ...error, replay: { ...error.replay, tentative } });
  }

  dropError(id: number): void {
    const error = this.storedErrors.get(id);
    if (error) this.parts.journal.setError({ name: error.name, call: error.call });
  }

  private async perform(call: OnceCall): Promise<void> {
    const { driver, journal } = this.parts;
    const { id, name, number, task, pacingHints } = call;
    if (!driver.isResumed && this.pacing.mustStartOver(name)) {
      driver.send({ type: 'repeat', id });
      return driver.send({ type: 'finish', id });
    }
    const key = this.keyOf(name);
    const effect: Effect = { name, path: `${number}.${key.slice(0, 8)}.`, output: [], nested: new Set() };
    const overtaking = this.overtaken.observe(effect.nested);
    try {
      const outcome = await this.outcomeOf(call, key, effect);
      // The function may have caught its interruption, so its result doesn't count.
      if (driver.isClosed) return;
      if (driver.owesCalls(effect.path)) return driver.send({ type: 'finish', id });
      const replay = this.hintsOf(effect, { ...overtaking(), ...pacingHints });
      if ('value' in outcome) {
        jsonBytes(outcome.value);
        await this.store({ name, value: outcome.value, replay });
        journal.noteNews();
        return driver.send({ type: 'finish', id, outcome: { place: placeOf('once', name) } });
      }
      const causes = this.callsBehind(outcome.error);
      const value = storedError(outcome.error);
      this.thrown.set(id, outcome.error);
      this.storedErrors.set(id, { name, call: number, value, replay: { ...replay, task } });
      driver.send({
        type: 'finish',
        id,
        causes,
        outcome: { place: placeOf('error', name, number), error: 'new' },
      });
    } catch (cause) {
      const problem = `the result of step ${JSON.stringify(name)} can't be stored`;
      driver.fail(new RunFailed(`${problem}. ${STORE_A_FILE}`, { cause }));
      driver.send({ type: 'finish', id });
    }
  }

  private async outcomeOf(
    { id, name, work, repeat = true }: OnceCall,
    key: string,
    effect: Effect,
  ): Promise<{ readonly value: unknown } | { readonly error: unknown }> {
    const { driver, journal } = this.parts;
    if (!repeat && journal.results.has(placeOf('once', name)))
      return { error: new OnceInterruptedError(name, key) };
    this.called.add(name);
    await Promise.all([journal.save(), this.beforeEffect(), repeat || this.store({ name })]);
    try {
      driver.throwIfInterrupted();
      if (driver.isClosed) await driver.untilInterrupted();
      return { value: (await driver.scopes.within({ id, effect }, () => work(key))) ?? null };
    } catch (error) {
      return { error };
    }
  }

  /** The handler gets the value as a later attempt will. */
  private async store(result: StoredResult): Promise<void> {
    const { journal, reports } = this.parts;
    const stored = reports.asStored(result);
    await reports.result(stored);
    journal.results.set(placeOf('once', result.name), stored);
  }

  private hintsOf(effect: Effect, overtaking: ReplayHints): ReplayHints | undefined {
    this.parts.output.releaseHeld();
    const hints = {
      ...(effect.output.length > 0 && { output: rangesOf(effect) }),
      ...(effect.nested.size > 0 && { nested: [...effect.nested] }),
      ...overtaking,
    };
    return Object.keys(hints).length > 0 ? hints : undefined;
  }

  private valueOf({ name, value, replay }: StoredResult): unknown {
    if (this.returned.has(name))
      this.parts.warn(
        `once(${JSON.stringify(name)}) returns its first result again; give each effect its own name`,
      );
    else if (!this.called.has(name)) this.skip(replay);
    this.returned.add(name);
    return value;
  }

  /** Repeats the output and the nested steps of a function that is not called again. */
  private skip({ output: ranges = [], nested = [] }: ReplayHints = {}): void {
    const { driver, journal, output } = this.parts;
    const { effects } = driver.scopes;
    output.repeat(ranges, effects);
    for (const place of nested) {
      journal.skipped.add(place);
      journal.reach(place, effects);
      if (output.reach(place)) output.passLastWait(place);
    }
  }

  private rebuild({ id, name, repeat = true, errors = [] }: OnceCall, stored: StoredResult): unknown {
    const { driver, warn } = this.parts;
    this.storedErrors.set(id, stored);
    this.skip(stored.replay);
    return rebuiltError(stored.value as StoredError, errors, (missing) => {
      const problem = `step ${JSON.stringify(name)} has failed in an earlier attempt, and ${missing} can't be rebuilt`;
      const advice =
        'catch it within the function and return a JSON value, or pass a missing class in the option errors';
      if (!repeat || this.hasEffectAfter(stored)) return driver.fail(new RunFailed(`${problem}; ${advice}`));
      warn(`${problem}, so its function is called again with the same key; ${advice}`);
      driver.send({ type: 'repeat', id });
      return ignoreIfUnhandled(new RunInterrupted(problem));
    });
  }

  /** Whether an effect or a child may have started because of an error. */
  private hasEffectAfter(error: StoredResult): boolean {
    const { claimed, journal } = this.parts;
    const isLater = (result: StoredResult): boolean => {
      const isEffect = result.kind === 'error' ? 'value' in result : result.kind !== 'sleep';
      const isOwn = result.name === error.name && result.call === error.call;
      return isEffect && !isOwn && (result.order ?? Infinity) > (error.order ?? 0);
    };
    const followers = journal.orderNotes.filter(
      ({ required }) => required?.after?.split('\n')[0] === placeOf('once', error.name),
    );
    return (
      this.called.size > 0 ||
      claimed.run.waits_for.some(({ type }) => type === 'child') ||
      followers.some(({ call }) => /^(once|child) /.test(call)) ||
      [...journal.results.values()].some(isLater)
    );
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

  private keyOf(name: string): string {
    const digest = new Sha256();
    digest.update(new TextEncoder().encode(`${this.parts.claimed.once_key}/${name}`));
    return digest.digest().slice(0, 32);
  }
}
