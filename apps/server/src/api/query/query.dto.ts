import { ApiHideProperty, ApiProperty } from '@nestjs/swagger';
import { IsBoolean, IsIn, IsOptional, IsString } from 'class-validator';
import {
  type IdRange,
  LIMITS,
  QUERY_ORDERS,
  type QueryOrder,
  type QueryRequest,
  type Tags,
} from '#contracts';
import { isSamePath, parseSingularPath, parseWhere, type SingularPath, tagsError } from '#state-machine';
import { GET_FIELD_RULES, GetParameters, momentOf, PositionField, TimeField } from '../requests/parameters';
import { FastValidator, type FieldRule, Valid, wholeNumber } from '../requests/validation';

const TEXT = { message: 'must be a string' };
export const TRUE_OR_FALSE = { message: 'must be true or false' };
const ORDER = { message: `must be one of ${QUERY_ORDERS.join(', ')}` };

const ID_BOUNDS: readonly string[] = ['gt', 'gte', 'lt', 'lte'] satisfies (keyof IdRange)[];

/** Conditions that an object must match, all of them. */
export class FilterDto {
  @ApiProperty({
    selfRequired: false,
    type: 'object',
    additionalProperties: { type: 'string' },
    example: { priority: 'high' },
  })
  @IsOptional()
  @Valid(tagsError)
  tags?: Tags | null;

  @ApiProperty({ required: false, type: String, example: 'task' })
  @IsOptional()
  @IsString(TEXT)
  type?: string | null;

  @ApiProperty({ required: false, type: String, description: 'Prefix of the object ids', example: 'task-' })
  @IsOptional()
  @IsString(TEXT)
  prefix?: string | null;

  @ApiProperty({
    selfRequired: false,
    type: 'object',
    additionalProperties: { type: 'string' },
    description: 'Range of object ids, ordered by their UTF-8 bytes: gt, gte, lt, lte',
    example: { gte: 'task-1', lt: 'task-2' },
  })
  @IsOptional()
  @Valid(idRangeError)
  id?: IdRange | null;

  @ApiProperty({
    selfRequired: false,
    type: 'object',
    additionalProperties: true,
    description:
      'Conditions on the body by singular JSONPath (RFC 9535): a value, or an object with eq, ne, gt, gte, lt, lte, in, exists',
    example: { '$.progress': { gte: 0, lt: 1 } },
  })
  @IsOptional()
  @Valid(whereError)
  where?: Readonly<Record<string, unknown>> | null;

  @ApiProperty({
    required: false,
    type: 'boolean',
    description: `Allow reading more than ${LIMITS.scanObjects} objects if no index covers the query`,
    example: true,
  })
  @IsOptional()
  @IsBoolean(TRUE_OR_FALSE)
  allow_scan?: boolean | null;
}

/** Body of a query request. */
export class QueryDto extends FilterDto {
  @ApiProperty({
    required: false,
    type: [String],
    description: 'Top-level keys of the body to return',
    example: ['status'],
  })
  @IsOptional()
  @Valid(fieldsError)
  fields?: readonly string[] | null;

  @ApiProperty({ required: false, enum: QUERY_ORDERS, default: 'id' })
  @IsOptional()
  @IsIn(QUERY_ORDERS, ORDER)
  order?: QueryOrder | null;

  @ApiProperty({
    required: false,
    minimum: 1,
    maximum: LIMITS.pageRows,
    default: LIMITS.pageRowsDefault,
    type: 'integer',
  })
  @IsOptional()
  @Valid(wholeNumber(1, LIMITS.pageRows))
  limit?: number | null;

  @ApiProperty({ required: false, type: String, description: 'X-Next-Cursor of the previous page' })
  @IsOptional()
  @IsString(TEXT)
  cursor?: string | null;

  @ApiProperty({
    required: false,
    type: 'boolean',
    description: 'Return the number of all matching objects in X-Total-Count',
    example: true,
  })
  @IsOptional()
  @IsBoolean(TRUE_OR_FALSE)
  count?: boolean | null;

  @PositionField('Query the objects at this commit position')
  at_seq?: number | null;

  @TimeField('at_seq')
  at?: string | null;
}

