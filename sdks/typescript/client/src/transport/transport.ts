import {
  AgentStateError,
  ApiError,
  CertificateError,
  CHECK_ENDPOINT,
  ConnectionError,
  ProtocolError,
  RegionNotAllowedError,
  UnavailableError,
} from '../errors.js';
import { parseJson } from '../json.js';
import type { Settings } from '../options.js';
import { attempt, connectionError, type OutgoingRequest, timeoutError } from './attempt.js';
import { EndpointPool, type PooledEndpoint } from './endpoint-pool.js';
import { LEADER_TIMEOUT_MS, Leaders } from './leaders.js';
import { Outage } from './outage.js';
import { bodyBytes, bodyText } from './response-body.js';
import { backoffMs } from './waiting.js';

/** A successful response. */
export interface Answer {
  /** The HTTP status, 2xx. */
  readonly status: number;
  /** The response headers. */
  readonly headers: Headers;
  /** The parsed body; `undefined` if it is empty. */
  readonly json: unknown;
}

/** A successful response with any content. */
export interface BinaryAnswer {
  readonly headers: Headers;
  readonly bytes: Uint8Array;
}

/** An open stream. */
export interface OpenStream {
  readonly response: Response;
  /** Reports that the connection failed or the node closed the stream, so that other nodes are tried first. */
  readonly failed: () => void;
}

/** A request and the function that reads its response. */
interface Exchange<Result> {
  readonly request: OutgoingRequest;
  readonly signal: AbortSignal | undefined;
  /** Reads the result. This is part of the attempt, so it can time out and be retried. */
  read(response: Response): Promise<Result>;
  /** Whether the body is a stream, which the timeout does not cover. */
  readonly streams: boolean;
}

/** After 408, 502 and 504, the outcome is unknown; the idempotency key makes a retry safe. 429 and 503 had no effect. */
const RETRIED = new Set([408, 429, 502, 503, 504]);

/** Selects a node for each request and retries where that is safe. All views of a client share one transport. */
export class Transport {
  private readonly pool: EndpointPool;
  private readonly leaders: Leaders;
  private readonly outage: Outage;

  constructor(private readonly settings: Settings) {
    this.pool = new EndpointPool(settings.endpoints, settings.region);
    this.leaders = new Leaders(settings);
    this.outage = new Outage(settings.warn);
  }

  /** Parses JSON with the client's treatment of numbers. */
  readonly parseJson = (text: string): unknown => parseJson(text, this.settings.exactNumbers);

  send(request: OutgoingRequest, signal?: AbortSignal): Promise<Answer> {
    const { maxResponseBytes } = this.settings;
    return this.run({
      request,
      signal,
      streams: false,
      read: async (response) => {
        const { status, headers } = response;
        const text = status === 204 ? '' : await bodyText(response, maxResponseBytes);
        return { status, headers, json: text === '' ? undefined : parsed(text, this.settings) };
      },
    });
  }

  /** Like `send`, for a response that is not always JSON. */
  sendForBytes(request: OutgoingRequest, signal?: AbortSignal): Promise<BinaryAnswer> {
    return this.run({
      request,
      signal,
      streams: false,
      read: async (response) => ({
        headers: response.headers,
        bytes: await bodyBytes(response, this.settings.maxResponseBytes),
      }),
    });
  }

  /** Opens a stream. The caller reads it and reopens it after a failure. */
  open(request: OutgoingRequest, signal: AbortSignal): Promise<OpenStream> {
    let usedEndpoint: PooledEndpoint | undefined;
    const failed = (): void => {
      if (usedEndpoint) this.pool.failed(usedEndpoint);
    };
    return this.run({
      request,
      signal,
      streams: true,
      read: (response) => Promise.resolve({ response, failed }),
      onEndpoint: (endpoint) => (usedEndpoint = endpoint),
    });
  }

  private async run<Result>(
    exchange: Exchange<Result> & { readonly onEndpoint?: (endpoint: PooledEndpoint) => void },
  ): Promise<Result> {
    const { retry } = this.settings;
    const rejectedBy = new Set<PooledEndpoint>();
    let allowedRegions: readonly string[] | undefined;
    let retries = 0;
    const startMs = Date.now();
    for (;;) {
      // If no endpoint qualifies, the best of all is used.
      const endpoint = this.pool.pick(rejectedBy, allowedRegions) ?? this.pool.first;
      const authorized = await this.authorized(exchange.request);
      try {
        const result = await this.attemptLeaderFirst(endpoint, { ...exchange, request: authorized });
        exchange.onEndpoint?.(endpoint);
        this.outage.end();
        return result;
      } catch (error) {
        this.recordFailure(endpoint, error);
        if (error instanceof RegionNotAllowedError || error instanceof CertificateError) {
          // This node fails again, but another one may serve the request: retry there without a delay.
          rejectedBy.add(endpoint);
          if (error instanceof RegionNotAllowedError) allowedRegions = error.problem.allowed_regions;
          if (this.pool.pick(rejectedBy, allowedRegions) === undefined) throw error;
          continue;
        }
        if (!isRetried(error) || retries >= retry.maxRetries) throw error;
        const delayMs = this.delayMs(error, retries);
        if (delayMs === undefined) throw error;
        retries++;
        await this.outage.pause(delayMs, { error, url: endpoint.url, startMs }, exchange.signal);
      }
    }
  }

