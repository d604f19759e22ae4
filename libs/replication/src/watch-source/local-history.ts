import type { CommitSeq, GroupId, MemberId } from '#contracts';
import { firstWatchable, openScan, readChanges } from '#state-machine';
import type { ChangePage, ChangeSource, ObjectScan, PageRequest, WatchFilter } from '#watch';
import type { Clock } from '../ports';
import type { Replica } from '../replica/replica';

/**
 * Returns the replica that serves a peer's request. Throws `not_ready` if this node can't serve the namespace, and
 * `region_not_allowed` if the peer must not have it.
 */
export type ReplicaFor = (asker: MemberId, group: GroupId, ns: string) => Replica;

/** The history of a replica on this node. It responds immediately. */
export class LocalHistory implements ChangeSource {
  constructor(
    private readonly replica: Replica,
    private readonly clock: Clock,
  ) {}

  position(): CommitSeq {
    return this.replica.commitSeq;
  }

  firstAvailable(ns: string): CommitSeq {
    return firstWatchable(this.replica.store, ns);
  }

  changes({ ns, from, maxBytes, detail }: PageRequest): ChangePage {
    return readChanges(this.replica.store, ns, from, maxBytes, detail);
  }

  openScan(ns: string, filter: WatchFilter): ObjectScan {
    const { replica, clock } = this;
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
