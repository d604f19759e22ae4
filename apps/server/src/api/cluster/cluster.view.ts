import { ApiProperty } from '@nestjs/swagger';
import { HEALTH_CAUSES } from '#replication';

/** A copy that waits for room on a disk, or that was refused in the last five seconds. */
export class DiskWaitView {
  @ApiProperty({
    example: 'move',
    description: 'The kind of copy, such as move, fork, merge, erasure, snapshot, catch_up or index',
  })
  work!: string;

  @ApiProperty({ type: 'integer', nullable: true, example: 2, description: 'null: all groups of the node' })
  group_id!: number | null;

  @ApiProperty({
    type: String,
    nullable: true,
    example: 'agent://demo',
    description: 'The namespace of a move or an index; otherwise null',
  })
  ns!: string | null;

  @ApiProperty({ type: 'integer', example: 1_610_612_736, description: 'The free space that the disk lacks' })
  missing_bytes!: number;

  @ApiProperty({ example: 'Namespace agent://demo: the move needs 1.5 GiB more free disk space on node-1.' })
  detail!: string;
}

/** The disk of a node. */
export class DiskView {
  @ApiProperty({ type: 'integer', example: 5_368_709_120, description: 'Includes the reserved bytes' })
  free_bytes!: number;

  @ApiProperty({
    type: 'integer',
    example: 268_435_456,
    description: 'With less free space, the node refuses writes that add data',
  })
  margin_bytes!: number;

  @ApiProperty({
    type: 'integer',
    example: 0,
    description: 'The room that running copies have reserved and not used yet',
  })
  reserved_bytes!: number;

  @ApiProperty({ type: [DiskWaitView], description: 'The copies that lack room, the largest lack first' })
  waits!: readonly DiskWaitView[];
}

/** A node of the cluster. */
export class ClusterNodeView {
  @ApiProperty({ example: 'node-1' })
  node_id!: string;

  @ApiProperty({ example: 'us-west-2' })
  region!: string;

  @ApiProperty({
    example: 'http://127.0.0.1:8081',
    description: 'URL of the node for clients, as reported by the node; empty until reported',
  })
  http_url!: string;

  @ApiProperty({ example: true, description: 'Whether it responded to this node within a second' })
  alive!: boolean;

  @ApiProperty({ type: 'integer', example: 1, description: 'Number of its engine processes' })
  shards!: number;

  @ApiProperty({
    type: String,
    nullable: true,
    example: '0.2.0',
    description: 'The version of AgentState that it runs; null if it is not alive, or older than 0.2.0',
  })
  version!: string | null;

  @ApiProperty({
    type: DiskView,
    nullable: true,
    description: 'null if the node is not alive, or runs 0.3.0 or older',
  })
  disk!: DiskView | null;
}

/** A step of the balancer. */
export class BalancerStepView {
  @ApiProperty({ format: 'date-time', example: '2026-11-23T09:00:00.000Z' })
  ts!: string;

  @ApiProperty({ example: 'move agent://demo from group 1 to group 2' })
  action!: string;

  @ApiProperty({ example: 'the leader of group 1 handles 4000 writes/s, that of group 2 only 10' })
  reason!: string;
}

/** The region that should lead a namespace. */
export class HomeView {
  @ApiProperty({ example: 'agent://demo' })
  ns!: string;

  @ApiProperty({ example: 'eu-west-1' })
  region!: string;

  @ApiProperty({ type: 'integer', example: 1 })
  group_id!: number;

  @ApiProperty({ example: '96 of 100 requests arrived in eu-west-1' })
  reason!: string;

  @ApiProperty({
    type: String,
    nullable: true,
    example: null,
    description: 'Why the region does not lead the namespace yet; null if it, or a region close to it, does',
  })
  pending!: string | null;
}

/** The state of the balancer. */
export class BalancerView {
  @ApiProperty({ enum: ['all', 'leaders', 'off'], example: 'all' })
  mode!: string;

  @ApiProperty({ example: 'spreading leaders', description: 'The result of its last check' })
  state!: string;

  @ApiProperty({ type: [BalancerStepView], description: 'Its last ten steps, newest first' })
  steps!: readonly BalancerStepView[];

  @ApiProperty({
    type: [HomeView],
    description: 'Up to 100 namespaces with a home region, pending ones first',
  })
  homes!: readonly HomeView[];
}

/** A member of a replication group. */
export class GroupMemberView {
  @ApiProperty({ example: 'node-1' })
  node_id!: string;

  @ApiProperty({
    enum: ['leader', 'follower', 'learner', 'candidate', 'pre_candidate'],
    example: 'leader',
    description:
      'As reported by the member; if it does not respond, follower or learner according to the configuration',
  })
  role!: string;

  @ApiProperty({ type: 'integer', example: 0, description: 'The shard of the node that holds the replica' })
  shard!: number;

  @ApiProperty({
    type: 'integer',
    nullable: true,
    example: 42,
    description: 'Last log index known to match the leader; null if the group has no leader',
  })
  match_index!: number | null;

  @ApiProperty({
    type: String,
    nullable: true,
    example: 'ok',
    description: `ok, or one of ${Object.keys(HEALTH_CAUSES).join(', ')}; null if the member does not respond or report it`,
  })
  health!: string | null;
}