  /** Adds the actor and the current token, which a token function may have renewed since the last attempt. */
  private async authorized(request: OutgoingRequest): Promise<OutgoingRequest> {
    const token = await this.settings.token();
    const { actor } = this.settings;
    if (token === undefined && actor === undefined) return request;
    const identity = {
      ...(actor && { 'x-actor': actor }),
      ...(token && { authorization: `Bearer ${token}` }),
    };
    return { ...request, headers: { ...request.headers, ...identity } };
  }

  /** Returns `undefined` if the server's `Retry-After` exceeds the client's limit. */
  private delayMs(error: unknown, retries: number): number | undefined {
    const { retry } = this.settings;
    const backoff = backoffMs(retries + 1, retry);
    const retryAfterSeconds = error instanceof ApiError ? error.problem.retry_after : undefined;
    // `Retry-After` applies to this node only: another one can be tried almost at once.
    const hasOthers = this.pool.size > 1 && !(error instanceof ApiError && error.status === 429);
    if (hasOthers && retries < this.pool.size - 1) return backoff / 10;
    if (retryAfterSeconds === undefined) return backoff;
    const retryAfterMs = retryAfterSeconds * 1_000;
    return retryAfterMs > retry.maxRetryAfterMs
      ? undefined
      : Math.max(retryAfterMs, backoff) + Math.random() * 50;
  }

  private recordFailure(endpoint: PooledEndpoint, error: unknown): void {
    const isBadGateway = error instanceof ApiError && error.status === 502;
    if (error instanceof ConnectionError || error instanceof UnavailableError || isBadGateway)
      this.pool.failed(endpoint);
  }

  /** Falling back from the leader to the endpoint is part of one attempt, so a leader's address never fails a write. */
  private async attemptLeaderFirst<Result>(
    endpoint: PooledEndpoint,
    exchange: Exchange<Result>,
  ): Promise<Result> {
    const { timeoutMs } = this.settings;
    const leader = this.leaders.pick(exchange.request);
    if (leader !== undefined) {
      try {
        return await this.attemptOnce(leader, exchange, Math.min(timeoutMs, LEADER_TIMEOUT_MS));
      } catch (error) {
        if (exchange.signal?.aborted || !this.leaders.dropAfter(leader, error)) throw error;
      }
    }
    return this.attemptOnce(endpoint, exchange, timeoutMs);
  }

  private async attemptOnce<Result>(
    endpoint: PooledEndpoint,
    { request, signal, streams, ...exchange }: Exchange<Result>,
    limitMs: number,
  ): Promise<Result> {
    const { settings } = this;
    const abortController = new AbortController();
    let hasTimedOut = false;
    const onAbort = (): void => abortController.abort(signal?.reason);
    if (signal?.aborted) onAbort();
    signal?.addEventListener('abort', onAbort, { once: true });
    const timeoutMs = limitMs + (request.waitMs ?? 0);
    const timer = setTimeout(() => {
      hasTimedOut = true;
      abortController.abort(timeoutError(endpoint, timeoutMs));
    }, timeoutMs);
    let isStreaming = false;
    try {
      const response = await attempt(settings, endpoint, request, abortController.signal);
      const result = await exchange.read(response);
      isStreaming = streams;
      this.pool.succeeded(endpoint, response.headers.get('x-agentstate-region'));
      this.leaders.learn(request, endpoint, response.headers);
      return result;
    } catch (error) {
      if (hasTimedOut) throw timeoutError(endpoint, timeoutMs);
      throw error instanceof AgentStateError
        ? error
        : connectionError(endpoint, error, abortController.signal);
    } finally {
      clearTimeout(timer);
      if (!isStreaming) signal?.removeEventListener('abort', onAbort);
    }
  }
}

/** Whether a later attempt may succeed although all retries have failed. Watches, workers and live reads then continue. */
export const isTransient = (error: unknown): boolean =>
  (error instanceof ConnectionError && !(error instanceof CertificateError)) ||
  (error instanceof ApiError && (error.status === 408 || error.status === 429 || error.status >= 500));

const isRetried = (error: unknown): boolean =>
  error instanceof ConnectionError || (error instanceof ApiError && RETRIED.has(error.status));

function parsed(text: string, { exactNumbers }: Settings): unknown {
  try {
    return parseJson(text, exactNumbers);
  } catch {
    throw new ProtocolError(`the response is not valid JSON; ${CHECK_ENDPOINT}`);
  }
}
