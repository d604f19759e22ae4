import { LIMITS } from '#contracts';
import type { AuditLevel } from '#replication';
import { AUDIT_LEVELS, auditLevel } from '../../config/value-forms';
import { nameError } from '../cluster/node-name';
import { pathsError } from '../query/query.dto';
import { nested, oneOf, OptionalField, wholeNumber } from '../requests/fields';
import { SearchSettingsDto } from '../search/search-settings.dto';

/** Upper limit of all numeric settings, well within the integers that a double represents exactly. */
const SETTING_MAX = 1_000_000_000_000;

/** Limits for the live data of a namespace. */
export class QuotaDto {
  @OptionalField(wholeNumber(0, SETTING_MAX), {
    nullable: true,
    example: 100_000,
    description: 'null: QUOTA_OBJECTS',
  })
  objects?: number | null;

  @OptionalField(wholeNumber(0, SETTING_MAX), {
    nullable: true,
    example: 1_073_741_824,
    description: 'Of objects and streams; null: QUOTA_BYTES',
  })
  bytes?: number | null;

  @OptionalField(wholeNumber(0, SETTING_MAX), {
    nullable: true,
    example: 10_000,
    description: 'null: QUOTA_STREAMS',
  })
  streams?: number | null;
}

/** All settings of a namespace; a request replaces them as a whole. */
export class NamespaceSettingsDto {
  @OptionalField(regionsError, {
    type: [String],
    nullable: true,
    example: ['local'],
    description:
      'Region pin: only nodes in these regions may store, serve or forward the namespace; null: any region',
  })
  regions?: readonly string[] | null;

  @OptionalField(nameError, {
    type: String,
    nullable: true,
    example: 'local',
    description: 'The region that leads the namespace; null: the leader follows the callers',
  })
  home_region?: string | null;

  @OptionalField(oneOf(['quorum', 'lease']), {
    nullable: true,
    example: 'quorum',
    description:
      'lease: the leader serves reads without a round trip, and relies on bounded clock drift; null: quorum',
  })
  reads?: 'quorum' | 'lease' | null;

  @OptionalField(oneOf(['open', 'protected']), {
    nullable: true,
    example: 'open',
    description:
      'protected: only their routes change runs, and an answer needs the operation ANSWER; null: open',
  })
  runs?: 'open' | 'protected' | null;

  @OptionalField(wholeNumber(1, LIMITS.placementReplicas), {
    nullable: true,
    example: 3,
    description: 'Voting replicas; null: DEFAULT_REPLICAS',
  })
  replicas?: number | null;

  @OptionalField(readReplicasError, {
    type: 'object',
    additionalProperties: { type: 'integer' },
    nullable: true,
    example: {},
    description: 'Additional read-only replicas by region',
  })
  read_replicas?: Readonly<Record<string, number>> | null;

  @OptionalField(wholeNumber(1, SETTING_MAX), {
    nullable: true,
    example: 500,
    description: 'Requests per second and node; null: no limit for this namespace',
  })
  max_qps?: number | null;

  @OptionalField(wholeNumber(1, SETTING_MAX), {
    nullable: true,
    description: 'The most runs that are running at once, across all workers; null: no limit',
  })
  max_running?: number | null;

  @OptionalField(wholeNumber(1, SETTING_MAX), {
    nullable: true,
    example: 65_536,
    description: 'Maximum size of a request body; null: MAX_BODY_BYTES',
  })
  max_bytes?: number | null;

  @OptionalField(nested(QuotaDto), { nullable: true, description: 'Limits for the live data' })
  quota?: QuotaDto | null;

  @OptionalField((value) => (auditLevel.parse(value as string) ? undefined : `must be ${auditLevel.form}`), {
    type: String,
    enum: AUDIT_LEVELS,
    nullable: true,
    example: 'writes',
    description: 'Requests that the audit log records; null: AUDIT_DATA_ACCESS',
  })
  audit?: AuditLevel | null;

  @OptionalField(wholeNumber(0, SETTING_MAX), {
    nullable: true,
    example: 86_400,
    description: 'Retention time of the history; null: HISTORY_RETENTION_SECONDS',
  })
  history_retention_seconds?: number | null;

  @OptionalField(wholeNumber(0, SETTING_MAX), {
    nullable: true,
    example: 1_000_000,
    description: 'Retention of the history in commits of the group; null: HISTORY_RETENTION_COMMITS',
  })
  history_retention_commits?: number | null;

  @OptionalField(wholeNumber(0, SETTING_MAX), {
    nullable: true,
    example: 1_073_741_824,
    description: 'Maximum size of the history; null: HISTORY_RETENTION_BYTES',
  })
  history_retention_bytes?: number | null;

  @OptionalField(pathsError, {
    type: [String],
    nullable: true,
    maxItems: LIMITS.fieldIndexes,
    example: ['$.status', '$.owner.id'],
    description:
      'JSON paths in the body to index for where conditions, as singular JSONPaths (RFC 9535); null: none',
  })
  indexes?: readonly string[] | null;

  @OptionalField(nested(SearchSettingsDto), {
    nullable: true,
    description: 'Searchable fields; null: all strings of the body, and no vector',
  })
  search?: SearchSettingsDto | null;
}

export class DeleteSettingsParameters {
  @OptionalField(oneOf(['true', 'false']), {
    description: 'true: delete a pattern even if its data then moves to further regions',
    example: 'false',
  })
  confirm?: 'true' | 'false';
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
