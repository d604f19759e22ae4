// The calls of `once`: their results, and the errors that the handler has handled.
import { CallOrder } from '../call-order.js';
import { OnceInterruptedError, RunFailed } from '../errors.js';
import { jsonBytes } from '../streams/content.js';
import { Sha256 } from '../streams/digest.js';
import { wait } from '../transport/waiting.js';
import { type Activity, type Effect, effectsOf } from './activity.js';
import type { OnceOptions } from './context.js';
import { isRefusedContent, type Reports } from './outbox.js';
import { type Output, rangesOf } from './output.js';
import { type Past, placeOf } from './past.js';
import type { ClaimedRun, StoredResult } from './routes.js';
import { checkedName } from './run.js';
import { type ErrorClass, rebuiltError, type StoredError, storedError } from './stored-errors.js';

export const STORE_A_FILE =
  'Use a smaller JSON value. Store a file as a stream, in parts of up to 1 MiB, and return its reference: ' +
  'await ns.stream(id).create({ contentType }); for (const part of parts) await ns.stream(id).append(part); return { file: id };';

/** The objects that the parts of an attempt share. */
export interface AttemptParts {
  readonly claimed: ClaimedRun;
  readonly activity: Activity;
  readonly reports: Reports;
  readonly output: Output;
  readonly past: Past;
  readonly warn: (text: string) => void;
}

export class Effects {
  private readonly order = new CallOrder();
  private readonly calls = new Map<string, number>();
  private readonly returned = new Set<string>();
  /** Errors that the handler has got, but may not have handled. Those of an earlier attempt are `tentative`. */
  private readonly open = new Map<string, StoredResult>();
  private confirming: Promise<unknown> | undefined;

  constructor(
    private readonly parts: AttemptParts,
    private readonly errorClasses: readonly ErrorClass[],
  ) {}

  async once(name: string, call: (key: string) => unknown, options: OnceOptions = {}): Promise<unknown> {
    checkedName('name of a step', name);
    return this.order.run(name, () => this.resultOf(name, call, options));
  }

  /** The handler goes on to another effect, or past a wait. So its errors have become part of the run's past. */
  confirmErrors(): Promise<unknown> | undefined {
    if (this.open.size === 0) return this.confirming;
    const { activity, reports } = this.parts;
    const confirm = async (): Promise<void> => {
      // The caller may be a parallel branch, while the error is about to fail the attempt.
      await wait(0);
      if (activity.ending === 'ended' && !activity.scope) return;
      const errors = [...this.open.values()];
      this.open.clear();
      await Promise.all(
        errors.map((one) => reports.result({ ...one, replay: { ...one.replay, tentative: false } })),
      );
    };
    const confirming = Promise.all([this.confirming, confirm()]).finally(() => {
      if (this.confirming === confirming) this.confirming = undefined;
    });
    return (this.confirming = confirming);
  }

  /** An interrupted handler gets its open errors again. After a failure, their functions are called again. */
  end(hasFailed: boolean): void {
    for (const error of this.open.values()) {
      const { name, call, replay } = error;
      if (hasFailed !== (replay?.tentative === true)) continue;
      const result = hasFailed ? { name, call } : { ...error, replay: { ...replay, tentative: true } };
      this.parts.reports.result(result).catch(() => undefined);
    }
  }

