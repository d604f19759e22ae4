// The errors of `once` become part of a run's past when its handler continues after them.
import { wait } from '../transport/waiting.js';
import type { Activity } from './activity.js';
import type { Reports } from './outbox.js';
import type { StoredResult } from './routes.js';

interface Thrown {
  readonly result: StoredResult;
  readonly error: unknown;
  /** The branch that has got it has continued, and not only a parallel one. Otherwise, it is stored as `tentative`. */
  isCertain: boolean;
  /** The handler has not been suspended since it got the error. */
  isFresh: boolean;
  /** The handler has not continued yet. */
  isOpen: boolean;
  isStored: boolean;
}

export class HandledErrors {
  private thrown: Thrown[] = [];
  private confirming: Promise<unknown> | undefined;

  constructor(
    private readonly activity: Activity,
    private readonly reports: Reports,
  ) {}

  /** A result with a `kind` is a tentative error of an earlier attempt. */
  add(result: StoredResult, error: unknown): void {
    const isStored = result.kind !== undefined;
    const isCertain = !isStored && this.activity.isAlone;
    const thrown: Thrown = { result, error, isCertain, isFresh: true, isOpen: true, isStored };
    this.thrown.push(thrown);
    setTimeout(() => (thrown.isFresh = false));
  }

  /** Forgets the errors within a function that has ended. It is not called again, or it makes all these calls again. */
  forget(path: string): void {
    this.thrown = this.thrown.filter(({ result }) => !result.call?.startsWith(path));
  }

  /** The handler continues with another effect, or past a wait. Resolves when its errors are stored. */
  confirm(): Promise<unknown> | undefined {
    const open = this.thrown.filter(({ isOpen }) => isOpen);
    if (open.length === 0) return this.confirming;
    const fresh = open.filter(({ isFresh }) => isFresh);
    const store = async (): Promise<void> => {
      // The caller may be a parallel branch, while the error is about to fail the attempt.
      await wait(0);
      if (this.activity.ending === 'ended' && !this.activity.scope) return;
      for (const one of fresh) one.isCertain = true;
      await Promise.all(open.filter(({ isOpen }) => isOpen).map((one) => this.store(one)));
    };
    const confirming = Promise.all([this.confirming, store()]).finally(() => {
      if (this.confirming === confirming) this.confirming = undefined;
    });
    return (this.confirming = confirming);
  }

  /** The attempt waits or moves, and its handler must get the same errors again. */
  keep(isWaiting: boolean): void {
    for (const one of this.thrown.filter(({ isOpen, isStored }) => isOpen && !isStored))
      this.store(Object.assign(one, { isCertain: one.isCertain && isWaiting })).catch(() => undefined);
  }

  /** The attempt has failed. The functions of the errors that it may not have handled are called again. */
  revoke(causes: readonly unknown[]): void {
    for (const { result, error, isCertain, isOpen, isStored } of this.thrown)
      if (isStored && !isCertain && (isOpen || causes.includes(error)))
        this.reports.result({ name: result.name, call: result.call }).catch(() => undefined);
  }

  private store(one: Thrown): Promise<void> {
    [one.isOpen, one.isStored] = [false, true];
    return this.reports.result({
      ...one.result,
      replay: { ...one.result.replay, tentative: !one.isCertain },
    });
  }
}
