import { describeBytes } from '#contracts';
import { type Row, table } from './table';

/** The fields of `GET /admin/cluster` that are displayed. */
export interface ClusterStatus {
  readonly cluster_id: string;
  readonly node_id: string;
  readonly nodes: readonly {
    readonly node_id: string;
    readonly region: string;
    readonly http_url: string;
    readonly alive: boolean;
    /** `null` if the node is down or older than 0.2.0. Absent if the responding node is older than 0.2.0. */
    readonly version?: string | null;
    /** `null` if the node is down or runs 0.3.0 or older. Absent if the responding node does. */
    readonly disk?: {
      readonly free_bytes: number;
      readonly reserved_bytes: number;
      readonly waits: readonly { readonly detail: string }[];
    } | null;
  }[];
  readonly groups: readonly {
    readonly group_id: number;
    readonly regions: readonly string[] | null;
    readonly leader: string | null;
    readonly term: number;
    readonly commit_index: number;
    readonly replicas: number | null;
    readonly under_replicated: boolean;
    readonly repair: readonly string[];
    /** Absent from older nodes. */
    readonly damage?: readonly string[];
    /** Absent from older nodes. */
    readonly unhealthy?: readonly string[];
    readonly namespaces: number;
    readonly members: readonly {
      readonly node_id: string;
      readonly role: string;
      readonly match_index: number | null;
      /** Absent from older nodes. */
      readonly health?: string | null;
    }[];
  }[];
  readonly balancer?: {
    readonly state: string;
    readonly steps: readonly { readonly ts: string; readonly action: string; readonly reason: string }[];
  } | null;
}

/** Formats the cluster for people: nodes by region, groups with their members, then problems. */
export function explainStatus(status: ClusterStatus): string {
  const parts = [
    `cluster ${status.cluster_id}, as seen by ${status.node_id}\n`,
    table([['REGION', 'NODE', 'ALIVE', 'URL', 'VERSION', 'FREE', 'RESERVED'], ...nodeRows(status)]),
    table([
      ['GROUP', 'REGIONS', 'NAMESPACES', 'LEADER', 'TERM', 'COMMIT', 'MEMBER', 'REGION', 'ROLE', 'LAG'],
      ...status.groups.flatMap((group) => groupRows(group, status)),
    ]),
    ...balancerLines(status),
  ];
  const problems = problemsOf(status);
  return [...parts, ...(problems.length > 0 ? [`${problems.join('\n')}\n`] : [])].join('\n');
}

function balancerLines({ balancer }: ClusterStatus): readonly string[] {
  if (!balancer?.steps.length) return [];
  const steps = balancer.steps
    .slice(0, SHOWN_STEPS)
    .map(({ ts, action, reason }) => `  ${ts}  ${action}: ${reason}\n`);
  return [`Balancer: ${balancer.state}\n${steps.join('')}`];
}

const SHOWN_STEPS = 3;

function nodeRows({ nodes }: ClusterStatus): readonly Row[] {
  const sorted = [...nodes].sort(
    (left, right) => compare(left.region, right.region) || compare(left.node_id, right.node_id),
  );
  return sorted.map(({ region, node_id: name, alive, http_url: url, disk, version }, at) => [
    sorted[at - 1]?.region === region ? '' : region,
    name,
    alive ? 'yes' : 'NO',
    url || '-',
    alive ? versionText(version) : '-',
    disk ? describeBytes(disk.free_bytes) : '-',
    disk ? describeBytes(disk.reserved_bytes) : '-',
  ]);
}

function versionText(version: string | null = 'unknown'): string {
  return version ?? '<0.2.0';
}

function groupRows(group: ClusterStatus['groups'][number], { nodes }: ClusterStatus): readonly Row[] {
  const head = [
    group.group_id === 0 ? '0 (meta)' : String(group.group_id),
    group.regions?.join(',') ?? 'any',
    group.group_id <= 1 || (group.regions === null && group.namespaces === 0)
      ? '-'
      : String(group.namespaces),
    group.leader ?? 'NONE',
    String(group.term),
    String(group.commit_index),
  ];
  const members = group.members.map(({ node_id: name, role, match_index: match, health }) => {
    const node = nodes.find(({ node_id: id }) => id === name);
    const state = node?.alive === false ? 'down' : (health ?? 'ok');
    const lag = match === null ? '?' : String(Math.max(0, group.commit_index - match));
    return [name, node?.region ?? '?', state === 'ok' ? role : `${role} (${state})`, lag];
  });
  if (members.length === 0) return [[...head, '-', '', '', '']];
  return members.map((member, at) => [...(at === 0 ? head : head.map(() => '')), ...member]);
}

const MAKE_ROOM = 'Enlarge that disk, or delete data.';

function problemsOf({ nodes, groups }: ClusterStatus): readonly string[] {
  const down = nodes.filter(({ alive }) => !alive).map(({ node_id: name }) => name);
  const leaderless = groups.filter(({ leader }) => leader === null).map((group) => group.group_id);
  return [
    ...(down.length > 0
      ? [
          `Down: ${down.join(', ')}. Restart each node, or remove it with: agentstate cluster remove-node <node>`,
        ]
      : []),
    ...nodes.flatMap(({ disk }) => disk?.waits.map(({ detail }) => `${detail} ${MAKE_ROOM}`) ?? []),
    ...groups.flatMap(({ group_id: group, damage = [], unhealthy = [] }) =>
      [...damage, ...unhealthy].map((what) => `Group ${group} on ${what}.`),
    ),
    ...leaderless.map(
      (group) => `Group ${group} has no leader. Writes wait until a majority of its members is running.`,
    ),
    ...groups
      .filter((group) => group.under_replicated)
      .map(
        ({ group_id: group, replicas, regions }) =>
          `Group ${group} has fewer than ${replicas} live replicas${regions === null ? '' : ` in ${regions.join(', ')}`}. It tolerates fewer node failures than configured.`,
      ),
    ...groups
      .filter(({ repair }) => repair.length > 0)
      .map(({ group_id: group, repair }) => `Group ${group} is being repaired: ${repair.join(', ')}.`),
  ];
}

function compare(left: string, right: string): number {
  return left < right ? -1 : left > right ? 1 : 0;
}
