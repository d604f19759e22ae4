import type { Deadline } from './deadline.js';

/**
 * Sends one request to one address, once. The choice of a node, retries and shared requests are above this interface,
 * and the carriers in `carriers/` implement it.
 */
export interface Transport {
  /** Resolves with a response of any status, and follows no redirect. Rejects without one, or when the deadline ends. */
  handleRequest(request: HttpRequest): Promise<HttpResponse>;
}

/** A request with its address, and the limits for its response. */
export interface HttpRequest extends OutgoingRequest {
  /** The address of the endpoint. */
  readonly baseUrl: string;
  /** The whole URL for HTTP. Its path may be a tilde path, which gateways leave alone. */
  readonly url: string;
  readonly deadline: Deadline;
  /** The limit for the body of a successful response. */
  readonly maxBytes: number;
  /** Whether the caller reads that body as a stream. */
  readonly streams?: boolean;
}

/** A request without its endpoint. */
export interface OutgoingRequest {
  readonly method: string;
  /** The encoded path, from `/v1` on, with its query. */
  readonly path: string;
  /** Names are in lower case. */
  readonly headers: Record<string, string>;
  readonly body?: string | Uint8Array | undefined;
  /** Time that the server may wait before it responds, in addition to the timeout. */
  readonly waitMs?: number;
  /**
   * Marks an urgent request, which its caller repeats. It tries each endpoint once. If there are several, this is the
   * timeout of the first attempt, which doubles with each retry.
   */
  readonly attemptMs?: number;
  /** Called when an attempt is abandoned. Its node may still execute it. */
  readonly onTimeout?: () => void;
  /** Receives the error of each attempt that is followed by a retry. */
  readonly onRetry?: ((error: unknown) => void) | undefined;
  /** Marks a request that is cheapest at the leader, and is safe to repeat without an idempotency key. */
  readonly prefersLeader?: boolean;
}

/** The part of `Headers` that the client uses. Names are in lower case. */
export interface HeaderLookup {
  get(name: string): string | null;
}

export interface ResponseHeaders extends HeaderLookup {
  forEach(visit: (value: string, name: string) => void): void;
}

/** A response with any status. Browsers report a redirect with the status 0. */
export interface HttpResponse {
  readonly status: number;
  readonly headers: ResponseHeaders;
  /** The decompressed body; `undefined` if it exceeds its limit or is a stream. */
  readonly bytes: Uint8Array | undefined;
  /** The body of a successful response, if the caller reads it as a stream. */
  readonly stream?: ReadableStream<Uint8Array> | null;
}

/** Limit for the body of an error response. Nodes send far less. */
const MAX_PROBLEM_BYTES = 1024 * 1024;
const MAX_PROBE_BYTES = 65_536;

/** A request that has no token and no effect, for an address that is not verified yet. */
export function probeRequest(baseUrl: string, path: string, deadline: Deadline): HttpRequest {
  const url = baseUrl + path;
  return { baseUrl, url, method: 'GET', path, headers: {}, deadline, maxBytes: MAX_PROBE_BYTES };
}

export const isSuccess = (status: number): boolean => status >= 200 && status < 300;

export const isRedirect = (status: number): boolean => status === 0 || (status >= 300 && status < 400);

/** Returns the most bytes to read of a response with this status. */
export const bodyLimit = (status: number, { maxBytes }: HttpRequest): number =>
  isSuccess(status) ? maxBytes : isRedirect(status) ? 0 : MAX_PROBLEM_BYTES;

/** Headers in a map, which costs a fraction of a `Headers` object. */
export class HeaderMap implements ResponseHeaders {
  private readonly values = new Map<string, string>();

  append(name: string, value: string): void {
    const earlier = this.values.get(name);
    this.values.set(name, earlier === undefined ? value : `${earlier}, ${value}`);
  }

  get(name: string): string | null {
    return this.values.get(name) ?? null;
  }

  forEach(visit: (value: string, name: string) => void): void {
    this.values.forEach(visit);
  }
}
