// The errors of the calls of `once`: as the handler gets them, and as they are stored.
import { OnceInterruptedError, RunFailed, RunInterrupted } from '../../../errors.js';
import type { OnceOptions } from '../../context.js';
import { ignoreIfUnhandled } from '../../fallbacks/unhandled-rejections.js';
import type { ReplayHints, StoredResult } from '../../protocol/routes.js';
import { causesOf, rebuiltError, type StoredError, storedError } from '../../stored-errors.js';
import { placeOf } from '../journal.js';
import type { AttemptParts } from '../parts.js';

interface Call extends OnceOptions {
  readonly id: number;
  readonly name: string;
  /** Identifies it among the calls with its name. */
  readonly number: string;
}

/** A call whose error the handler has got. */
export interface FailedCall {
  readonly name: string;
  readonly error: unknown;
  /** Whether a replay gets this error, instead of calling the function again. */
  readonly isKept: boolean;
  /** The places of the calls inside its function. */
  readonly nested: readonly string[];
  readonly isGivenUp: boolean;
  readonly mayRepeat: boolean;
}

export class EffectErrors {
  /** By the ids of their calls. */
  private readonly stored = new Map<number, StoredResult>();
  private readonly thrown = new Map<number, unknown>();
  private readonly dropped = new Set<number>();
  private readonly unrepeatable = new Set<number>();

  constructor(
    private readonly parts: AttemptParts,
    private readonly hasCalledFunction: () => boolean,
  ) {}

  has(id: number): boolean {
    return this.thrown.has(id);
  }

  get(id: number): unknown {
    return this.thrown.get(id);
  }

  /** A function has thrown. The replay machine decides whether its error is stored. */
  add({ id, name, number, repeat = true }: Call, error: unknown, replay: ReplayHints): void {
    if (!repeat) this.unrepeatable.add(id);
    this.thrown.set(id, error);
    this.stored.set(id, { name, call: number, value: storedError(error), replay });
  }

  /** A call has got the error of an earlier attempt. */
  replay(call: Call, stored: StoredResult): void {
    if (call.repeat === false) this.unrepeatable.add(call.id);
    this.stored.set(call.id, stored);
    this.thrown.set(call.id, this.rebuild(call, stored));
  }

  keep(id: number, tentative: boolean): void {
    const error = this.stored.get(id);
    if (error) this.parts.journal.setError({ ...error, replay: { ...error.replay, tentative } });
  }

  drop(id: number): void {
    const error = this.stored.get(id);
    this.dropped.add(id);
    if (error) this.parts.journal.setError({ name: error.name, call: error.call });
  }

  /** Returns the ids of the calls whose errors have caused an error. */
  idsBehind(error: unknown): readonly number[] {
    const causes = causesOf(error);
    return [...this.thrown].flatMap(([id, thrown]) => (causes.includes(thrown) ? id : []));
  }

  callsBehind(error: unknown): readonly FailedCall[] {
    return this.idsBehind(error).map((id) => {
      const { name, replay } = this.stored.get(id) as StoredResult;
      const thrown = this.thrown.get(id);
      const mayRepeat = !this.unrepeatable.has(id);
      return {
        name,
        error: thrown,
        mayRepeat,
        isKept: !this.dropped.has(id) || (!mayRepeat && thrown instanceof OnceInterruptedError),
        nested: replay?.nested ?? [],
        isGivenUp: replay?.given_up === true,
      };
    });
  }

  private rebuild({ id, name, repeat = true, errors = [] }: Call, stored: StoredResult): unknown {
    const { driver, warn } = this.parts;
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
      this.hasCalledFunction() ||
      claimed.run.waits_for.some(({ type }) => type === 'child') ||
      followers.some(({ call }) => /^(once|child) /.test(call)) ||
      [...journal.results.values()].some(isLater)
    );
  }
}
