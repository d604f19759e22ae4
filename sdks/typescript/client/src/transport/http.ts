import type { Deadline } from './deadline.js';

/** A request without its endpoint. */
export interface OutgoingRequest {
  readonly method: string;
  /** The encoded path, from `/v1` on, with its query. */
  readonly path: string;
  readonly headers: Record<string, string>;
  readonly body?: string | Uint8Array;
  /** Time that the server may wait before it responds, in addition to the timeout. */
  readonly waitMs?: number;
  /** Marks a read that is cheapest at the leader. */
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

/** The limits and options for receiving a response. */
export interface Reception {
  readonly deadline: Deadline;
  /** The limit for the body of a successful response. */
  readonly maxBytes: number;
  /** Whether the caller reads that body as a stream. */
  readonly streams: boolean;
  /** Receives the headers, whatever the status. */
  readonly onHeaders: (headers: HeaderLookup) => void;
}

/** Limit for the body of an error response. Nodes send far less. */
const MAX_PROBLEM_BYTES = 1024 * 1024;

export const isSuccess = (status: number): boolean => status >= 200 && status < 300;

export const isRedirect = (status: number): boolean => status === 0 || (status >= 300 && status < 400);

/** Returns the most bytes to read of a response with this status. */
export const bodyLimit = (status: number, { maxBytes }: Reception): number =>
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
