import { setImmediate as nextTurn } from 'node:timers/promises';
import { LIMITS, mediaTypeOf, StateError } from '#contracts';
import { bodyTooLarge } from '../auth';
import { parseJsonBytes } from '../http/json-text';
import type { ApiRequest, BodyLimit } from './request';
import type { RouteRules } from './route';

export const METHODS_WITH_BODY: readonly string[] = ['POST', 'PUT', 'PATCH', 'DELETE'];
const JSON_ALONE: readonly string[] = ['application/json'];
const NO_BYTES = Buffer.alloc(0);
/** Other work runs between parsing a body of this size and handling it, which takes about as long. */
const LARGE_BYTES = 262_144;

const SHARED_LIMIT: BodyLimit = {
  bytes: LIMITS.sharedBytes,
  error: () =>
    new StateError(
      'payload_too_large',
      `A shared request has at most ${LIMITS.sharedBytes} bytes. Send fewer calls, and large ones on their ordinary routes.`,
      { limit_bytes: LIMITS.sharedBytes },
    ),
};

/** Checks the media type and the size of a body, and parses it into `request.body`. */
export function receiveBody(
  request: ApiRequest,
  route: RouteRules,
  maxBodyBytes: number,
): Promise<void> | void {
  const { access, bodySource } = request;
  request.body = route.hasRawBody ? NO_BYTES : route.emptyBody;
  if (!bodySource.hasBody || !METHODS_WITH_BODY.includes(request.method)) return;
  checkMediaType(request.headers['content-type'] ?? '', route);
  const bytes = bodySource.read(
    route.hasCalls
      ? SHARED_LIMIT
      : {
          bytes: access.bodyLimitBytes + (route.extra?.bytes ?? 0),
          error: () => bodyTooLarge(access, maxBodyBytes),
        },
  );
  return bytes instanceof Promise
    ? bytes.then((all) => parse(request, route, all))
    : parse(request, route, bytes);
}

function checkMediaType(
  type: string,
  { hasRawBody, mediaTypes = hasRawBody ? undefined : JSON_ALONE }: RouteRules,
): void {
  if (mediaTypes === undefined || mediaTypes.includes(type) || mediaTypes.includes(mediaTypeOf(type))) return;
  throw new StateError(
    'unsupported_media_type',
    `The content type is not supported. Send JSON with Content-Type: ${mediaTypes.join(' or ')}.`,
  );
}

function parse(request: ApiRequest, { hasRawBody, extra }: RouteRules, bytes: Buffer): Promise<void> | void {
  if (bytes.length > 0) request.body = hasRawBody ? bytes : parseJsonBytes(bytes, extra?.depth);
  if (!hasRawBody && bytes.length >= LARGE_BYTES) return letOthersRun();
}

/** Waits for two turns, because the first can come before timers, and so before heartbeats. */
export async function letOthersRun(): Promise<void> {
  await nextTurn();
  await nextTurn();
}
