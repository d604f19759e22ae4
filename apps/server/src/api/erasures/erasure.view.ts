import { ApiProperty, ApiPropertyOptional } from '@nestjs/swagger';
import type { ErasureStatus, NodeConfirmation } from '#contracts';
import { formatTime, receiptDueMs } from '#state-machine';
import { nodeOf } from '#replication';
import type { ServerConfig } from '../../config';
import { GivenUpView, givenUpViews } from '../snapshots/snapshots-given-up.view';
import { DiskShortageView } from './disk-shortage.view';

/** Places that an erasure doesn't reach; docs/how-to/erase-data.md has the remedy for each. */
const NOT_COVERED = [
  'forks',
  'streams',
  'exported_snapshots',
  'backups',
  'quarantined_folders',
  'removed_nodes',
  'server_logs',
];

/** A backup keeps the base before its oldest moment, and gets a new base about once a day. */
const BACKUP_OVERHANG_MS = 2 * 86_400_000;

type ViewConfig = Pick<ServerConfig, 'erasureRoundsPerDay' | 'backupTargets' | 'backupRetentionSeconds'>;

class ErasedNodeView {
  @ApiProperty({ example: 'node-1' })
  node!: string;

  @ApiProperty({ example: 'eu-west-1' })
  region!: string;

  @ApiProperty({ format: 'date-time', description: 'Time at which the node confirmed the erasure' })
  erased_at!: string;
}

class ReceiptView {
  @ApiProperty({ format: 'date-time' })
  completed_at!: string;

  @ApiProperty({ type: [ErasedNodeView] })
  nodes!: readonly ErasedNodeView[];

  @ApiProperty({ type: [String], example: NOT_COVERED, description: 'Places that may still have the data' })
  not_covered!: readonly string[];

  @ApiPropertyOptional({
    format: 'date-time',
    description:
      'Time by which the backups lose the data, if uploads continue; absent without backups or their retention',
  })
  backups_expire_at?: string;

  @ApiProperty({ type: [String], description: 'Up to 1,000 namespaces that were forked from this one' })
  forks!: readonly string[];

  @ApiProperty({
    type: [GivenUpView],
    description: 'Restore points that the erasure has cost; present if there are any',
    required: false,
  })
  restore_points_given_up?: readonly GivenUpView[];
}

export class ErasureView {
  @ApiProperty({ example: '12' })
  id!: string;

  @ApiProperty({ example: 'agent://demo' })
  ns!: string;

  @ApiProperty({ type: String, enum: ['removing', 'queued', 'rewriting', 'done'] })
  state!: ErasureStatus['state'];

  @ApiPropertyOptional({ description: 'Author of the request' })
  by?: string;

  @ApiPropertyOptional({ description: 'The traceparent header of the request' })
  trace?: string;

  @ApiProperty({ format: 'date-time' })
  started_at!: string;

  @ApiProperty({ type: 'integer', description: 'Objects that were erased with all their versions' })
  objects!: number;

  @ApiProperty({ type: 'integer', description: 'All erased versions' })
  versions!: number;

  @ApiPropertyOptional({
    type: 'integer',
    description: 'Streams that were erased with the objects that own them; absent for 0',
  })
  streams?: number;

  @ApiPropertyOptional({ description: 'Only for a removal: true if the name had no data and no settings' })
  found_nothing?: boolean;

  @ApiProperty({ type: [String], description: 'While rewriting: the nodes that have not confirmed yet' })
  waiting_for!: readonly string[];

  @ApiPropertyOptional({
    type: [DiskShortageView],
    description: 'Present while nodes lack the disk space to rewrite their files, or to move the namespace',
  })
  waiting_for_disk?: readonly DiskShortageView[];

  @ApiPropertyOptional({
    format: 'date-time',
    description: 'Until the erasure is done: the estimated time of its receipt',
  })
  receipt_due_at?: string;

  @ApiPropertyOptional({ type: ReceiptView, description: 'Present once the erasure is done' })
  receipt?: ReceiptView;
}

export function viewOf(
  ns: string,
  erasure: ErasureStatus,
  forks: readonly string[],
  config: ViewConfig,
): ErasureView {
  const { id, state, provenance, startedMs, completedMs, objects, versions, streams = 0 } = erasure;
  const nodes = wholeNodes(erasure.nodes);
  const waiting_for = nodes.filter(({ erasedMs }) => erasedMs === undefined).map(({ name }) => name);
  const dueMs = receiptDueMs(erasure, config.erasureRoundsPerDay);
  const view = {
    id: `${id}`,
    ns,
    state,
    ...provenance,
    started_at: formatTime(startedMs),
    objects,
    versions,
    ...(streams > 0 && { streams }),
    ...(erasure.foundNothing && { found_nothing: true }),
    waiting_for,
    ...(dueMs !== undefined && { receipt_due_at: formatTime(dueMs) }),
  };
  if (completedMs === undefined) return view;
  const receipt = {
    completed_at: formatTime(completedMs),
    nodes: nodes.map(({ name, region, erasedMs = completedMs }) => ({
      node: name,
      region,
      erased_at: formatTime(erasedMs),
    })),
    not_covered: notCovered(erasure),
    ...backupsExpiry(completedMs, config),
    forks,
    ...(erasure.givenUp && { restore_points_given_up: givenUpViews(erasure.givenUp) }),
  };
  return { ...view, receipt };
}

function backupsExpiry(
  completedMs: number,
  { backupTargets, backupRetentionSeconds }: ViewConfig,
): Pick<ReceiptView, 'backups_expire_at'> {
  if (backupTargets.size === 0 || backupRetentionSeconds === 0) return {};
  return { backups_expire_at: formatTime(completedMs + backupRetentionSeconds * 1_000 + BACKUP_OVERHANG_MS) };
}

function notCovered({ versions, forks }: ErasureStatus): readonly string[] {
  const isRemoval = forks !== undefined;
  if (isRemoval) return NOT_COVERED.filter((place) => place !== 'streams');
  return versions === 0 ? [...NOT_COVERED, 'filter'] : NOT_COVERED;
}

/** A node has confirmed when the last of its shards has. */
function wholeNodes(shards: readonly NodeConfirmation[]): readonly NodeConfirmation[] {
  const nodes = new Map<string, NodeConfirmation>();
  for (const shard of shards) {
    const name = nodeOf(shard.name);
    const known = nodes.get(name);
    if (!known || (shard.erasedMs ?? Infinity) > (known.erasedMs ?? Infinity))
      nodes.set(name, { ...shard, name });
  }
  return [...nodes.values()];
}
