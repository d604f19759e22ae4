// The nodes, tools and model calls of a framework, as a tree that holds its run while any of them works.
import type { RunContext } from '../context.js';
import { MAX_TIMER_MS } from '../run.js';

/**
 * For adapters: a part of a handler that works or waits. It acts as a nested `hold`, but needs no function to wrap, because
 * frameworks report only the start and the end of their parts.
 */
export class WorkUnit {
  private readonly children = new Set<WorkUnit>();
  private readonly listeners = new Set<() => void>();
  private waits = 0;
  private hasEnded = false;
  private works = true;
  private parent: WorkUnit | undefined;

  /**
   * Calls `work` in a `hold`, with this unit as the root. Whenever all units wait, `beforeIdle` can store their state
   * before the run counts as waiting. Units can continue during that call.
   */
  hold<Result>(
    run: Pick<RunContext, 'hold'>,
    work: () => Promise<Result>,
    beforeIdle: () => Promise<unknown>,
  ): Promise<Result> {
    return run.hold(() =>
      new Promise<Result>((resolve, reject) => {
        this.keepHeld(run, () => beforeIdle().catch(reject)).catch(() => undefined);
        work().then(resolve, reject);
      }).finally(() => this.end()),
    );
  }

  /** Starts a unit inside this one. A unit with children works as long as one of them does. */
  child(): WorkUnit {
    if (this.hasEnded && this.parent) return this.parent.child();
    const child = new WorkUnit();
    child.parent = this;
    this.children.add(child);
    this.update();
    return child;
  }

  /** Notes an open wait, and returns the function that ends it. Call it from `onWait`. */
  wait(): () => void {
    if (this.hasEnded && this.parent) return this.parent.wait();
    this.waits += 1;
    this.update();
    return () => {
      this.waits -= 1;
      this.update();
    };
  }

  /** Ends the unit with its timers. Its remaining children and waits no longer count. */
  end(): void {
    this.hasEnded = true;
    this.parent?.children.delete(this);
    for (const child of this.children) child.end();
    this.notify();
    this.listeners.clear();
    this.parent?.update();
  }

  /** Calls a function after the unit has worked for this long. Returns the function that cancels the timer. */
  setTimeout(onTimeout: () => void, milliseconds: number): () => void {
    let remainingMs = Math.min(milliseconds, MAX_TIMER_MS);
    const cancel = this.during('work', () => {
      const startMs = performance.now();
      const timer = setTimeout(() => {
        cancel();
        onTimeout();
      }, remainingMs);
      return () => {
        clearTimeout(timer);
        remainingMs = Math.max(0, remainingMs - (performance.now() - startMs));
      };
    });
    return cancel;
  }

  /** Calls `begin` for each period of work or waiting, and its result at the period's end. Returns a function to stop. */
  during(period: 'work' | 'wait', begin: () => () => void): () => void {
    let finish: (() => void) | undefined;
    const listener = (): void => {
      finish?.();
      const isInPeriod = !this.hasEnded && this.works === (period === 'work');
      finish = isInPeriod ? begin() : undefined;
    };
    this.listeners.add(listener);
    listener();
    return () => {
      if (this.listeners.delete(listener)) finish?.();
    };
  }

  /** Rejects if the attempt is closed. The handler gets that error from its own calls. */
  private async keepHeld(run: Pick<RunContext, 'hold'>, beforeIdle: () => Promise<unknown>): Promise<void> {
    while (!this.hasEnded) {
      if (this.works) await run.hold(() => this.untilIdle(beforeIdle));
      else await this.nextChange();
    }
  }

  private async untilIdle(beforeIdle: () => Promise<unknown>): Promise<void> {
    while (!this.hasEnded) {
      let hasChanged = false;
      const change = this.nextChange().then(() => (hasChanged = true));
      if (this.works) await change;
      // A framework gets from the end of one unit to the start of the next through a chain of promises.
      else if (this.children.size > 0) await new Promise((resolve) => setTimeout(resolve));
      if (!hasChanged) await beforeIdle();
      if (!hasChanged) return;
    }
  }

  private nextChange(): Promise<void> {
    return new Promise((resolve) => {
      const listener = (): void => {
        this.listeners.delete(listener);
        resolve();
      };
      this.listeners.add(listener);
    });
  }

  private update(): void {
    const works = this.children.size > 0 ? [...this.children].some((child) => child.works) : this.waits === 0;
    if (this.hasEnded || works === this.works) return;
    this.works = works;
    this.notify();
    this.parent?.update();
  }

  private notify(): void {
    for (const listener of this.listeners) listener();
  }
}
