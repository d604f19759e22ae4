import { StateError } from '#contracts';
import type { Clock } from '../ports';
import { type Caller, fairQueue, type Work } from './fair-queue';

/** The places where work waits: for memory, for the event loop, for a group's log, for pages, and for a search index. */
export const QUEUE_NAMES = ['memory', 'requests', 'log', 'leases', 'pages', 'search'] as const;
export type QueueName = (typeof QUEUE_NAMES)[number];

export interface WaitObserver {
  waited(queue: QueueName, work: Work, waitedMs: number): void;
  refused(queue: QueueName, work: Work): void;
}

/** The same for all queues of a node, including those of the server and of searches. */
export interface QueueOptions {
  readonly clock: Clock;
  readonly observer: WaitObserver;
}

/** A caller whose oldest item has waited this long sends more than its share, so its new items are refused (CoDel). */
const BACKLOG_MS = 2_000;
/** Half of the timeout of a request, so that a client gets `overloaded`, and not `timeout` with an unknown outcome. */
const LONGEST_WAIT_MS = 5_000;

interface Waiting extends Work {
  readonly work: Work;
  readonly sinceMs: number;
  readonly start: () => void;
  readonly reject: (error: unknown) => void;
  readonly cancelTimer: (() => void) | undefined;
}

/** Holds work in a fair order until its owner has room for it. Refuses work that would wait too long. */
export class WaitingRoom {
  private readonly queue = fairQueue<Waiting>();

  constructor(
    private readonly name: QueueName,
    private readonly options: QueueOptions,
  ) {}

  /** The work that {@link startNext} would start. */
  get next(): Work | undefined {
    return this.queue.next?.work;
  }

  /**
   * Resolves with the result of `run`, which {@link startNext} calls. Rejects with `overloaded` if it has not run. Work
   * with an infinite deadline is never refused.
   */
  wait<Result>(work: Work, run: () => Result | Promise<Result>, deadlineMs?: number): Promise<Result> {
    const { clock } = this.options;
    const sinceMs = clock.monotonicMs();
    const isPatient = deadlineMs === Infinity;
    const oldest = this.queue.oldestOf(work.caller);
    if (!isPatient && oldest !== undefined && sinceMs - oldest.sinceMs >= BACKLOG_MS)
      return Promise.reject(this.refuse(work));
    return new Promise((resolve, reject) => {
      const expire = (): void => {
        this.queue.remove(waiting);
        reject(this.refuse(work));
      };
      const limitMs = Math.min(LONGEST_WAIT_MS, Math.max(0, (deadlineMs ?? Infinity) - sinceMs));
      const waiting: Waiting = {
        work,
        caller: work.caller,
        costMs: work.costMs,
        sinceMs,
        start: () => resolve(run()),
        reject,
        cancelTimer: isPatient ? undefined : clock.after(limitMs, expire),
      };
      this.queue.add(waiting);
    });
  }

  startNext(): void {
    const waiting = this.takeNext();
    const { clock, observer } = this.options;
    observer.waited(this.name, waiting, clock.monotonicMs() - waiting.sinceMs);
    try {
      waiting.start();
    } catch (error) {
      waiting.reject(error);
    }
  }

  /** Counts the time that started work took beyond its estimate. */
  charge(caller: Caller, costMs: number): void {
    if (costMs > 0) this.queue.charge(caller, costMs);
  }

  /** Reports a refusal, and returns its error. */
  refuse(work: Work): StateError {
    this.options.observer.refused(this.name, work);
    return new StateError(
      'overloaded',
      'This client sends more work than its share of the node. Send fewer requests at a time, and retry.',
      { retry_after: 1 },
    );
  }

  rejectAll(error: () => StateError): void {
    while (this.next !== undefined) this.takeNext().reject(error());
  }

  private takeNext(): Waiting {
    const waiting = this.queue.next as Waiting;
    waiting.cancelTimer?.();
    this.queue.remove(waiting);
    this.queue.charge(waiting.caller, waiting.costMs);
    return waiting;
  }
}
