import { ApiProperty } from '@nestjs/swagger';
import { DiskShortageView } from '../erasures/disk-shortage.view';
import { SearchSettingsDto } from '../search/search-settings.dto';
import { GivenUpView } from '../snapshots/snapshots-given-up.view';
import { NamespaceSettingsDto, QuotaDto } from './namespace-settings.dto';

/** A configured namespace or pattern. `null` means that the setting of an enclosing pattern applies, or the default. */
export class NamespaceView {
  @ApiProperty({ example: 'agent://demo' })
  ns!: string;

  @ApiProperty({
    type: [String],
    nullable: true,
    example: ['local'],
    description:
      'Region pin: only nodes in these regions may store, serve or forward the namespace; null: any region',
  })
  regions!: readonly string[] | null;

  @ApiProperty({ required: false, example: 'local', description: 'The region that leads it, if set' })
  home_region?: string;

  @ApiProperty({
    required: false,
    enum: ['lease', 'quorum'],
    example: 'lease',
    description: 'quorum is only shown below a pattern',
  })
  reads?: string;

  @ApiProperty({
    required: false,
    enum: ['protected', 'open'],
    example: 'protected',
    description: 'open is only shown below a pattern',
  })
  runs?: string;

  @ApiProperty({ type: 'integer', example: 3, description: 'Configured number of voting replicas' })
  replicas!: number;

  @ApiProperty({
    type: 'object',
    additionalProperties: { type: 'integer' },
    example: {},
    description: 'Additional read-only replicas by region',
  })
  read_replicas!: Readonly<Record<string, number>>;

  @ApiProperty({ type: 'integer', nullable: true, example: 500 })
  max_qps!: number | null;

  @ApiProperty({ type: 'integer', required: false, example: 20 })
  max_running?: number;

  @ApiProperty({ type: 'integer', nullable: true, example: 65_536 })
  max_bytes!: number | null;

  @ApiProperty({ required: false, type: QuotaDto, description: 'Limits for the live data, if set' })
  quota?: QuotaDto;

  @ApiProperty({
    required: false,
    example: 'writes',
    description: 'Requests that the audit log records, if set',
  })
  audit?: string;

  @ApiProperty({ type: 'integer', nullable: true, example: null })
  history_retention_seconds!: number | null;

  @ApiProperty({ type: 'integer', nullable: true, example: null })
  history_retention_commits!: number | null;

  @ApiProperty({ type: 'integer', nullable: true, example: null })
  history_retention_bytes!: number | null;

  @ApiProperty({
    type: [String],
    example: ['$.status', '$.owner.id'],
    description: 'Indexed JSON paths in the body',
  })
  indexes!: readonly string[];

  @ApiProperty({
    type: [String],
    nullable: true,
    example: ['$.owner.id'],
    description:
      'Indexes that are still being built and not used yet; null if this node cannot determine them now',
  })
  indexes_building!: readonly string[] | null;

  @ApiProperty({ required: false, type: SearchSettingsDto, description: 'Searchable fields, if set' })
  search?: SearchSettingsDto;

  @ApiProperty({
    required: false,
    type: NamespaceSettingsDto,
    description: 'Only below a pattern: its own settings, completed by those of the enclosing patterns',
  })
  effective?: NamespaceSettingsDto;

  @ApiProperty({
    type: [String],
    nullable: true,
    example: null,
    description:
      'The regions that may store its data and history once these settings are deleted; null: any region',
  })
  regions_after_delete!: readonly string[] | null;

  @ApiProperty({
    type: 'integer',
    example: 2,
    description: 'The group that serves it; of a pattern, the first of group_ids',
  })
  group_id!: number;

  @ApiProperty({
    required: false,
    type: 'integer',
    isArray: true,
    example: [2, 3],
    description: 'Only of a pattern: the groups over which its new namespaces are spread',
  })
  group_ids?: readonly number[];

  @ApiProperty({
    type: 'integer',
    nullable: true,
    example: null,
    description: 'Target group of the move; null unless the state is moving',
  })
  moving_to_group_id!: number | null;

  @ApiProperty({
    enum: ['active', 'moving', 'erasing'],
    example: 'active',
    description:
      'moving: its data is being copied to the group that matches its settings; erasing: the new group serves it, and old copies on other nodes are still being erased',
  })
  state!: string;

  @ApiProperty({
    example: false,
    description: 'Whether its regions have fewer nodes than it needs replicas',
  })
  under_replicated!: boolean;

  @ApiProperty({
    required: false,
    example: false,
    description:
      'Only in the list: true if this node reaches no working leader of its group; otherwise absent',
  })
  unreachable?: boolean;

  @ApiProperty({
    required: false,
    type: [DiskShortageView],
    description: 'Present while its move, its indexes or the erasure of its old copies wait for disk space',
  })
  waiting_for_disk?: readonly DiskShortageView[];

  @ApiProperty({
    required: false,
    type: [GivenUpView],
    description:
      'The last restore points that were lost because its bytes had to leave its earlier groups, if any',
  })
  restore_points_given_up?: readonly GivenUpView[];
}
