import { type CommitSeq, StateError } from '#contracts';
import type { StreamReader, WatchHandle, WatchHub, WatchRequest, WatchSink, WatchStats } from '#watch';
import type { Directory } from '../../cluster/directory';
import { refuseLostName } from '../../cluster/lost-names';
import type { Router } from '../../cluster/router';
import type { Routing } from '../../cluster/routing';
import type { WatchedHistory } from './watched-history';

/** A stream that a client waits for. `owner` is the client's token, for the limit of watches. */
export interface FollowedStream {
  readonly ns: string;
  /** `undefined`: all changes of the namespace's objects. */
  readonly stream: string | undefined;
  readonly owner?: string | undefined;
}

export interface WatchesOptions {
  readonly hub: WatchHub;
  readonly history: WatchedHistory;
  readonly router: Router;
  readonly routing: Routing;
  readonly directory: Directory;
}

/** Starts the watches of clients, once this node can supply the history that they request. */
export class Watches {
  constructor(private readonly options: WatchesOptions) {}

  watch(request: WatchRequest, sink: WatchSink): Promise<WatchHandle> {
    return this.subscribe(request.ns, request.from, (hub) => {
      if (request.initial) this.options.history.checkScan(request.ns);
      return hub.subscribe(request, sink);
    });
  }

  followStream(followed: FollowedStream, reader: StreamReader): Promise<() => void> {
    return this.subscribe(followed.ns, undefined, (hub) => hub.followStream(followed, reader));
  }

  stats(): WatchStats {
    return this.options.hub.stats();
  }

  private async subscribe<Handle>(
    ns: string,
    from: CommitSeq | undefined,
    subscribe: (hub: WatchHub) => Handle,
  ): Promise<Handle> {
    const { hub, history, router, routing, directory } = this.options;
    router.refuseWhenDraining();
    routing.refuseOutside(ns);
    refuseLostName(ns, directory);
    await history.reach(ns, from);
    router.refuseWhenDraining();
    if (!history.knows(ns))
      throw new StateError('not_ready', 'The namespace is being moved; try again shortly.', {
        retry_after: 1,
      });
    try {
      return subscribe(hub);
    } catch (error) {
      if (!hub.watches(ns)) history.abandoned(ns);
      throw error;
    }
  }
}
