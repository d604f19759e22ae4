import { type CommitSeq, type GroupId, type MemberId, StateError } from '#contracts';
import { openScan, readChangesInSteps, type StateReader } from '#state-machine';
import type { Arrival, ChangePage, ChangeSource, ObjectScan, PageRequest, WatchFilter } from '#watch';
import type { Clock } from '../../ports';
import type { Driver } from '../../group/driver';
import type { Replica } from '../../group/replica';
import { LargeBatches } from './large-batches';
import type { WatchableFrom } from './watchable-history';

/**
 * Returns the replica that serves a peer's request. Throws `not_ready` if this node can't serve the namespace, and
 * `region_not_allowed` if the peer must not have it.
 */
export type ReplicaFor = (asker: MemberId, group: GroupId, ns: string) => Replica;

interface LocalHistoryOptions {
  readonly driver: Driver;
  readonly clock: Clock;
  readonly watchableFrom: WatchableFrom;
  readonly onWarning: (what: string, error: Error) => void;
}

/** The history of a replica on this node. It responds immediately, except with a large batch. */
export class LocalHistory implements ChangeSource {
  private readonly large: LargeBatches;
  /** Follows a replaced store like the replica's own reader, but doesn't fill its cache with old versions. */
  private readonly reader: StateReader = {
    get: (key) => this.replica.store.get(key),
    scan: (range) => this.replica.store.scan(range),
    pin: (range) => this.replica.store.pin(range),
  };

  constructor(
    private readonly replica: Replica,
    private readonly options: LocalHistoryOptions,
  ) {
    const { driver } = options;
    this.large = new LargeBatches(() => driver.get(replica.group) === replica, driver.pageTurns);
  }

  position(): CommitSeq {
    return this.replica.commitSeq;
  }

  firstAvailable(ns: string): CommitSeq {
    return this.options.watchableFrom(this.replica, ns);
  }

  changes(request: PageRequest, arrive: Arrival<ChangePage>): ChangePage | undefined {
    let page = this.large.pending(request);
    if (page === undefined) {
      const steps = readChangesInSteps(this.reader, request);
      const first = steps.next();
      if (first.done) return first.value;
      page = this.large.finish(request, steps);
    }
    page.then(arrive, (error: unknown) => {
      if (!(error instanceof StateError))
        this.options.onWarning('reading a large commit for watchers failed; retrying', error as Error);
      arrive(undefined);
    });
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
