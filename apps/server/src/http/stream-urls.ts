import type { IncomingMessage } from 'node:http';
import { IMPORT_MEDIA_TYPE, mediaTypeOf } from '#contracts';

/** Path of a stream as clients of the Durable Streams protocol write it. */
const CONVENTIONAL = /^\/v1\/stream\/([^?#]+)/;
const NATIVE = /^\/v1\/([^/?#]+)\/streams\/([^/?#]+)$/;

// `/v1/stream/…` is also the beginning of every route of the namespace `stream`. A new route must be added here.
// Those of runs are not: `runs/…` is a likely id of a stream, and `/v1/%73tream/runs` reaches them.
// Neither are `rewind` and `triggers/…`: a released server accepts streams with those names.
/** Routes whose requests can look like those of a stream. A stream with such a path could not be read back. */
const RESERVED = /^(?:feed|watch|objects(?:\/[^/]+(?:\/history)?)?|(?:lease|streams)\/[^/]+)$/;
const POST_ROUTES = /^(?:batch|claim|delete|erase|fork|get|merge|query|search)$/;
const GET_ROUTES = /^(?:commits|diff|erasures\/[^/]+|leases|prefixes|streams|timeline)$/;

/** The content type of a shared request. Without it, `/v1/stream/calls` is a stream. */
export const CALLS_MEDIA_TYPE = 'application/vnd.agentstate.calls';

type RequestHead = Pick<IncomingMessage, 'method' | 'headers'>;

/**
 * Converts the URL of a stream from the protocol's convention, `/v1/stream/{path}`, to `/v1/{ns}/streams/{id}`. The path
 * is the id. Other URLs stay as they are, including those of the namespace `stream`.
 */
export function nativeStreamUrl(url: string, ns: string, request: RequestHead): string {
  const path = CONVENTIONAL.exec(url)?.[1];
  if (path === undefined) return url;
  const search = url.slice('/v1/stream/'.length + path.length);
  return isForNamespace(path, search, request) ? url : `${nativePath(ns, path)}${search}`;
}

function isForNamespace(path: string, search: string, { method, headers }: RequestHead): boolean {
  if (path === 'calls') return mediaTypeOf(headers['content-type'] ?? '') === CALLS_MEDIA_TYPE;
  if (path === 'import') return mediaTypeOf(headers['content-type'] ?? '') === IMPORT_MEDIA_TYPE;
  if (GET_ROUTES.test(path)) return method === 'GET' && !new URLSearchParams(search).has('offset');
  if (!POST_ROUTES.test(path)) return RESERVED.test(path);
  // No JSON stream is created here: the route would acknowledge its appends.
  const isJson = mediaTypeOf(headers['content-type'] ?? '') === 'application/json';
  if (method === 'PUT') return isJson;
  const isAppend = 'producer-id' in headers || 'stream-closed' in headers || 'stream-seq' in headers;
  return method === 'POST' && !isAppend && (isJson || headers['content-type'] === undefined);
}

/** Returns the namespace and id of a stream's path, in either form; `undefined` for another path. */
export function streamOfPath(
  path: string,
  conventionalNs: string,
): { readonly ns: string; readonly id: string } | undefined {
  const [whole, conventional = ''] = CONVENTIONAL.exec(path) ?? [];
  const native = whole === path && !NATIVE.test(path) ? nativePath(conventionalNs, conventional) : path;
  const [, ns, id] = NATIVE.exec(native) ?? [];
  const names = { ns: decoded(ns ?? ''), id: decoded(id ?? '') };
  return names.ns && names.id ? (names as { ns: string; id: string }) : undefined;
}

function nativePath(ns: string, path: string): string {
  return `/v1/${encodeURIComponent(ns)}/streams/${encodeURIComponent(decoded(path) ?? path)}`;
}

function decoded(text: string): string | undefined {
  try {
    return decodeURIComponent(text);
  } catch {
    return undefined;
  }
}
