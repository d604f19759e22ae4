// `run.race`: finds the waits behind each competitor, and closes those of the losers.
import { RunFailed } from '../../../errors.js';
import type { Driver } from '../driver.js';
import type { Branch } from '../scopes.js';

type Competitor = PromiseLike<unknown> | (() => unknown);

/** The origin of a promise of the context. `again` repeats a wait. */
interface Origin {
  readonly branch: Branch;
  readonly again?: (() => Promise<unknown>) | undefined;
}

export class Races {
  private readonly origins = new WeakMap<object, Origin>();

  /** `onLateError` gets the errors of losers. */
  constructor(
    private readonly driver: Driver,
    private readonly onLateError: (error: unknown) => void,
  ) {}

  /** Lets the promise of a call compete. */
  admit<Result>(
    promise: Promise<Result>,
    waits: readonly number[] = [],
    again?: Origin['again'],
  ): Promise<Result> {
    this.origins.set(promise, { branch: { waits: new Set(waits), hasLost: false }, again });
    return promise;
  }

  /** Lets a function compete with all waits inside it. `start` must call `inBranch` around that function. */
  admitBranch<Result>(
    start: (inBranch: <Value>(work: () => Value | PromiseLike<Value>) => Promise<Value>) => Promise<Result>,
  ): Promise<Result> {
    const branch = { waits: new Set<number>(), hasLost: false };
    const promise = start((work) => this.driver.scopes.within({ branch }, work));
    this.origins.set(promise, { branch });
    return promise;
  }

  async race(competitors: readonly Competitor[]): Promise<unknown> {
    const isKnown = (competitor: Competitor): boolean =>
      typeof competitor === 'function' || this.origins.has(competitor);
    const given: unknown = competitors;
    if (!Array.isArray(given))
      throw this.driver.fail(new RunFailed('race needs one array, such as run.race([first, second])'));
    if (competitors.length === 0 || !competitors.every(isKnown))
      throw this.driver.fail(
        new RunFailed(
          "race can't find the waits behind a promise that is not from the run's context; pass a function that creates it",
        ),
      );
    const losers = new Set<Branch>();
    const results = competitors.map(async (competitor) => {
      const promise = this.promiseOf(competitor);
      const { branch } = this.origins.get(promise) as Origin;
      losers.add(branch);
      this.driver.scopes.adopt(branch);
      try {
        return await promise;
      } catch (error) {
        if (branch.hasLost) this.onLateError(error);
        throw error;
      } finally {
        losers.delete(branch);
        // A timer or a block of the handler can end during a take, whose messages must not go to a loser.
        const take = this.driver.takeWithin(losers);
        if (take) await take;
      }
    });
    try {
      return await Promise.race(results);
    } finally {
      for (const branch of losers) this.driver.closeBranch(branch);
    }
  }

  /** A wait that has lost an earlier race opens again, so that a loop can share a deadline or collect children. */
  private promiseOf(competitor: Competitor): PromiseLike<unknown> {
    if (typeof competitor === 'function') return this.admitBranch((inBranch) => inBranch(competitor));
    const { branch, again } = this.origins.get(competitor) as Origin;
    return branch.hasLost && again ? again() : competitor;
  }
}