/** A replication group. */
export class ClusterGroupView {
  @ApiProperty({
    type: 'integer',
    example: 1,
    description: '0 is the group that stores the cluster metadata',
  })
  group_id!: number;

  @ApiProperty({
    type: [String],
    nullable: true,
    example: null,
    description: 'Regions that may store it; null: any',
  })
  regions!: readonly string[] | null;

  @ApiProperty({
    type: String,
    nullable: true,
    example: 'node-1',
    description: 'null: no responding node is the leader',
  })
  leader!: string | null;

  @ApiProperty({ type: 'integer', example: 2 })
  term!: number;

  @ApiProperty({
    type: 'integer',
    example: 42,
    description: 'As reported by the leader; without a leader, the highest known value',
  })
  commit_index!: number;

  @ApiProperty({
    type: 'integer',
    example: 42,
    description: 'As reported by the leader; without a leader, the highest known value',
  })
  applied_index!: number;

  @ApiProperty({
    type: 'integer',
    nullable: true,
    example: 3,
    description: 'Configured number of voters; null for group 0',
  })
  replicas!: number | null;

  @ApiProperty({ example: false, description: 'Whether it has fewer live voters than configured' })
  under_replicated!: boolean;

  @ApiProperty({
    type: [String],
    example: [],
    description: 'Pending membership changes; empty when the placement is as configured',
  })
  repair!: readonly string[];

  @ApiProperty({
    type: [String],
    example: [],
    description: 'For each node on which its data is damaged: the problem and the next step',
  })
  damage!: readonly string[];

  @ApiProperty({
    type: [String],
    example: ['node-2: the disk is much slower than those of the other voters'],
    description: 'The unhealthy replicas, each with its cause',
  })
  unhealthy!: readonly string[];

  @ApiProperty({ type: 'integer', example: 0, description: 'Number of configured namespaces that it serves' })
  namespaces!: number;

  @ApiProperty({
    type: 'integer',
    example: 120,
    description: 'Commits per second, over the last five seconds',
  })
  writes_per_second!: number;

  @ApiProperty({ type: [GroupMemberView] })
  members!: readonly GroupMemberView[];
}

/** A caller whose requests a node has delayed or refused in the last 30 to 60 seconds. */
export class HeavyCallerView {
  @ApiProperty({ example: 'node-1' })
  node_id!: string;

  @ApiProperty({ example: 'agent://demo' })
  ns!: string;

  @ApiProperty({
    type: String,
    nullable: true,
    example: 'crawler-7',
    description: 'The subject of its token; null without one, and in a namespace with a region pin',
  })
  subject!: string | null;

  @ApiProperty({ type: 'integer', example: 420, description: 'Waits of at least 100 ms' })
  delayed!: number;

  @ApiProperty({ type: 'integer', example: 35 })
  refused!: number;
}

/** The cluster as seen by the responding node. */
export class ClusterView {
  @ApiProperty({ example: '6f1c0a7de3b94c52a8d07f10c39be245' })
  cluster_id!: string;

  @ApiProperty({ example: 'node-1', description: 'The responding node' })
  node_id!: string;

  @ApiProperty({ example: 'us-west-2', description: 'Its region' })
  region!: string;

  @ApiProperty({ type: [ClusterNodeView] })
  nodes!: readonly ClusterNodeView[];

  @ApiProperty({ type: [ClusterGroupView] })
  groups!: readonly ClusterGroupView[];

  @ApiProperty({ type: [HeavyCallerView], description: 'Up to five for each node, the heaviest first' })
  heavy_callers!: readonly HeavyCallerView[];

  @ApiProperty({ type: BalancerView, nullable: true, description: 'null while group 0 has no leader' })
  balancer!: BalancerView | null;
}

/** Environment variables for a new node. */
export class NewNodeView {
  @ApiProperty({ type: String, nullable: true, example: 'node-4', description: 'The requested id' })
  node_id!: string | null;

  @ApiProperty({
    type: 'object',
    additionalProperties: { type: 'string' },
    example: { NODE_ID: 'node-4', CLUSTER_JOIN: '10.0.0.1:7400,10.0.0.2:7400' },
    description: 'Environment variables for the new node',
  })
  environment!: Readonly<Record<string, string>>;

  @ApiProperty({
    type: [String],
    example: ['CLUSTER_SECRET'],
    description: 'Variables to copy from an existing node; their values are never returned',
  })
  same_as_here!: readonly string[];

  @ApiProperty({ example: 'Start the new node with these variables. It joins automatically.' })
  detail!: string;
}

/** State of a node removal. */
export class RemovedNodeView {
  @ApiProperty({ example: 'node-3' })
  node_id!: string;

  @ApiProperty({
    enum: ['leaving', 'removed'],
    example: 'leaving',
    description:
      'leaving: its replicas are moving to other nodes; GET /admin/cluster omits the node once it is removed',
  })
  state!: string;
}

/** A leadership transfer that has started. */
export class TransferView {
  @ApiProperty({ type: 'integer', example: 1 })
  group_id!: number;

  @ApiProperty({
    example: 'node-2',
    description: 'The requested leader; GET /admin/cluster shows the current one',
  })
  node_id!: string;
}

export class ErasureRoundView {
  @ApiProperty({ example: 'agent://demo' })
  ns!: string;

  @ApiProperty({ type: 'integer', example: 1, description: 'The group whose files the round rewrites' })
  group_id!: number;
}
