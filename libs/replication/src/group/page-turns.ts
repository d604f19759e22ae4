import { StateError } from '#contracts';
import type { Clock } from '../ports';
import { overloaded } from '../errors';

/** Time for pages before the event loop gets its turn. One page may take longer. */
const TURN_MS = 5;
/** Maximum number of pages that wait in one namespace. */
const WAITING_PAGES = 1_000;

interface Waiting {
  readonly run: () => void;
  readonly reject: (error: StateError) => void;
}

/**
 * Reads pages of lists, queries and history a few milliseconds at a time, so that writes, heartbeats and reads of
 * single objects run in between. Namespaces take turns: one with many queries delays the others by a page each.
 */
export class PageTurns {
  private readonly waiting = new Map<string, Waiting[]>();

  constructor(private readonly clock: Clock) {}

  /**
   * Rejects with `overloaded` when too many pages of the namespace wait, and with `timeout` when the turn comes after
   * `deadlineMs`: the client has gone, and the page is not read.
   */
  run<T>(ns: string, deadlineMs: number, read: () => T): Promise<T> {
    return new Promise((resolve, reject) => {
      const run = (): void => {
        if (this.clock.monotonicMs() >= deadlineMs) {
          reject(new StateError('timeout', 'Too many queries were waiting on this node; try again later.'));
          return;
        }
        try {
          resolve(read());
        } catch (error) {
          reject(error instanceof Error ? error : new Error(String(error)));
        }
      };
      const reads = this.waiting.get(ns) ?? [];
      if (reads.length >= WAITING_PAGES) return reject(overloaded());
      if (this.isEmpty) this.clock.soon(this.turn);
      reads.push({ run, reject });
      this.waiting.set(ns, reads);
    });
  }

  get isEmpty(): boolean {
    return this.waiting.size === 0;
  }

  rejectAll(error: () => StateError): void {
    for (const { reject } of [...this.waiting.values()].flat()) reject(error());
    this.waiting.clear();
  }

  private readonly turn = (): void => {
    const endMs = this.clock.monotonicMs() + TURN_MS;
    // A namespace with more to read is put back at the end, where this loop finds it again.
    for (const [ns, [next, ...rest]] of this.waiting) {
      this.waiting.delete(ns);
      if (rest.length > 0) this.waiting.set(ns, rest);
      next?.run();
      if (this.clock.monotonicMs() >= endMs) break;
    }
    if (this.waiting.size > 0) this.clock.soon(this.turn);
  };
}
