import { HttpException } from '@nestjs/common';
import {
  type ErrorCode,
  type ErrorExtras,
  type FieldError,
  StateError,
  stringifyExactJson,
} from '#contracts';
import { StateCorruption, Unreadable } from '#replication';

export const PROBLEM_CONTENT_TYPE = 'application/problem+json';

/** An `application/problem+json` response (RFC 9457), ready to send. */
export interface Problem {
  readonly status: number;
  readonly headers: readonly (readonly [name: string, value: string])[];
  readonly json: string;
}

/** A `405` error with the methods that the resource supports, as RFC 9110, section 15.5.6, requires. */
export class MethodNotAllowed extends StateError {
  constructor(readonly allowedMethods: readonly string[]) {
    super(
      'method_not_allowed',
      `This resource does not support the method. Use ${allowedMethods.join(', ')}.`,
    );
  }
}

const UNKNOWN_ROUTE =
  'No route has this path. Check the URL. If a gateway decodes %2F, use a tilde path such as /v1/~/agent~3A~2F~2Fdemo/objects.';

/** The error for a path without a route. It differs from `not_found`, so that no client mistakes it for a missing object. */
export function unknownRoute(): StateError {
  return new StateError('unknown_route', UNKNOWN_ROUTE);
}

/** Renders an error. `requestId` lets an operator find the request in the log. */
export function problemOf(error: StateError, requestId: string): Problem {
  const { status, title } = STATUS_TABLE[error.code];
  const retryAfter = retryAfterOf(error);
  const headers: [string, string][] = [
    ['content-type', PROBLEM_CONTENT_TYPE],
    // The response to a HEAD has no body with the code.
    ['x-agentstate-error', error.code],
  ];
  if (retryAfter !== undefined) headers.push(['retry-after', retryAfter]);
  if (status === 401) headers.push(['www-authenticate', 'Bearer']);
  if (error instanceof MethodNotAllowed) headers.push(['allow', error.allowedMethods.join(', ')]);
  const json = stringifyExactJson({
    type: `urn:agentstate:error:${error.code}`,
    title,
    status,
    detail: error.message,
    code: error.code,
    request_id: requestId,
    ...({
      ...error.extras,
      retry_after: undefined,
      moved: undefined,
      unhealthy: undefined,
    } satisfies ErrorExtras),
  });
  return { status, headers, json };
}

/** The value of `Retry-After` for an error, if it has that header. */
export function retryAfterOf({ code, extras }: StateError): string | undefined {
  if (extras.retry_after === undefined && !RETRYABLE_STATUSES.has(STATUS_TABLE[code].status))
    return undefined;
  return String(Math.max(1, Math.ceil(extras.retry_after ?? RETRY_AFTER_SECONDS_DEFAULT)));
}

/** An `invalid_request` error for one field. */
export function invalidField(field: string, reason: string): StateError {
  return invalidFields([{ field, reason }]);
}

/** An `invalid_request` error for several fields. */
export function invalidFields(errors: readonly FieldError[]): StateError {
  const detail = errors.map(({ field, reason }) => `${field}: ${reason}`).join('; ');
  return new StateError('invalid_request', detail, { errors });
}

