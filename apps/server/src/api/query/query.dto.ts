import {
  type IdRange,
  LIMITS,
  QUERY_ORDERS,
  type QueryOrder,
  type QueryRequest,
  type Tags,
} from '#contracts';
import { isSamePath, parseSingularPath, parseWhere, type SingularPath, tagsError } from '#state-machine';
import { oneOf, OptionalField, SWITCH, TEXT, wholeNumber } from '../requests/fields';
import { GetParameters, momentOf, PositionField, TimeField } from '../requests/parameters';

const ID_BOUNDS: readonly string[] = ['gt', 'gte', 'lt', 'lte'] satisfies (keyof IdRange)[];

/** Conditions that an object must match, all of them. */
export class FilterDto {
  @OptionalField(tagsError, {
    type: 'object',
    additionalProperties: { type: 'string' },
    example: { priority: 'high' },
  })
  tags?: Tags | null;

  @OptionalField(TEXT, { example: 'task' })
  type?: string | null;

  @OptionalField(TEXT, { description: 'Prefix of the object ids', example: 'task-' })
  prefix?: string | null;

  @OptionalField(idRangeError, {
    type: 'object',
    additionalProperties: { type: 'string' },
    description: 'Range of object ids, ordered by their UTF-8 bytes: gt, gte, lt, lte',
    example: { gte: 'task-1', lt: 'task-2' },
  })
  id?: IdRange | null;

  @OptionalField(whereError, {
    type: 'object',
    additionalProperties: true,
    description:
      'Conditions on the body by singular JSONPath (RFC 9535): a value, or an object with eq, ne, gt, gte, lt, lte, in, exists',
    example: { '$.progress': { gte: 0, lt: 1 } },
  })
  where?: Readonly<Record<string, unknown>> | null;

  @OptionalField(SWITCH, {
    description: `Allow reading more than ${LIMITS.scanObjects} objects if no index covers the query`,
    example: true,
  })
  allow_scan?: boolean | null;
}

/** Body of a query request. */
export class QueryDto extends FilterDto {
  @OptionalField(fieldsError, {
    type: [String],
    description: 'Top-level keys of the body to return',
    example: ['status'],
  })
  fields?: readonly string[] | null;

  @OptionalField(oneOf(QUERY_ORDERS), { default: 'id' })
  order?: QueryOrder | null;

  @OptionalField(wholeNumber(1, LIMITS.pageRows), { default: LIMITS.pageRowsDefault })
  limit?: number | null;

  @OptionalField(TEXT, { description: 'X-Next-Cursor of the previous page' })
  cursor?: string | null;

  @OptionalField(SWITCH, {
    description: 'Return the number of all matching objects in X-Total-Count',
    example: true,
  })
  count?: boolean | null;

  @PositionField('Query the objects at this commit position')
  at_seq?: number | null;

  @TimeField('at_seq')
  at?: string | null;
}

/** Query parameters of a query. */
export class QueryParameters extends GetParameters {
  @OptionalField(SWITCH, false)
  allow_scan?: boolean;

  @OptionalField(SWITCH, false)
  count?: boolean;
}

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
