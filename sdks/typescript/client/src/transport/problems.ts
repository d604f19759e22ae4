import { type Problem, UnknownRouteError } from '../errors.js';
import type { Settings } from '../options.js';
import type { HeaderLookup } from './transport.js';
import { retryAfterSeconds } from './response-body.js';

/** Nodes without the code `unknown_route` report an unknown path as `not_found`, with one of these texts. */
const OLDER_UNKNOWN_ROUTES: ReadonlySet<string | undefined> = new Set([
  'This path does not exist. Check the URL.',
  'This version does not support this admin request. Check the path and the version.',
  'There is nothing at this path.',
  'This admin request is not supported by this version.',
]);

/** Describes an error response. The status and headers override the fields of the body. */
export function problemOf(
  { status, headers }: { readonly status: number; readonly headers: HeaderLookup },
  text: string,
  parseJson: Settings['parseJson'],
): Problem {
  const retryAfter = retryAfterSeconds(headers.get('retry-after'));
  const requestId = headers.get('x-request-id');
  return {
    ...fieldsOf(headers, parsed(text, parseJson)),
    status,
    ...(requestId !== null && { request_id: requestId }),
    ...(retryAfter !== undefined && { retry_after: retryAfter }),
  };
}

/** Whether the error is the response to an unknown path from a node that has no tilde paths. */
export function isOlderNodesUnknownRoute(method: string, error: unknown): boolean {
  if (!(error instanceof UnknownRouteError)) return false;
  if (method === 'HEAD') return error.code === '' && error.requestId !== undefined;
  return OLDER_UNKNOWN_ROUTES.has(error.problem.detail);
}

function fieldsOf(headers: HeaderLookup, fields: Partial<Problem> | null): Partial<Problem> {
  if (typeof fields?.code !== 'string') {
    const code = headers.get('x-agentstate-error');
    return code === null ? {} : { code, detail: 'the response has no description' };
  }
  if (fields.code !== 'not_found') return fields;
  if (OLDER_UNKNOWN_ROUTES.has(fields.detail)) return { ...fields, code: 'unknown_route' };
  // The JSON of a gateway can have this code, too.
  return headers.get('x-agentstate-node') !== null ||
    (fields.status === 404 && typeof fields.detail === 'string')
    ? fields
    : {};
}

function parsed(text: string, parseJson: Settings['parseJson']): Partial<Problem> | null {
  try {
    return parseJson(text) as Partial<Problem> | null;
  } catch {
    return null;
  }
}
