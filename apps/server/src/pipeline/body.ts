import { setImmediate as nextTurn } from 'node:timers/promises';
import { LIMITS, mediaTypeOf, StateError } from '#contracts';
import { type Access, bodyTooLarge } from '../auth';
import { parseJsonBytes } from '../http/json-text';
import type { ApiRequest } from './request';
import type { RouteRules } from './route';

export const METHODS_WITH_BODY: readonly string[] = ['POST', 'PUT', 'PATCH', 'DELETE'];
const JSON_ALONE: readonly string[] = ['application/json'];
const NO_BYTES = Buffer.alloc(0);
/** After a slow parsing, other work runs before the handler, which takes about as long. Smaller bodies are never slow. */
const SLOW_PARSING_MS = 100;
const LARGE_BYTES = 262_144;
/** The size that admission control assumes for a body without a length. */
const UNANNOUNCED_BYTES = 131_072;

/** The bytes that {@link readBody} will read. That is none for a body beyond its limit. */
export function expectedBytes({ access, bodySource, method }: ApiRequest, route: RouteRules): number {
  if (!METHODS_WITH_BODY.includes(method)) return 0;
  const { announcedBytes = Math.min(UNANNOUNCED_BYTES, access.bodyLimitBytes) } = bodySource;
  return announcedBytes > limitBytes(access, route) ? 0 : announcedBytes;
}

/** Checks the media type and the size of a body, and returns its bytes. */
export function readBody(
  request: ApiRequest,
  route: RouteRules,
  maxBodyBytes: number,
): Buffer | Promise<Buffer> {
  const { access, bodySource } = request;
  if (bodySource.announcedBytes === 0 || !METHODS_WITH_BODY.includes(request.method)) return NO_BYTES;
  checkMediaType(request.headers['content-type'] ?? '', route);
  const error = route.hasCalls ? tooManyCallBytes : (): StateError => bodyTooLarge(access, maxBodyBytes);
  return bodySource.read({ bytes: limitBytes(access, route), error });
}

function limitBytes({ bodyLimitBytes }: Access, { hasCalls, extra }: RouteRules): number {
  return hasCalls ? LIMITS.sharedBytes : bodyLimitBytes + (extra?.bytes ?? 0);
}

function tooManyCallBytes(): StateError {
  return new StateError(
    'payload_too_large',
    `A shared request has at most ${LIMITS.sharedBytes} bytes. Send fewer calls, and large ones on their ordinary routes.`,
    { limit_bytes: LIMITS.sharedBytes },
  );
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

/** Replaces the bytes in `request.body` by their value. */
export function parseBody(request: ApiRequest, route: RouteRules): Promise<void> | void {
  const bytes = request.body as Buffer;
  const { hasRawBody, emptyBody, extra } = route;
  const startMs = bytes.length >= LARGE_BYTES ? performance.now() : undefined;
  request.body = hasRawBody ? bytes : bytes.length === 0 ? emptyBody : parseJsonBytes(bytes, extra);
  if (startMs !== undefined && performance.now() - startMs >= SLOW_PARSING_MS) return letOthersRun();
}

/** Waits for two turns, because the first can come before timers, and so before heartbeats. */
export async function letOthersRun(): Promise<void> {
  await nextTurn();
  await nextTurn();
}