/** The only mapping from error codes to HTTP statuses and titles. `docs/reference/errors.md` explains each code. */
export const STATUS_TABLE: Readonly<Record<ErrorCode, { readonly status: number; readonly title: string }>> =
  {
    invalid_request: { status: 400, title: 'The request is not valid' },
    invalid_json: { status: 400, title: 'The body is not JSON' },
    token_missing: { status: 401, title: 'A token is required' },
    token_malformed: { status: 401, title: 'The token is malformed' },
    token_expired: { status: 401, title: 'The token has expired' },
    token_unknown_key: { status: 401, title: 'The signing key of the token is unknown' },
    token_bad_signature: { status: 401, title: 'The token signature is invalid' },
    token_revoked: { status: 401, title: 'The token is revoked' },
    namespace_denied: { status: 403, title: 'Access to the namespace is denied' },
    operation_denied: { status: 403, title: 'The operation is denied' },
    producer_fenced: { status: 403, title: 'The producer was replaced' },
    not_found: { status: 404, title: 'Not found' },
    unknown_route: { status: 404, title: 'The path does not exist' },
    method_not_allowed: { status: 405, title: 'The method is not allowed' },
    unsupported_media_type: { status: 415, title: 'The content type is not supported' },
    fence_stale: { status: 409, title: 'The fencing token is stale' },
    lease_held: { status: 409, title: 'The lease is held by another owner' },
    lease_lost: { status: 409, title: 'The lease was lost' },
    conflict: { status: 409, title: 'The request conflicts with the current state' },
    namespace_not_empty: { status: 409, title: 'The namespace is not empty' },
    merge_conflict: { status: 409, title: 'Both namespaces changed the same objects' },
    thread_busy: { status: 409, title: 'The thread has an unfinished run' },
    already_answered: { status: 409, title: 'The question was already answered' },
    compacted: { status: 410, title: 'The requested history is no longer available' },
    gone: { status: 410, title: 'The stream was deleted' },
    precondition_failed: { status: 412, title: 'A precondition failed' },
    payload_too_large: { status: 413, title: 'The body is too large' },
    idempotency_key_reused: { status: 422, title: 'The idempotency key was used with another payload' },
    rate_limited: { status: 429, title: 'Too many requests' },
    too_many_watchers: { status: 429, title: 'Too many watchers' },
    region_not_allowed: { status: 451, title: 'Not allowed in this region' },
    no_leader: { status: 503, title: 'The group has no leader' },
    not_ready: { status: 503, title: 'The node is not ready' },
    overloaded: { status: 503, title: 'The node is overloaded' },
    draining: { status: 503, title: 'The node is shutting down' },
    timeout: { status: 504, title: 'The outcome is unknown' },
    storage_full: { status: 507, title: 'Storage is full' },
    quota_exceeded: { status: 507, title: 'The quota of the namespace is exceeded' },
    internal: { status: 500, title: 'Internal error' },
  };

/** Default of the `Retry-After` header, in seconds. */
export const RETRY_AFTER_SECONDS_DEFAULT = 1;

/** Statuses whose responses always carry `Retry-After`. */
export const RETRYABLE_STATUSES: ReadonlySet<number> = new Set([429, 503]);

/** Errors raised by Fastify itself, by status. Nest forwards them with no other reliable property. */
const BY_STATUS: Readonly<Record<number, readonly [code: ErrorCode, detail: string]>> = {
  400: ['invalid_request', 'The request is malformed. Check its path, length and encoding.'],
  404: ['unknown_route', UNKNOWN_ROUTE],
  413: ['payload_too_large', 'The body is too large. Send a smaller one.'],
  414: ['invalid_request', 'The path is too long. Use shorter ids.'],
  415: [
    'unsupported_media_type',
    'The content type is not supported. Send JSON with Content-Type: application/json.',
  ],
};

/**
 * Converts any error into the one reported to the client. Unknown errors become `internal` and keep the original only
 * as their cause, because their messages may contain paths or secrets.
 */
export function stateErrorOf(error: unknown): StateError {
  if (error instanceof StateError) return error;
  if (error instanceof StateCorruption) return new Unreadable();
  const known = BY_STATUS[statusOf(error) ?? 0];
  if (known) return new StateError(known[0], known[1]);
  return new StateError(
    'internal',
    'The request failed with an internal error. Report the request_id to the operator.',
    {},
    {
      cause: error,
    },
  );
}

function statusOf(error: unknown): number | undefined {
  if (error instanceof HttpException) return error.getStatus();
  const isFastify = String((error as { code?: unknown } | undefined)?.code).startsWith('FST_ERR_');
  return isFastify ? (error as { statusCode?: number }).statusCode : undefined;
}