  private async resultOf(
    name: string,
    call: (key: string) => unknown,
    { repeat = true }: OnceOptions,
  ): Promise<unknown> {
    const { activity, output, past } = this.parts;
    activity.throwIfInterrupted();
    output.restart();
    const [key, place, number] = [this.keyOf(name), placeOf('once', name), this.nextCall(name)];
    const [error, known] = [past.results.get(placeOf('error', name, number)), past.results.get(place)];
    past.reach(place);
    if (error && 'value' in error) return this.replay(error);
    if (known && 'value' in known) return this.replay(known);
    if (known && !repeat) throw new OnceInterruptedError(name, key);
    const confirming = activity.mayStart() && this.confirmErrors();
    if (confirming) await confirming;
    if (!activity.mayStart()) return activity.refuse();
    const effect: Effect = {
      path: `${number}.${key.slice(0, 8)}.`,
      output: [],
      nested: new Set(),
      isCut: false,
    };
    return activity.within(effect, async () => {
      if (!repeat) await this.store({ name });
      activity.throwIfInterrupted();
      let value: unknown;
      try {
        value = (await call(key)) ?? null;
      } catch (thrown) {
        if (!effect.isCut && !activity.reason) {
          const failed = { name, call: number, value: storedError(thrown), replay: this.notesOf(effect) };
          this.open.set(placeOf('error', name, number), failed);
        }
        throw thrown;
      }
      if (effect.isCut) return activity.refuse();
      const stored = await this.store({ name, value, replay: this.notesOf(effect) });
      this.returned.add(name);
      past.noteNews();
      return stored;
    });
  }

  /** Returns a stored result or throws a stored error, with the output and the nested steps of its function. */
  private async replay(result: StoredResult): Promise<unknown> {
    const { activity, output, past, warn } = this.parts;
    const { name, call, value, replay } = result;
    if (call === undefined && this.returned.has(name)) {
      warn(`once(${JSON.stringify(name)}) returns its first result again; give each effect its own name`);
      return value;
    }
    output.repeat(replay?.output ?? [], activity.scope);
    for (const place of replay?.nested ?? []) past.reach(place);
    if (call === undefined) this.returned.add(name);
    const caughtUp = replay?.nested?.map((place) => output.reach(place)).find(Boolean);
    if (caughtUp) await caughtUp;
    if (call === undefined) return value;
    if (replay?.tentative) this.open.set(placeOf('error', name, call), result);
    throw rebuiltError(value as StoredError, this.errorClasses, (unknown) =>
      activity.fail(
        new RunFailed(
          `step ${JSON.stringify(name)} has failed with a ${unknown} in an earlier attempt, and that class can't be rebuilt; add it to the option errorClasses of serve`,
        ),
      ),
    );
  }

  /** Returns the value as a later attempt will get it. */
  private async store(result: StoredResult): Promise<unknown> {
    const { activity, past, reports } = this.parts;
    const fail = (cause: unknown): Error =>
      activity.fail(
        new RunFailed(`the result of step ${JSON.stringify(result.name)} can't be stored. ${STORE_A_FILE}`, {
          cause,
        }),
      );
    let stored: StoredResult;
    try {
      if ('value' in result) jsonBytes(result.value);
      stored = reports.asStored(result);
    } catch (error) {
      throw fail(error);
    }
    await reports.result(stored).catch((error: unknown) => {
      throw isRefusedContent(error) ? fail(error) : error;
    });
    past.results.set(placeOf('once', result.name), stored);
    return stored.value;
  }

  private notesOf(effect: Effect): StoredResult['replay'] {
    this.parts.output.releaseHeld();
    // The function is not called again, or it makes all these calls again.
    for (const [place, { call }] of this.open) if (call?.startsWith(effect.path)) this.open.delete(place);
    const { output, nested } = effect;
    return output.length + nested.size > 0 ? { output: rangesOf(effect), nested: [...nested] } : undefined;
  }

  /** Nested calls are numbered within their function, because a replay can skip that. */
  private nextCall(name: string): string {
    const path = effectsOf(this.parts.activity.scope).at(-1)?.path ?? '';
    const count = (this.calls.get(path + name) ?? 0) + 1;
    this.calls.set(path + name, count);
    return `${path}${count}`;
  }

  private keyOf(name: string): string {
    const digest = new Sha256();
    digest.update(new TextEncoder().encode(`${this.parts.claimed.once_key}/${name}`));
    return digest.digest().slice(0, 32);
  }
}
