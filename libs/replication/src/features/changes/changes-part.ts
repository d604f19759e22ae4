import { META_GROUP } from '#contracts';
import { WatchHub, type WatchLimits, type WatchObserver } from '#watch';
import type { NodeContext } from '../../cluster/node-context';
import type { NodePart } from '../../cluster/node-part';
import { isPattern, prefixOf } from '../../group/prefix-map';
import type { WatchBus } from './watch-bus';
import { watchableFrom } from './watchable-history';
import { WatchedHistory } from './watched-history';
import { Watches } from './watches';

export interface ChangesSettings {
  readonly watchLimits: WatchLimits;
  readonly watchObserver: WatchObserver;
  readonly bus?: WatchBus;
}

export interface ChangesPart extends NodePart {
  readonly operations: Watches;
}

/** Feeds the watchers of this node, and serves changes to nodes without a replica. */
export function changesPart(
  context: NodeContext,
  { watchLimits, watchObserver, bus }: ChangesSettings,
): ChangesPart {
  const { clock, routing, regionPolicy } = context;
  const history = new WatchedHistory({
    ...context,
    bus,
    groupOf: (ns) => routing.groupOf(ns),
    watchableFrom: watchableFrom(context),
    mayHave: (member, group) => regionPolicy.allows(group, member),
  });
  const hub = new WatchHub({
    source: history,
    onWatched: (ns, watched) => history.watched(ns, watched),
    clock,
    limits: watchLimits,
    observer: watchObserver,
    defer: (task) => clock.soon(task),
  });
  history.feed(hub);
  return {
    operations: new Watches({ ...context, hub, history }),
    requests: history.requests,
    tick: () => history.tick(),
    drain: () => hub.drain(),
    stop: () => {
      history.stop();
      return bus?.close();
    },
    applied: (replica, changes) => history.applied(replica, changes),
    stateReplaced: ({ group }) => {
      if (group !== META_GROUP) hub.catchUp();
    },
    replicaGone: (group) => history.gone(group),
    // The history of a namespace that its group has released continues elsewhere.
    ownershipChanged: ({ group, ownership }) =>
      hub.endNamespaces((ns) => ownership.hasReleased(ns) && routing.groupOf(ns) === group, 'region_changed'),
    directoryChanged: ({ rerouted }) => {
      for (const name of rerouted) {
        if (isPattern(name)) hub.endNamespaces((ns) => isRoutedBy(name, ns, context), 'region_changed');
        else hub.endNamespace(name, 'region_changed');
      }
      hub.endNamespaces((ns) => !routing.mayServe(ns), 'region_changed');
    },
    // Watches work without the bus, so a node is ready without it too.
    readiness: () => (bus === undefined ? [] : [{ name: 'nats', ok: true, detail: bus.state }]),
  };
}

function isRoutedBy(pattern: string, ns: string, { directory }: NodeContext): boolean {
  return !directory.namespaces.has(ns) && directory.patterns.homePatternOf(ns)?.prefix === prefixOf(pattern);
}
