import type { CommitSeq } from '#contracts';
import type { ChangePage, PageRequest, WatchHub } from '#watch';
import type { Clock, Random } from '../../ports';
import { HISTORY_LIMITS } from './history-limits';

export interface RemoteTailerOptions {
  readonly clock: Clock;
  readonly random: Random;
  /** The watches of a namespace end once its requests have failed for this long. */
  readonly patienceMs: number;
  /** Returns a page once there is a change, or after `waitMs`. */
  readonly page: (request: PageRequest, waitMs: number) => Promise<ChangePage>;
  /** Whether the namespace's changes are applied on this node. */
  readonly isLocal: (ns: string) => boolean;
  /** Whether a bus currently delivers the namespace's changes. Requests then only find the ones that it has lost. */
  readonly isCarried: (ns: string) => boolean;
  /** Whether every replica of the namespace is in a distant region. */
  readonly isDistant: (ns: string) => boolean;
}

interface Tail {
  /** Ends a wait early. */
  wake: () => void;
}

/**
 * Follows the watched namespaces that this node holds no replica of. For each one, a request waits at a node with a
 * replica until there is a change. A response contains up to a page of changes, so this keeps up even if they are
 * frequent. While a bus delivers the changes, requests are sent less often.
 */
export class RemoteTailer {
  private hub: WatchHub | undefined;
  private readonly watched = new Set<string>();
  private readonly tails = new Map<string, Tail>();
  private stopped = false;

  constructor(private readonly options: RemoteTailerOptions) {}

  /** Sets the receiver of the changes. To be called once, before the first watch. */
  feed(hub: WatchHub): void {
    this.hub = hub;
  }

  set(ns: string, watched: boolean): void {
    if (watched) {
      this.watched.add(ns);
      this.begin(ns);
      return;
    }
    this.watched.delete(ns);
    this.tails.get(ns)?.wake();
    this.tails.delete(ns);
  }

  /** Replicas come and go: follows the namespaces whose replica has left this node. */
  tick(): void {
    for (const ns of this.watched) this.begin(ns);
  }

  /** The bus was connected or disconnected: sends all requests again, now with the right interval. */
  wake(): void {
    for (const { wake } of this.tails.values()) wake();
  }

  /** The same for one namespace. */
  wakeOne(ns: string): void {
    this.tails.get(ns)?.wake();
  }

  stop(): void {
    this.stopped = true;
    this.wake();
  }

  private begin(ns: string): void {
    if (this.stopped || this.tails.has(ns) || this.options.isLocal(ns)) return;
    const tail: Tail = { wake: () => undefined };
    this.tails.set(ns, tail);
    void this.follow(ns, tail).finally(() => {
      if (this.tails.get(ns) === tail) this.tails.delete(ns);
    });
  }

  private async follow(ns: string, tail: Tail): Promise<void> {
    const { clock, patienceMs, isCarried, isLocal } = this.options;
    let failures = 0;
    let failingSinceMs = 0;
    // The hub creates the watcher's feed first, which determines the start position.
    await this.pause(tail, 0);
    while (this.tails.get(ns) === tail && !this.stopped && !isLocal(ns)) {
      const carried = isCarried(ns);
      if (failures === 0) failingSinceMs = clock.monotonicMs();
      const succeeded = await this.ask(ns, carried ? 0 : HISTORY_LIMITS.waitMs);
      failures = succeeded ? 0 : failures + 1;
      const isLost = !succeeded && clock.monotonicMs() - failingSinceMs >= patienceMs;
      if (isLost && this.tails.get(ns) === tail && !isLocal(ns)) this.hub?.endNamespace(ns, 'unavailable');
      else if (!succeeded) await this.pause(tail, this.retryMs(failures));
      else if (carried) await this.leaveToBus(ns, tail);
    }
  }

  /** A request over distance would also return the events that are in flight, so none is sent while events arrive. */
  private async leaveToBus(ns: string, tail: Tail): Promise<void> {
    const { isCarried, isDistant } = this.options;
    let before: CommitSeq | undefined;
    do {
      before = this.hub?.received(ns);
      await this.pause(tail, HISTORY_LIMITS.slowFollowMs);
    } while (
      this.tails.get(ns) === tail &&
      this.hub?.received(ns) !== before &&
      isCarried(ns) &&
      isDistant(ns)
    );
  }

  private async ask(ns: string, waitMs: number): Promise<boolean> {
    const { hub } = this;
    if (hub === undefined) throw new Error('a tail without a hub');
    const from = (hub.received(ns) + 1) as CommitSeq;
    const request = { ns, from, maxBytes: HISTORY_LIMITS.pageBytes, detail: hub.detailOf(ns) };
    const page = await this.options.page(request, waitMs).catch(() => undefined);
    if (page === undefined || this.stopped) return false;
    hub.supply(request, page);
    return true;
  }

  private retryMs(failures: number): number {
    const { retryMinMs, retryMaxMs } = HISTORY_LIMITS;
    const most = Math.min(retryMaxMs, retryMinMs * 2 ** Math.min(failures, 10));
    return most / 2 + this.options.random.below(Math.ceil(most / 2));
  }

  private pause(tail: Tail, forMs: number): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.options.clock.after(forMs, resolve);
      tail.wake = () => {
        cancel();
        resolve();
      };
    });
  }
}
