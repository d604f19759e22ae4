// The functions of `once`, `hold` and `race` around a call of the context.
import { asyncStorage } from '../context.js';
import type { OffsetRange } from '../protocol/routes.js';
import type { RunEvent } from '../run.js';

/** One call of a function of `once`. */
export interface Effect {
  readonly name: string;
  /** Identifies the call among all calls of the run. */
  readonly path: string;
  /** A stored event keeps its offset, but a new one moves if the server refuses an earlier one. */
  output: (RunEvent | OffsetRange)[];
  /** The results and waits that it has reached. */
  readonly nested: Set<string>;
}

/** One competitor of `race`. */
export interface Branch {
  readonly waits: Set<number>;
  hasLost: boolean;
}

export interface Scope {
  /** The number of a `once` or a `hold` in the replay machine. */
  readonly id?: number;
  readonly effect?: Effect;
  readonly branch?: Branch;
}

const SCOPES = Symbol.for('agentstate.runScopes');

export class Scopes {
  private readonly running = new Map<Scope, Promise<unknown> | undefined>();

  /** The running functions around the caller, the outermost one first. */
  get current(): readonly Scope[] {
    const scopes = asyncStorage<readonly Scope[]>(SCOPES)?.getStore() ?? [];
    return scopes.filter((scope) => this.running.has(scope));
  }

  get effects(): readonly Effect[] {
    return this.current.flatMap(({ effect }) => effect ?? []);
  }

  /** Without `AsyncLocalStorage`, any running function may enclose the caller. */
  get possibleEffects(): readonly Effect[] {
    return asyncStorage(SCOPES)
      ? this.effects
      : [...this.running.keys()].flatMap(({ effect }) => effect ?? []);
  }

  get hasRunningEffect(): boolean {
    return [...this.running.keys()].some(({ effect }) => effect);
  }

  /** The innermost `once` or `hold`. Without `AsyncLocalStorage`, the one that began last stands for it. */
  get parent(): number | undefined {
    const scopes = asyncStorage(SCOPES) ? this.current : [...this.running.keys()];
    return scopes.flatMap(({ id }) => id ?? []).at(-1);
  }

  async within<Result>(scope: Scope, work: () => Result | PromiseLike<Result>): Promise<Result> {
    const storage = asyncStorage<readonly Scope[]>(SCOPES);
    const scopes = [...this.current, scope];
    this.running.set(scope, undefined);
    try {
      const result = Promise.resolve(storage ? storage.run(scopes, work) : work());
      this.running.set(scope, result);
      return await result;
    } finally {
      this.running.delete(scope);
    }
  }

  /** The caller's branches also close the waits of this one, which may have begun outside them. */
  adopt({ waits }: Branch): void {
    for (const { branch } of this.current) for (const id of waits) branch?.waits.add(id);
  }

  /** Resolves when the running functions have ended. */
  async ended(): Promise<void> {
    await Promise.allSettled([...this.running.values()].flatMap((result) => result ?? []));
  }
}
