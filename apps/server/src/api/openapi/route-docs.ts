import type { Type } from '@nestjs/common';
import {
  ApiBody,
  ApiConsumes,
  ApiExtraModels,
  ApiHeader,
  ApiOperation,
  type ApiOperationOptions,
  ApiParam,
  ApiProperty,
  ApiQuery,
  ApiResponse,
  getSchemaPath,
} from '@nestjs/swagger';
import { ERROR_CODES, type ErrorCode } from '#contracts';
import { PROBLEM_CONTENT_TYPE, STATUS_TABLE } from '../../http/errors';
import type { RouteRules } from '../../pipeline';

/** A documented path parameter or header, with a valid example. */
export interface Parameter {
  readonly name: string;
  readonly description: string;
  readonly type?: 'string' | 'integer';
  readonly example?: string | number;
}

const NAMESPACE: Parameter = {
  name: 'ns',
  description: 'Namespace, percent-encoded as one segment',
  example: 'agent://demo',
};
const ID: Parameter = { name: 'id', description: 'Id of the object, percent-encoded', example: 'task-1' };

export interface RouteDocs {
  readonly summary: string;
  /** Default: 200. */
  readonly status?: 201 | 202 | 204;
  /** Class of the object in a `200` response, or of its items with `isArray`. Text if absent. */
  readonly response?: Type<unknown>;
  readonly isArray?: boolean;
  /** Whether items of the array can be `null`. */
  readonly hasNulls?: boolean;
  /** Describes when the response is 204 instead. */
  readonly empty?: string;
  readonly contentType?: string;
  /** Replaces a plain JSON body: a merge patch, or a list of JSON Patch operations. */
  readonly patches?: { readonly merge: Type<unknown>; readonly json: Type<unknown> };
  /** Path parameters other than the namespace and the id of an object. */
  readonly path?: readonly Parameter[];
  readonly headers?: readonly Parameter[];
  /** Errors in addition to those of every request, and of every JSON body. */
  readonly errors?: readonly ErrorCode[];
}

/** Returns the decorators that describe a route in the OpenAPI document. */
export function documentationOf(url: string, route: RouteRules & RouteDocs): MethodDecorator[] {
  const known = [...(route.path ?? []), NAMESPACE, ID];
  const path = url.split('/').flatMap((segment) => known.find(({ name }) => segment === `:${name}`) ?? []);
  return [
    ApiOperation({
      summary: route.summary,
      ...(route.patches ? { requestBody: patchBody(route.patches) } : {}),
    }),
    ApiExtraModels(
      ProblemView,
      ...(route.response ? [route.response] : []),
      ...(route.patches ? Object.values(route.patches) : []),
    ),
    ...path.map(({ type = 'string', example, ...parameter }) =>
      ApiParam({ ...parameter, schema: { type, example } }),
    ),
    ...(route.mediaTypes && !route.patches ? [ApiConsumes(...route.mediaTypes)] : []),
    ...(route.body ? [ApiBody({ type: route.body })] : []),
    ...(route.query ? [ApiQuery({ type: route.query })] : []),
    ...(route.headers ?? []).map(({ type = 'string', example, ...header }) =>
      ApiHeader({ ...header, required: false, schema: { type, example } }),
    ),
    ...responsesOf(route),
  ];
}

function patchBody({ merge, json }: Required<RouteDocs>['patches']): ApiOperationOptions['requestBody'] {
  const items = { $ref: getSchemaPath(json) };
  return {
    required: true,
    content: {
      'application/merge-patch+json': { schema: { $ref: getSchemaPath(merge) } },
      'application/json-patch+json': { schema: { type: 'array', items } },
    },
  };
}

/** Errors that every authorized request can return. */
const STANDING_ERRORS: readonly ErrorCode[] = [
  'invalid_request',
  'token_missing',
  'token_malformed',
  'token_expired',
  'token_unknown_key',
  'token_bad_signature',
  'token_revoked',
  'namespace_denied',
  'operation_denied',
  'region_not_allowed',
  'rate_limited',
  'no_leader',
  'draining',
  'internal',
  'timeout',
];

const BODY_ERRORS: readonly ErrorCode[] = ['invalid_json', 'payload_too_large', 'unsupported_media_type'];