/** Query parameters of a query. */
export class QueryParameters extends GetParameters {
  @ApiHideProperty()
  @IsOptional()
  @IsBoolean(TRUE_OR_FALSE)
  allow_scan?: boolean;

  @ApiHideProperty()
  @IsOptional()
  @IsBoolean(TRUE_OR_FALSE)
  count?: boolean;
}

const textError: FieldRule = (value) => (typeof value === 'string' ? undefined : TEXT.message);
const switchError: FieldRule = (value) => (typeof value === 'boolean' ? undefined : TRUE_OR_FALSE.message);
const SWITCHES = { allow_scan: switchError, count: switchError };

/** Validates {@link QueryDto} fast. */
export const QUERY_FIELDS = new FastValidator({
  ...SWITCHES,
  tags: tagsError,
  type: textError,
  prefix: textError,
  id: idRangeError,
  where: whereError,
  fields: fieldsError,
  order: (value) => (QUERY_ORDERS.includes(value as QueryOrder) ? undefined : ORDER.message),
  limit: wholeNumber(1, LIMITS.pageRows),
  cursor: textError,
  at_seq: GET_FIELD_RULES.at_seq,
  at: GET_FIELD_RULES.at,
});

/** Validates {@link QueryParameters} fast. */
export const QUERY_PARAMETERS = new FastValidator({ ...GET_FIELD_RULES, ...SWITCHES });

export function whereError(where: unknown): string | undefined {
  const parsed = parseWhere(where);
  return parsed.kind === 'malformed' ? `${parsed.error.field}: ${parsed.error.reason}` : undefined;
}

/** Describes why a list of paths to index is invalid; `undefined` if it is valid. */
export function pathsError(value: unknown): string | undefined {
  if (!Array.isArray(value)) return 'must be a list of JSONPaths, or null for none';
  if (value.length > LIMITS.fieldIndexes) return `must have at most ${LIMITS.fieldIndexes} paths`;
  const paths: SingularPath[] = [];
  for (const text of value as readonly unknown[]) {
    if (typeof text !== 'string') return 'must contain only strings';
    if (text.length > LIMITS.fieldIndexPathCharacters)
      return `must not contain a path longer than ${LIMITS.fieldIndexPathCharacters} characters`;
    const parsed = parseSingularPath(text);
    if (parsed.kind === 'malformed')
      return `${text} is not a singular JSONPath: at character ${parsed.at}, ${parsed.reason}`;
    if (paths.some((path) => isSamePath(path, parsed.path))) return `must not contain ${text} twice`;
    paths.push(parsed.path);
  }
  return undefined;
}

function idRangeError(range: unknown): string | undefined {
  const isRange =
    typeof range === 'object' &&
    range !== null &&
    !Array.isArray(range) &&
    Object.entries(range).every(([name, id]) => ID_BOUNDS.includes(name) && typeof id === 'string');
  return isRange ? undefined : `must be an object with strings in ${ID_BOUNDS.join(', ')}`;
}

function fieldsError(fields: unknown): string | undefined {
  return Array.isArray(fields) &&
    fields.length <= LIMITS.queryFields &&
    fields.every((field) => typeof field === 'string')
    ? undefined
    : `must be a list of at most ${LIMITS.queryFields} strings`;
}

/** Converts a validated query for the engine. A parameter in the URL overrides the field of the same name. */
export function queryRequest(ns: string, query: QueryDto, parameters: QueryParameters = {}): QueryRequest {
  const where = query.where ? parseWhere(query.where) : undefined;
  if (where?.kind === 'malformed') throw new Error('malformed where after successful validation');
  return {
    kind: 'query',
    ns,
    at: momentOf({ at: parameters.at ?? query.at, at_seq: parameters.at_seq ?? query.at_seq }),
    tags: query.tags ?? undefined,
    type: query.type ?? undefined,
    prefix: query.prefix ?? undefined,
    ids: query.id ?? undefined,
    where: where?.conditions,
    allowScan: parameters.allow_scan ?? query.allow_scan ?? undefined,
    fields: query.fields ?? undefined,
    order: query.order ?? 'id',
    limit: query.limit ?? LIMITS.pageRowsDefault,
    cursor: query.cursor ?? undefined,
  };
}
