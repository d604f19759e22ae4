import type { ChangeBatch, CommitSeq, MemberId } from '#contracts';
import { newestChange, readChangeParts } from '#state-machine';
import type { Clock } from '../../ports';
import { encodeChangesResponse, type ChangesRequest } from './history-messages';
import { HISTORY_LIMITS } from './history-limits';
import type { ReplicaFor } from './local-history';
import type { WatchableFrom } from './watchable-history';

export interface ChangesServiceOptions {
  readonly clock: Clock;
  readonly replica: ReplicaFor;
  readonly watchableFrom: WatchableFrom;
}

/** Serves pages of this node's changes to other nodes, immediately or when there is a new change. */
export class ChangesService {
  /** Requests that wait for the next change, by namespace. */
  private readonly waiting = new Map<string, Set<() => void>>();

  constructor(private readonly options: ChangesServiceOptions) {}

  /**
   * A batch was applied here. Runs for every write; without waiting requests it only costs a lookup in an empty map.
   */
  published(batch: ChangeBatch): void {
    const waiting = this.waiting.get(batch.ns);
    if (waiting === undefined) return;
    this.waiting.delete(batch.ns);
    for (const wake of waiting) wake();
  }

  async serve(from: MemberId, question: ChangesRequest): Promise<Uint8Array> {
    const { clock, replica } = this.options;
    const { group, ns, seen, waitMs } = question;
    if (seen > replica(from, group, ns).commitSeq) {
      const deadlineMs = clock.monotonicMs() + HISTORY_LIMITS.confirmTimeoutMs;
      await replica(from, group, ns).readLinearizable(() => undefined, deadlineMs);
    }
    if (waitMs > 0 && !this.hasChanges(from, question)) {
      await this.change(ns, Math.min(waitMs, HISTORY_LIMITS.waitMs));
    }
    return this.read(from, question);
  }

  private hasChanges(asker: MemberId, { group, ns, from }: ChangesRequest): boolean {
    const replica = this.options.replica(asker, group, ns);
    return newestChange(replica.store, ns) >= from || this.options.watchableFrom(replica, ns) > from;
  }

  private read(asker: MemberId, { group, ns, from, maxBytes, detail, skip }: ChangesRequest): Uint8Array {
    const replica = this.options.replica(asker, group, ns);
    const { store, commitSeq } = replica;
    const bytes = Math.min(maxBytes, HISTORY_LIMITS.pageBytes);
    const parts = { skip: skip ?? 0, bytes: skip === undefined ? Infinity : HISTORY_LIMITS.partBytes };
    const page = readChangeParts(store, { ns, from: from as CommitSeq, maxBytes: bytes, detail }, parts);
    const firstAvailable = this.options.watchableFrom(replica, ns);
    return encodeChangesResponse({ position: commitSeq, firstAvailable, ...page });
  }

  private change(ns: string, waitMs: number): Promise<void> {
    return new Promise((resolve) => {
      const waiting = this.waiting.get(ns) ?? new Set();
      this.waiting.set(ns, waiting);
      const wake = (): void => {
        cancel();
        resolve();
      };
      const cancel = this.options.clock.after(waitMs, () => {
        waiting.delete(wake);
        if (waiting.size === 0 && this.waiting.get(ns) === waiting) this.waiting.delete(ns);
        resolve();
      });
      waiting.add(wake);
    });
  }
}
