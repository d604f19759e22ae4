import type { GroupId } from '#contracts';
import { type ReplicaStatus, shardOf } from '#replication';
import type { SimHost } from '../sim-host';
import type { Copy, CopyContext, Progress } from './copy';

// The copies of whole replicas, which start when a node starts.

const REPLICAS = 3;

/** A follower returns after its leader has trimmed the entries that it lacks. */
export function catchUp(context: CopyContext): Copy {
  const { cluster, caller, ns, data } = context;
  const group = cluster.world.homeOf(ns);
  let follower: SimHost;
  let floor = 0;
  return {
    async prepare(): Promise<void> {
      await data.write(ns);
      follower = await someFollower(context);
      const last = replicaOn(follower, group)?.last?.index ?? 0;
      follower.crash(false);
      await data.write(ns);
      // A snapshot keeps the log that follows it.
      const { snapshots } = await caller.untilDone('manifest', (engine) => engine.snapshots.manifest());
      if (snapshots.length > 0) await caller.untilDone('snapshot', (engine) => engine.snapshots.take());
      while (floor <= last) {
        await caller.pause(100);
        floor = leaderOf(context)?.floor ?? 0;
      }
    },
    advance(): Promise<Progress> {
      follower.boot();
      return progressIf((replicaOn(follower, group)?.applied ?? 0) >= floor);
    },
    check: () => data.check(ns),
  };
}

/** A machine is lost, and another node gets its replicas. */
export function replacement(context: CopyContext): Copy {
  const { cluster, ns, data } = context;
  let lost: SimHost;
  return {
    async prepare(): Promise<void> {
      await data.write(ns);
      lost = await someFollower(context);
    },
    advance(): Promise<Progress> {
      cluster.run.membership.lose(lost);
      return progressIf(hasVoters(context, (host) => host !== lost));
    },
    check: () => data.check(ns),
  };
}

/** The nodes restart with two shards, one after another. The second home group then moves to the new shards. */
export function moreShards(context: CopyContext): Copy {
  const { cluster, ns, data } = context;
  const remaining = [...cluster.up];
  return {
    prepare: () => data.write(ns),
    advance(): Promise<Progress> {
      const next = remaining.pop();
      if (next !== undefined) {
        next.shards = 2;
        cluster.world.crash(next, { power: false, downMs: 1 });
      }
      return progressIf(hasVoters(context, ({ name }) => shardOf(name) === 1));
    },
    check: () => data.check(ns),
  };
}

const progressIf = (isDone: boolean): Promise<Progress> => Promise.resolve(isDone ? 'done' : 'pending');

function replicaOn(host: SimHost, group: GroupId): ReplicaStatus | undefined {
  return host.statuses().find((status) => status.group === group);
}

function leaderOf({ cluster, ns }: CopyContext): ReplicaStatus | undefined {
  const group = cluster.world.homeOf(ns);
  return cluster.up.map((host) => replicaOn(host, group)).find((status) => status?.role === 'leader');
}

function votersOf(context: CopyContext): readonly SimHost[] {
  const voters = leaderOf(context)?.configuration.voters ?? [];
  return [...context.cluster.world.hosts.values()].filter(({ member }) => voters.includes(member));
}

/** Whether the group has its full number of voters, and all of them meet a condition. */
function hasVoters(context: CopyContext, isWanted: (host: SimHost) => boolean): boolean {
  const voters = votersOf(context);
  return voters.length === REPLICAS && voters.every(isWanted);
}

async function someFollower(context: CopyContext): Promise<SimHost> {
  const { cluster, caller, random, ns } = context;
  while (!hasVoters(context, ({ isUp }) => isUp)) await caller.pause(100);
  return random.pick(votersOf(context).filter((host) => !host.leads(cluster.world.homeOf(ns))));
}