function responsesOf(route: RouteRules & RouteDocs): MethodDecorator[] {
  const item = route.response ? { $ref: getSchemaPath(route.response) } : { type: 'string' };
  const items = route.hasNulls ? { nullable: true, allOf: [item] } : item;
  const schema = route.isArray ? { type: 'array', items } : item;
  const content = { [route.contentType ?? 'application/json']: { schema } };
  const success = ApiResponse({
    status: route.status ?? 200,
    description: 'Success',
    ...(route.status === 204 ? {} : { content }),
  });
  const codesByStatus = new Map<number, string[]>();
  const hasBody = route.body ?? route.mediaTypes;
  for (const code of [...STANDING_ERRORS, ...(hasBody ? BODY_ERRORS : []), ...(route.errors ?? [])]) {
    const { status } = STATUS_TABLE[code];
    codesByStatus.set(status, [...(codesByStatus.get(status) ?? []), code]);
  }
  const failures = [...codesByStatus].map(([status, codes]) =>
    ApiResponse({
      status,
      description: codes.join(', '),
      content: { [PROBLEM_CONTENT_TYPE]: { schema: { $ref: getSchemaPath(ProblemView) } } },
    }),
  );
  const empty = route.empty === undefined ? [] : [ApiResponse({ status: 204, description: route.empty })];
  return [success, ...empty, ...failures];
}

/** One invalid field of a request, with the reason. */
class FieldErrorView {
  @ApiProperty({ example: 'ttl_seconds' })
  field!: string;

  @ApiProperty({ example: 'must be a whole number from 1 to 3155760000' })
  reason!: string;
}

/** An error response (RFC 9457); used only for the documentation. */
class ProblemView {
  @ApiProperty({ example: 'urn:agentstate:error:invalid_request' })
  type!: string;

  @ApiProperty({ example: 'The request is not valid' })
  title!: string;

  @ApiProperty({ type: 'integer', example: 400 })
  status!: number;

  @ApiProperty({ example: 'ttl_seconds: must be a whole number from 1 to 3155760000' })
  detail!: string;

  @ApiProperty({ enum: ERROR_CODES, enumName: 'ErrorCode', example: 'invalid_request' })
  code!: string;

  @ApiProperty({ example: 'kWpzQ0a1-7' })
  request_id!: string;

  @ApiProperty({ required: false, type: [FieldErrorView] })
  errors?: readonly FieldErrorView[];

  @ApiProperty({ required: false, type: 'integer', description: 'Only with compacted' })
  first_available?: number;

  @ApiProperty({ required: false, type: 'integer', description: 'Only with precondition_failed' })
  current_commit_seq?: number;

  @ApiProperty({ required: false, type: 'integer', description: 'Only with payload_too_large' })
  limit_bytes?: number;

  @ApiProperty({ required: false, description: 'Only for a retry that would get a stored error again' })
  from_step?: string;

  @ApiProperty({ required: false, description: 'Holder of the lease; only with lease_held and lease_lost' })
  owner?: string;

  @ApiProperty({ required: false, format: 'date-time', description: 'Only with lease_held and lease_lost' })
  expires_at?: string;

  @ApiProperty({
    required: false,
    type: [Object],
    description: 'Only with merge_conflict: id, base, ours, theirs',
  })
  conflicts?: readonly object[];

  @ApiProperty({ required: false, type: 'integer', description: 'Only with merge_conflict' })
  conflict_count?: number;

  @ApiProperty({ required: false, description: 'Only for a snapshot that was stored, but is incomplete' })
  snapshot_id?: string;

  @ApiProperty({ required: false, type: 'integer', isArray: true, description: 'Only with snapshot_id' })
  missing_groups?: readonly number[];

  @ApiProperty({ required: false, type: [Object], description: 'Only with snapshot_id: group_id, as_of' })
  earlier_groups?: readonly object[];

  @ApiProperty({
    required: false,
    type: 'integer',
    isArray: true,
    description: 'Only for lists of namespaces',
  })
  unreachable_groups?: readonly number[];

  @ApiProperty({ required: false, type: [String], description: 'The known names in unreachable_groups' })
  unreachable_namespaces?: readonly string[];

  @ApiProperty({ required: false, type: [Object], description: 'The page without unreachable_groups' })
  namespaces?: readonly object[];

  @ApiProperty({ required: false, description: 'The cursor of the page after namespaces' })
  next_cursor?: string;

  @ApiProperty({ required: false, description: 'Only with region_not_allowed' })
  region?: string;

  @ApiProperty({ required: false, type: [String], description: 'Only with region_not_allowed' })
  allowed_regions?: readonly string[];

  @ApiProperty({
    required: false,
    type: [String],
    description: 'Only with not_ready, during a change of the region pin',
  })
  serving_regions?: readonly string[];

  @ApiProperty({
    required: false,
    type: 'integer',
    description: 'Only with no_leader, if the namespace must be reopened',
  })
  given_up_group?: number;
}
