import { META_GROUP, type MemberId } from '#contracts';
import {
  describeHealth,
  nodeOf,
  shardOf,
  type ClusterView as EngineView,
  type GroupView,
  type ReplicaStatus,
} from '#replication';
import type { ClusterGroupView, ClusterView, GroupMemberView } from './cluster.view';
import { diskResponse } from './disk-response';

type Role = ReplicaStatus['role'];
type Replica = GroupView['replicas'][number];

const ROLES: Readonly<Record<Role, string>> = {
  leader: 'leader',
  follower: 'follower',
  learner: 'learner',
  candidate: 'candidate',
  preCandidate: 'pre_candidate',
};

/** Converts the cluster view to its JSON form, with node ids in place of member ids. */
export function clusterResponse(
  view: EngineView,
  self: { readonly nodeId: string; readonly region: string },
): ClusterView {
  const names = new Map<MemberId, string>(view.nodes.map(({ member, name }) => [member, name]));
  if (!names.has(view.member)) names.set(view.member, self.nodeId);
  // A group's configuration can list a member before this node has applied the member's name.
  const nameOf = (member: MemberId): string => names.get(member) ?? `member-${member}`;
  const alive = new Set(view.nodes.filter((node) => node.alive).map(({ member }) => member));
  return {
    cluster_id: view.clusterId,
    node_id: self.nodeId,
    region: self.region,
    nodes: view.nodes
      .filter(({ state, name }) => state !== 'removed' && shardOf(name) === 0)
      .map(({ name, region, httpUrl, alive, shards = 1, programVersion }) => ({
        node_id: name,
        region,
        http_url: httpUrl,
        alive,
        shards,
        version: programVersion ?? null,
        disk: diskResponse(name, view.nodes),
      })),
    groups: view.groups.map((group) => groupResponse(group, nameOf, alive)),
    heavy_callers: [...view.heavyCallers]
      .sort((left, right) => right.workMs - left.workMs)
      .map(({ member, ns, subject = null, delayed, refused }) => ({
        node_id: nodeOf(nameOf(member)),
        ns,
        subject,
        delayed,
        refused,
      })),
    balancer:
      view.balancer === undefined
        ? null
        : {
            ...view.balancer,
            steps: view.balancer.steps.map(({ timeMs, ...step }) => ({
              ts: new Date(timeMs).toISOString(),
              ...step,
            })),
            homes: (view.balancer.homes ?? []).map(({ group, pending, ...home }) => ({
              ...home,
              group_id: group,
              pending: pending ?? null,
            })),
          },
  };
}

function groupResponse(
  group: GroupView,
  nameOf: (member: MemberId) => string,
  alive: ReadonlySet<MemberId>,
): ClusterGroupView {
  const { leader, replicas } = group;
  const known = leader === undefined ? replicas : [leader];
  const highest = (value: (replica: ReplicaStatus) => number): number => Math.max(0, ...known.map(value));
  const leading = leader && replicas.find(({ role, term }) => role === 'leader' && term === leader.term);
  return {
    group_id: group.group,
    regions: group.regions ?? null,
    leader: leading === undefined ? null : nodeOf(nameOf(leading.member)),
    term: highest(({ term }) => term),
    commit_index: highest(({ commit }) => commit),
    applied_index: highest(({ applied }) => applied),
    replicas: group.wanted?.replicas ?? null,
    under_replicated: group.wanted !== undefined && liveVoters(group, alive).length < group.wanted.replicas,
    repair: repairsOf(group, nameOf),
    damage: (group.damage ?? []).map(({ member, what }) => `${nodeOf(nameOf(member))} is ${what}`),
    unhealthy: unhealthyOf(group, nameOf),
    namespaces: group.namespaces,
    writes_per_second: group.load?.perSecond ?? 0,
    // All shards follow group 0; one line for each node is enough.
    members: membersOf(group)
      .filter((member) => group.group !== META_GROUP || shardOf(nameOf(member)) === 0)
      .map((member) => memberResponse(group, member, nameOf)),
  };
}

/** Omits the causes that other fields show. The shards of a node may report the same cause for group 0. */
function unhealthyOf(
  { replicas, leader }: GroupView,
  nameOf: (member: MemberId) => string,
): readonly string[] {
  const shownElsewhere = ['ok', 'stalled', ...(leader === undefined ? ['no_leader', 'starting'] : [])];
  const lines = replicas.flatMap(({ member, health = 'ok' }) =>
    shownElsewhere.includes(health) ? [] : [`${nodeOf(nameOf(member))}: ${describeHealth(health)}`],
  );
  return [...new Set(lines)];
}

function liveVoters(group: GroupView, alive: ReadonlySet<MemberId>): readonly MemberId[] {
  return (newestOf(group)?.configuration.voters ?? []).filter((member) => alive.has(member));
}

/** Membership changes that are pending until the group matches its placement. */
function repairsOf(group: GroupView, nameOf: (member: MemberId) => string): readonly string[] {
  const { wanted } = group;
  if (wanted?.forming === true) return ['forming'];
  const configuration = newestOf(group)?.configuration;
  if (wanted === undefined || configuration === undefined) return [];
  const { voters, learners } = configuration;
  const named = (verb: string, members: readonly MemberId[]): string[] =>
    members.map((member) => `${verb} ${nameOf(member)}`);
  const leaving = [...voters, ...learners].filter(
    (member) => ![...wanted.voters, ...wanted.learners].includes(member),
  );
  return [
    ...named(
      'adding',
      wanted.voters.filter((member) => !voters.includes(member)),
    ),
    ...named(
      'adding reader',
      wanted.learners.filter((member) => !learners.includes(member)),
    ),
    ...named('removing', leaving),
  ];
}

function newestOf({ leader, replicas }: GroupView): ReplicaStatus | undefined {
  return leader ?? [...replicas].sort((left, right) => right.applied - left.applied)[0];
}

/** Members of the leader's configuration; without a leader, of the newest known configuration. */
function membersOf(group: GroupView): readonly MemberId[] {
  const newest = newestOf(group);
  if (newest === undefined) return [];
  const { voters, votersOutgoing, learners, learnersNext } = newest.configuration;
  return [...new Set([...voters, ...votersOutgoing, ...learners, ...learnersNext])].sort(
    (left, right) => left - right,
  );
}

function memberResponse(
  group: GroupView,
  member: MemberId,
  nameOf: (member: MemberId) => string,
): GroupMemberView {
  const { leader, replicas } = group;
  const replica: Replica | undefined = replicas.find((one) => one.member === member);
  // A new replica does not have its group's configuration yet, so its own status cannot say that it is a learner.
  const isLearner = newestOf(group)?.configuration.learners.includes(member) === true;
  return {
    node_id: nodeOf(nameOf(member)),
    shard: shardOf(nameOf(member)),
    role: isLearner ? 'learner' : replica === undefined ? 'follower' : ROLES[replica.role],
    match_index: leader?.matches.find((one) => one.member === member)?.match ?? null,
    health: replica?.health ?? null,
  };
}
