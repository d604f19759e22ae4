import { ApiProperty } from '@nestjs/swagger';
import { IsOptional } from 'class-validator';
import { LIMITS } from '#contracts';
import { type AuditLevel, QUOTA_RESOURCES } from '#replication';
import { AUDIT_LEVELS, auditLevel } from '../../config/value-forms';
import { nameError } from '../cluster/node-name';
import { pathsError } from '../query/query.dto';
import { Valid, wholeNumber } from '../requests/validation';
import { SearchSettingsDto, searchSettingsError } from '../search/search-settings.dto';

/** Upper limit of all numeric settings, well within the integers that a double represents exactly. */
const SETTING_MAX = 1_000_000_000_000;

const QUOTA_LIMIT = {
  required: false,
  type: 'integer',
  nullable: true,
  minimum: 0,
  maximum: SETTING_MAX,
} as const;

/** Limits for the live data of a namespace. */
export class QuotaDto {
  @ApiProperty({ ...QUOTA_LIMIT, example: 100_000, description: 'null: QUOTA_OBJECTS' })
  objects?: number | null;

  @ApiProperty({
    ...QUOTA_LIMIT,
    example: 1_073_741_824,
    description: 'Of objects and streams; null: QUOTA_BYTES',
  })
  bytes?: number | null;

  @ApiProperty({ ...QUOTA_LIMIT, example: 10_000, description: 'null: QUOTA_STREAMS' })
  streams?: number | null;
}

/** All settings of a namespace; a request replaces them as a whole. */
export class NamespaceSettingsDto {
  @ApiProperty({
    required: false,
    type: [String],
    nullable: true,
    example: ['local'],
    description:
      'Region pin: only nodes in these regions may store, serve or forward the namespace; null: any region',
  })
  @IsOptional()
  @Valid(regionsError)
  regions?: readonly string[] | null;

  @ApiProperty({
    required: false,
    type: String,
    nullable: true,
    example: 'local',
    description: 'The region that leads the namespace; null: the leader follows the callers',
  })
  @IsOptional()
  @Valid(nameError)
  home_region?: string | null;

  @ApiProperty({
    required: false,
    type: String,
    enum: ['quorum', 'lease'],
    nullable: true,
    example: 'quorum',
    description:
      'lease: the leader serves reads without a round trip, and relies on bounded clock drift; null: quorum',
  })
  @IsOptional()
  @Valid((value) => (value === 'quorum' || value === 'lease' ? undefined : 'must be quorum or lease'))
  reads?: 'quorum' | 'lease' | null;

  @ApiProperty({
    required: false,
    type: 'integer',
    nullable: true,
    minimum: 1,
    maximum: LIMITS.placementReplicas,
    example: 3,
    description: 'Voting replicas; null: DEFAULT_REPLICAS',
  })
  @IsOptional()
  @Valid(wholeNumber(1, LIMITS.placementReplicas))
  replicas?: number | null;

  @ApiProperty({
    selfRequired: false,
    type: 'object',
    additionalProperties: { type: 'integer' },
    nullable: true,
    example: {},
    description: 'Additional read-only replicas by region',
  })
  @IsOptional()
  @Valid(readReplicasError)
  read_replicas?: Readonly<Record<string, number>> | null;

  @ApiProperty({
    required: false,
    type: 'integer',
    nullable: true,
    minimum: 1,
    maximum: SETTING_MAX,
    example: 500,
    description: 'Requests per second and node; null: no limit for this namespace',
  })
  @IsOptional()
  @Valid(wholeNumber(1, SETTING_MAX))
  max_qps?: number | null;

  @ApiProperty({
    required: false,
    type: 'integer',
    nullable: true,
    minimum: 1,
    maximum: SETTING_MAX,
    example: 65_536,
    description: 'Maximum size of a request body; null: MAX_BODY_BYTES',
  })
  @IsOptional()
  @Valid(wholeNumber(1, SETTING_MAX))
  max_bytes?: number | null;

  @ApiProperty({ required: false, type: QuotaDto, nullable: true, description: 'Limits for the live data' })
  @IsOptional()
  @Valid(quotaError)
  quota?: QuotaDto | null;

