import { type CommitSeq, type GroupId, type MemberId, StateError } from '#contracts';
import { firstWatchable, openScan, readChangeParts } from '#state-machine';
import type { Arrival, ChangePage, ChangeSource, ObjectScan, PageRequest, WatchFilter } from '#watch';
import type { Clock } from '../ports';
import type { Driver } from '../replica/driver';
import type { Replica } from '../replica/replica';
import { HISTORY_LIMITS } from './history-limits';
import { LargeBatches } from './large-batches';

/**
 * Returns the replica that serves a peer's request. Throws `not_ready` if this node can't serve the namespace, and
 * `region_not_allowed` if the peer must not have it.
 */
export type ReplicaFor = (asker: MemberId, group: GroupId, ns: string) => Replica;

interface LocalHistoryOptions {
  readonly driver: Driver;
  readonly clock: Clock;
  readonly onWarning: (what: string, error: Error) => void;
}

/** The history of a replica on this node. It responds immediately, except with a large batch. */
export class LocalHistory implements ChangeSource {
  private readonly large: LargeBatches;

  constructor(
    private readonly replica: Replica,
    private readonly options: LocalHistoryOptions,
  ) {
    const { driver } = options;
    const store = () => (driver.get(replica.group) === replica ? replica.store : undefined);
    this.large = new LargeBatches(store, driver.pageTurns);
  }

  position(): CommitSeq {
    return this.replica.commitSeq;
  }

  firstAvailable(ns: string): CommitSeq {
    return firstWatchable(this.replica.store, ns);
  }

  changes(request: PageRequest, arrive: Arrival<ChangePage>): ChangePage | undefined {
    const page = readChangeParts(this.replica.store, request, { skip: 0, bytes: HISTORY_LIMITS.partBytes });
    const last = page.batches.at(-1);
    if (last === undefined || page.through >= last.commitSeq) return page;
    if (page.batches.length > 1) return { batches: page.batches.slice(0, -1), through: page.through };
    this.large.complete(last, request.detail).then(
      (batch) => arrive(batch && { batches: [batch], through: batch.commitSeq }),
      (error: unknown) => {
        if (!(error instanceof StateError))
          this.options.onWarning('reading a large commit for watchers failed; retrying', error as Error);
        arrive(undefined);
      },
    );
    return undefined;
  }

  openScan(ns: string, filter: WatchFilter): ObjectScan {
    const { replica } = this;
    const { clock } = this.options;
    const { store } = replica;
    const scan = openScan(store, ns, filter);
    return {
      position: scan.position,
      get exhausted() {
        return scan.exhausted;
      },
      next: (maxBytes, arrive) => {
        if (replica.store === store) return scan.next(maxBytes);
        // An installed snapshot has replaced the scanned state, whose store is closed.
        clock.soon(() => arrive(undefined));
        return undefined;
      },
      close: () => scan.close(),
    };
  }
}
