// The calls of `once`: their results, and the errors that the handler has handled.
import { CallOrder } from '../call-order.js';
import { OnceInterruptedError, RunFailed } from '../errors.js';
import { jsonBytes } from '../streams/content.js';
import { Sha256 } from '../streams/digest.js';
import { type Activity, type Effect, effectsOf } from './activity.js';
import type { OnceOptions } from './context.js';
import type { HandledErrors } from './handled-errors.js';
import { isRefusedContent, type Reports } from './outbox.js';
import { type Output, rangesOf } from './output.js';
import { type Past, placeOf } from './past.js';
import type { ClaimedRun, StoredResult } from './routes.js';
import { checkedName } from './run.js';
import { rebuiltError, type StoredError, storedError } from './stored-errors.js';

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
  readonly errors: HandledErrors;
  readonly warn: (text: string) => void;
}

export class Effects {
  private readonly order = new CallOrder();
  private readonly calls = new Map<string, number>();
  private readonly returned = new Set<string>();

  constructor(private readonly parts: AttemptParts) {}

  async once(name: string, call: (key: string) => unknown, options: OnceOptions = {}): Promise<unknown> {
    checkedName('name of a step', name);
    return this.order.run(name, () => this.resultOf(name, call, options));
  }

  private async resultOf(
    name: string,
    call: (key: string) => unknown,
    { repeat = true }: OnceOptions,
  ): Promise<unknown> {
    const { activity, output, past, errors } = this.parts;
    activity.throwIfInterrupted();
    output.restart();
    const [key, place, number] = [this.keyOf(name), placeOf('once', name), this.nextCall(name)];
    const [error, known] = [past.results.get(placeOf('error', name, number)), past.results.get(place)];
    past.reach(place);
    if (error && 'value' in error) return this.replay(error);
    if (known && 'value' in known) return this.replay(known);
    if (known && !repeat) throw new OnceInterruptedError(name, key);
    const confirming = activity.mayStart() && errors.confirm();
    if (confirming) await confirming;
    if (!activity.mayStart()) return activity.refuseWork();
    const effect: Effect = {
      path: `${number}.${key.slice(0, 8)}.`,
      output: [],
      nested: new Set(),
      isCut: false,
      startMs: performance.now(),
      reachedBefore: past.reachedCount,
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
          errors.add(failed, thrown);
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
    const { activity, output, past, errors, warn } = this.parts;
    const { name, call, value, replay } = result;
    if (call === undefined && this.returned.has(name)) {
      warn(`once(${JSON.stringify(name)}) returns its first result again; give each effect its own name`);
      return value;
    }
    await past.turnOf(result);
    output.repeat(replay?.output ?? [], activity.scope);
    for (const place of replay?.nested ?? []) past.reach(place);
    if (call === undefined) this.returned.add(name);
    const caughtUp = replay?.nested?.map((place) => output.reach(place)).find(Boolean);
    if (caughtUp) await caughtUp;
    if (call === undefined) return value;
    const error = rebuiltError(value as StoredError, (missing) => {
      const problem = `step ${JSON.stringify(name)} has failed in an earlier attempt, and ${missing} can't be rebuilt`;
      return activity.fail(
        new RunFailed(`${problem}; catch the error within the function, and return a JSON value`),
      );
    });
    if (replay?.tentative) errors.add(result, error);
    throw error;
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
    const { output, past, errors } = this.parts;
    output.releaseHeld();
    errors.forget(effect.path);
    const { nested, reachedBefore, startMs } = effect;
    const after = past.lastReached(reachedBefore, nested);
    const notes = {
      ...(effect.output.length > 0 && { output: rangesOf(effect) }),
      ...(nested.size > 0 && { nested: [...nested] }),
      ...(after && { after, ms: Math.ceil(performance.now() - startMs) }),
    };
    return Object.keys(notes).length > 0 ? notes : undefined;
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
