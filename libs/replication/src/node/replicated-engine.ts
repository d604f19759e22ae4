import type { NodeIdentity } from '../cluster/identity';
import type { NodeContext } from '../cluster/node-context';
import type { Engine, LeaderHint } from './engine';
import { listNamespaces } from './namespace-listing';
import type { Features } from './parts';
import { readinessOf } from './readiness';
import type { Shutdown } from './shutdown';

/** Puts the server's interface together from the router, the operations of the features and the shutdown. */
export function replicatedEngine(
  context: NodeContext,
  { parts, operations }: Features,
  shutdown: Shutdown,
): Engine {
  const { router, routing, admin, identity } = context;
  const { time, access, namespaces, forks, snapshots, claims, watches } = operations;
  return {
    get commandLevel() {
      return router.commandLevel;
    },
    instance: instanceOf(identity),
    queues: context.admission,
    disk: context.disk,
    jobs: context.jobs,
    pools: operations.pools,
    triggers: operations.triggers,
    search: operations.search,
    cluster: admin,
    time,
    testClock: operations.testClock,
    access,
    backupHistories: operations.backupHistories,
    namespaces,
    forks,
    rewinds: operations.rewinds,
    snapshots,
    write: (command, options) => router.write(command, options),
    read: (request, options) => router.read(request, options),
    listNamespaces: (query, options) =>
      listNamespaces(query, routing, (request, consistency = options.consistency) =>
        router.read(request, { ...options, consistency }),
      ),
    claim: (request, options) => claims.claim(request, options),
    watch: (request, sink) => watches.watch(request, sink),
    followStream: (stream, reader) => watches.followStream(stream, reader),
    leaderHint: (ns) => leaderHint(context, ns),
    removals: operations.removals,
    reopenings: operations.reopenings,
    startErasureRound: operations.startErasureRound,
    shortagesOf: operations.shortagesOf,
    readiness: () => readinessOf(context, parts),
    handOver: () => shutdown.handOver(),
    stop: () => shutdown.stop(),
  };
}

/** Omits a leader in a distant region: leaders move to the region in which their requests arrive. */
function leaderHint(
  { routing, forwarding, directory, identity, region, isDistant }: NodeContext,
  ns: string,
): LeaderHint | undefined {
  const member = forwarding.leaderOf(routing.groupOf(ns));
  const leader = member === identity.member ? undefined : directory.nodes.get(member);
  if (!leader?.httpUrl || (leader.region !== region && isDistant(member))) return undefined;
  return { url: leader.directUrl ?? leader.httpUrl, instance: instanceOf(leader) };
}

/** Peers identify themselves with the whole incarnation, so only a part of it is published. */
function instanceOf({ member, incarnation }: Pick<NodeIdentity, 'member' | 'incarnation'>): string {
  return `${member}-${incarnation.slice(0, 16)}`;
}
