// A request and its response as the pipeline sees them, whether HTTP, a channel or a shared request has carried them.
import type { IncomingHttpHeaders } from 'node:http';
import type { FastifyRequest } from 'fastify';
import type { Call, CommandOutcome, ErrorCode, StateError } from '#contracts';
import type { ReadResponse } from '#replication';
import type { Access, Credentials } from '../auth';
import type { Seat } from './memory-shares';
import type { NamedRoute } from './route';

/** The fields that the carrier and the stages fill in. */
interface Progress {
  /** `undefined` if the request has no route of the API, such as a health probe. */
  route: NamedRoute | undefined;
  bodySource: BodySource;
  /** Set by the stage `token`. */
  access: Access;
  /** Whether the request has passed the checks of its token, region and limits. */
  isAdmitted: boolean;
  /** Set by the stage `admission`, except in a call of a shared request. */
  seat: Seat | undefined;
  /** Set by the carrier. */
  responseBytes: number | undefined;
  /** When the validation began, by the monotonic clock. */
  startMs: number | undefined;
  errorCode: ErrorCode | undefined;
  /** In a shared request: its calls that have run. */
  calls: readonly { readonly request: ApiRequest; readonly status: number }[] | undefined;
}

declare module 'fastify' {
  // eslint-disable-next-line @typescript-eslint/no-empty-object-type
  interface FastifyRequest extends Progress {}
}

export interface ApiRequest<Body = unknown, Query = unknown> extends Progress {
  readonly id: string;
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
  readonly params: unknown;
  readonly raw: Credentials;
  /** Only in a call of a shared request. */
  readonly sharing?: Sharing;
  body: Body;
  query: Query;
}

export interface ApiReply {
  readonly sent: boolean;
  header(name: string, value: string): ApiReply;
  code(status: number): ApiReply;
  send(body?: Uint8Array | string): unknown;
}

/** A request to a route that only HTTP carries. */
export type HttpRequest<Body = unknown, Query = unknown> = FastifyRequest<{ Body: Body; Querystring: Query }>;

export interface BodyLimit {
  readonly bytes: number;
  readonly error: () => StateError;
}

export interface BodySource {
  /** The size of the body; `undefined` if the client sends it without a length. */
  readonly announcedBytes: number | undefined;
  readonly isDisconnected: boolean;
  /** Calls `callback` once the carrier has dropped the request. An open or unread response keeps it, with its body. */
  whenDropped(callback: () => void): void;
  /** Stops with the error of the limit as soon as the body exceeds it. */
  read(limit: BodyLimit): Buffer | Promise<Buffer>;
}

/** Joins a call with the other calls of its shared request, which has one token and one read or command for all. */
export interface Sharing {
  readonly capability: Access['capability'];
  /** The access of the previous call, if that was admitted with the same route and actor. */
  readonly granted: Access | undefined;
  /** Whether the shared request has already counted for the rate limits in place of this call. */
  readonly isCounted: boolean;
  /** The error of a rate limit. {@link get} and {@link write} decide whether the call fails with it. */
  overLimit: StateError | undefined;
  get(id: string): Promise<ReadResponse>;
  write(call: Call): Promise<CommandOutcome>;
}

export function setHeaders(reply: ApiReply, headers: Readonly<Record<string, string>>): ApiReply {
  for (const name in headers) reply.header(name, headers[name] as string);
  return reply;
}