  @ApiProperty({
    required: false,
    type: String,
    enum: AUDIT_LEVELS,
    nullable: true,
    example: 'writes',
    description: 'Requests that the audit log records; null: AUDIT_DATA_ACCESS',
  })
  @IsOptional()
  @Valid((value) => (auditLevel.parse(value as string) ? undefined : `must be ${auditLevel.form}`))
  audit?: AuditLevel | null;

  @ApiProperty({
    required: false,
    type: 'integer',
    nullable: true,
    minimum: 0,
    maximum: SETTING_MAX,
    example: 86_400,
    description: 'Retention time of the history; null: HISTORY_RETENTION_SECONDS',
  })
  @IsOptional()
  @Valid(wholeNumber(0, SETTING_MAX))
  history_retention_seconds?: number | null;

  @ApiProperty({
    required: false,
    type: 'integer',
    nullable: true,
    minimum: 0,
    maximum: SETTING_MAX,
    example: 1_000_000,
    description: 'Retention of the history in commits of the group; null: HISTORY_RETENTION_COMMITS',
  })
  @IsOptional()
  @Valid(wholeNumber(0, SETTING_MAX))
  history_retention_commits?: number | null;

  @ApiProperty({
    required: false,
    type: 'integer',
    nullable: true,
    minimum: 0,
    maximum: SETTING_MAX,
    example: 1_073_741_824,
    description: 'Maximum size of the history; null: HISTORY_RETENTION_BYTES',
  })
  @IsOptional()
  @Valid(wholeNumber(0, SETTING_MAX))
  history_retention_bytes?: number | null;

  @ApiProperty({
    required: false,
    type: [String],
    nullable: true,
    maxItems: LIMITS.fieldIndexes,
    example: ['$.status', '$.owner.id'],
    description:
      'JSON paths in the body to index for where conditions, as singular JSONPaths (RFC 9535); null: none',
  })
  @IsOptional()
  @Valid(pathsError)
  indexes?: readonly string[] | null;

  @ApiProperty({
    required: false,
    type: SearchSettingsDto,
    nullable: true,
    description: 'Searchable fields; null: all strings of the body, and no vector',
  })
  @IsOptional()
  @Valid(searchSettingsError)
  search?: SearchSettingsDto | null;
}

function quotaError(value: unknown): string | undefined {
  const form = 'must be an object with limits for objects, bytes or streams';
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return form;
  for (const [name, limit] of Object.entries(value)) {
    if (!QUOTA_RESOURCES.some((resource) => resource === name)) return form;
    const reason = limit === null ? undefined : wholeNumber(0, SETTING_MAX)(limit);
    if (reason !== undefined) return `${name} ${reason}`;
  }
  return undefined;
}

/** Describes why the regions of a pin are invalid; `undefined` if they are valid. */
function regionsError(value: unknown): string | undefined {
  if (!Array.isArray(value)) return 'must be a list of regions, or null to allow any';
  if (value.length === 0) return 'must contain at least one region; send null to allow any';
  if (value.length > LIMITS.placementRegions) return `must have at most ${LIMITS.placementRegions} regions`;
  if (new Set(value).size !== value.length) return 'must not contain a region twice';
  const reason = value.map(nameError).find((why) => why !== undefined);
  return reason && `each ${reason}`;
}

/** Describes why a map of replica counts by region is invalid; `undefined` if it is valid. */
function readReplicasError(value: unknown): string | undefined {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    return 'must be an object that maps regions to numbers';
  const entries = Object.entries(value);
  if (entries.length > LIMITS.placementRegions) return `must have at most ${LIMITS.placementRegions} regions`;
  for (const [region, count] of entries) {
    if (nameError(region) !== undefined) return `each key ${nameError(region)}`;
    const isCount = Number.isInteger(count) && count >= 1 && count <= LIMITS.placementReplicas;
    if (!isCount) return `must have whole numbers from 1 to ${LIMITS.placementReplicas} as values`;
  }
  return undefined;
}
