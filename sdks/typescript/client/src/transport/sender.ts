import {
  ApiError,
  CertificateError,
  CHECK_ENDPOINT,
  ConnectionError,
  isTokenFailure,
  ProtocolError,
  RegionNotAllowedError,
  TimeoutError,
  UnavailableError,
} from '../errors.js';
import type { Settings } from '../options.js';
import { Deadline } from './deadline.js';
import { type Destination, EndpointPool, type PooledEndpoint } from './endpoint-pool.js';
import { checkedResponse, connectionError } from './failures.js';
import { type Leader, LEADER_TIMEOUT_MS, Leaders } from './leaders.js';
import { Outage } from './outage.js';
import { Probes } from './probes.js';
import { EndpointChoice, KnownRegions, referralOf } from './regions.js';
import { textOf } from './response-body.js';
import { sendWithTildePath } from './tilde-paths.js';
import { TokenSource } from './token-source.js';
import type { HeaderLookup, HttpRequest, HttpResponse, OutgoingRequest, Transport } from './transport.js';
import { backoffMs, wait } from './waiting.js';
import { Watchdog } from './watchdog.js';

/** A successful response. */
export interface Answer {
  /** The HTTP status, 2xx. */
  readonly status: number;
  /** The response headers. */
  readonly headers: Headers;
  /** The parsed body; `undefined` if it is empty. */
  readonly json: unknown;
}

/** An {@link Answer} inside the client, where a `Headers` object would cost too much. */
export interface JsonAnswer {
  readonly status: number;
  readonly headers: HeaderLookup;
  readonly json: unknown;
}

/** A successful response with any content. */
export interface BinaryAnswer {
  readonly headers: HeaderLookup;
  readonly bytes: Uint8Array;
}

/** An open stream. */
export interface OpenStream {
  readonly response: HttpResponse;
  /** Reports that the connection failed or the node closed the stream, so that other nodes are tried first. */
  readonly failed: () => void;
  /** Ends a read when the node becomes silent; `undefined` if there is no other endpoint. */
  readonly watchdog: Watchdog | undefined;
}

interface SendOptions {
  readonly signal: AbortSignal | undefined;
  /** The token of the first attempt, if the caller already has it. */
  readonly token?: string | undefined;
  /** The retries that the call has already used. */
  readonly retries?: number;
}

/** A request, and the options for all its attempts. */
interface Delivery extends SendOptions {
  readonly request: OutgoingRequest;
  /** Whether the body is a stream, which the timeout does not cover. */
  readonly streams?: boolean;
  /** Replaces `maxResponseBytes`. */
  readonly maxBytes?: number;
  /** Receives the address that has responded with success. */
  readonly onSuccess?: (url: string) => void;
  /** Receives the error of each attempt, and returns the error to continue with. */
  readonly onFailure?: (error: unknown) => unknown;
}

/** The limits of one attempt. */
interface Limits {
  readonly timeoutMs: number;
  /** Whether the attempt ends when its address becomes silent. */
  readonly mayLeave: boolean;
}

const EMPTY = new Uint8Array();

/** After 408, 502 and 504, the outcome is unknown; the idempotency key makes a retry safe. 429 and 503 had no effect. */
const RETRIED = new Set([408, 429, 502, 503, 504]);

/** The longest time that a request waits for the other requests of its client, beyond its retries. */
const OVERLOAD_PATIENCE_MS = 600_000;

/** The retries of a request that two regions refer to each other. That lasts if its token excludes the pinned regions. */
const REFERRAL_RETRIES = 6;

/** Selects a node for each request and retries where that is safe. All views of a client share one sender. */
export class Sender {
  /** The most calls that may share a request, as the nodes have announced it. */
  maxCalls = 0;
  readonly tokens: TokenSource;
  /** The number of requests that have succeeded. */
  private successes = 0;
  private readonly pool: EndpointPool;
  private readonly leaders: Leaders;
  private readonly regions = new KnownRegions();
  private readonly outage: Outage;
  private readonly probes: Probes;
  private readonly watchdogs = new Map<string, Watchdog>();

  constructor(
    private readonly settings: Settings,
    private readonly transport: Transport,
  ) {
    this.tokens = new TokenSource(settings);
    this.probes = new Probes(transport);
    this.pool = new EndpointPool(settings.endpoints, settings.region, this.probes);
    this.leaders = new Leaders(settings, this.probes);
    this.outage = new Outage(settings.warn);
  }

  get endpoints(): Settings['endpoints'] {
    return this.settings.endpoints;
  }

  /** Parses JSON with the client's treatment of numbers. */
  readonly parseJson = (text: string): unknown => this.settings.parseJson(text);

  /** Parses the body of a successful response. */
  parseBody(text: string): unknown {
    try {
      return text === '' ? undefined : this.parseJson(text);
    } catch {
      throw new ProtocolError(`the response is not valid JSON; ${CHECK_ENDPOINT}`);
    }
  }

  async send(
    request: OutgoingRequest,
    { signal, token, retries = 0 }: SendOptions,
  ): Promise<JsonAnswer & Pick<HttpResponse, 'headers'>> {
    const { status, headers, bytes = EMPTY } = await this.run({ request, signal, token, retries });
    return { status, headers, json: this.parseBody(textOf(bytes)) };
  }

  /** Continues with the retries of a call whose first attempt was part of another request. */
  async retry(
    request: OutgoingRequest,
    error: ApiError,
    signal: AbortSignal | undefined,
  ): Promise<JsonAnswer> {
    const delayMs = this.settings.retry.maxRetries > 0 ? this.delayMs(error, 0) : undefined;
    if (delayMs === undefined) throw error;
    await wait(delayMs, signal);
    return this.send(request, { signal, retries: 1 });
  }

  /** Like `send`, for a response that is not always JSON. */
  async sendForBytes(request: OutgoingRequest, signal?: AbortSignal): Promise<BinaryAnswer> {
    const { headers, bytes = EMPTY } = await this.run({ request, signal });
    return { headers, bytes };
  }

  /** Opens a stream. The caller reads it and reopens it after a failure. */
  async open(request: OutgoingRequest, signal: AbortSignal): Promise<OpenStream> {
    let url = '';
    const response = await this.run({ request, signal, streams: true, onSuccess: (used) => (url = used) });
    const watchdog = this.pool.size > 1 ? this.watchdogOf(url) : undefined;
    return { response, watchdog, failed: () => this.pool.failed(url) };
  }

  /** Sends a request until it succeeds or may not be retried. */
  async run(delivery: Delivery): Promise<HttpResponse> {
    const { request, signal } = delivery;
    const failovers = Math.min(this.pool.size - 1, this.settings.retry.maxRetries);
    const isUrgent = request.attemptMs !== undefined;
    const maxRetries = isUrgent ? failovers : this.settings.retry.maxRetries;
    const choice = new EndpointChoice(this.pool, this.regions, request.path);
    let referrals = 0;
    let { retries = 0, token } = delivery;
    let timeouts = 0;
    const startMs = Date.now();
    let knownSuccesses = this.successes;
    for (;;) {
      // A token function may have renewed the token since the last attempt.
      token ??= await this.tokens.get(signal, isUrgent ? 0 : maxRetries);
      const attempt = { ...delivery, request: this.authorized(request, token) };
      token = undefined;
      // A request that makes each node silent in turn, by its size for example, gets its whole timeout in the end.
      const mayLeave = timeouts < failovers;
      const leader = this.leaders.pick(request);
      let endpoint: PooledEndpoint | undefined;
      try {
        let response = leader && (await this.attemptLeader(leader, attempt));
        if (response === undefined) {
          endpoint = choice.next();
          const timeoutMs = this.timeoutMs(request, retries);
          response = await this.attemptOnce(endpoint, attempt, { timeoutMs, mayLeave });
        }
        this.outage.end();
        this.successes++;
        return response;
      } catch (error) {
        if (endpoint && (error instanceof RegionNotAllowedError || error instanceof CertificateError)) {
          // This node fails again, but another one may serve the request: retry there without a delay.
          if (choice.exclude(endpoint, error)) continue;
          const mayRetry = referrals < Math.min(REFERRAL_RETRIES, this.settings.retry.maxRetries);
          if (!mayRetry || !choice.resetIfReferredBack(error)) throw error;
          await wait(backoffMs(++referrals, this.settings.retry), signal);
          continue;
        }
        if (error instanceof TimeoutError) timeouts++;
        // A client that sends more than a node can take is slowed down: its calls wait while others succeed.
        const isQueued =
          isOverloaded(error) &&
          this.successes > knownSuccesses &&
          Date.now() - startMs < OVERLOAD_PATIENCE_MS;
        knownSuccesses = this.successes;
        if (!isRetried(error) || (retries >= maxRetries && !(isQueued && retries > 0))) throw error;
        const delayMs = this.delayMs(error, retries);
        if (delayMs === undefined) throw error;
        retries++;
        request.onRetry?.(error);
        await this.outage.pause(delayMs, { error, url: (endpoint ?? this.pool.first).url, startMs }, signal);
      }
    }
  }

  private timeoutMs({ attemptMs }: OutgoingRequest, retries: number): number {
    const { timeoutMs } = this.settings;
    if (attemptMs === undefined || this.pool.size === 1) return timeoutMs;
    return Math.min(timeoutMs, attemptMs * 2 ** retries);
  }

  private authorized(request: OutgoingRequest, token: string | undefined): OutgoingRequest {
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

  private recordFailure(url: string, error: unknown): void {
    // The node is healthy, and serves other namespaces.
    if (referralOf(error)) return;
    // After 504, the node may be cut off from its cluster.
    const isUnavailable = error instanceof ApiError && (error.status === 502 || error.status === 504);
    if (error instanceof ConnectionError || error instanceof UnavailableError || isUnavailable)
      this.pool.failed(url);
    if (error instanceof TimeoutError) this.leaders.verifyAgain();
  }

  private watchdogOf(url: string): Watchdog {
    let watchdog = this.watchdogs.get(url);
    if (watchdog === undefined) {
      const isSilent = (): Promise<boolean> => this.probes.isSilent(url, this.pool.others(url));
      watchdog = new Watchdog(url, isSilent, () => {
        this.pool.failed(url, { isSilent: true });
        this.leaders.verifyAgain();
      });
      this.watchdogs.set(url, watchdog);
    }
    return watchdog;
  }

  /** Returns `undefined` if the request needs an endpoint. That is no retry, so a leader's address never fails a write. */
  private async attemptLeader(leader: Leader, delivery: Delivery): Promise<HttpResponse | undefined> {
    const { attemptMs = Infinity, waitMs = 0 } = delivery.request;
    const timeoutMs = Math.min(this.settings.timeoutMs, LEADER_TIMEOUT_MS, attemptMs);
    // Without a wait, the timeout ends the attempt sooner than probes would.
    const mayLeave = waitMs > 0 && this.pool.others(leader.url).length > 0;
    try {
      return await this.attemptOnce(leader, delivery, { timeoutMs, mayLeave });
    } catch (error) {
      if (delivery.signal?.aborted || !this.leaders.dropAfter(leader, error)) throw error;
      return undefined;
    }
  }

  private async attemptOnce(
    endpoint: Destination,
    delivery: Delivery,
    { timeoutMs, mayLeave }: Limits,
  ): Promise<HttpResponse> {
    const { request, signal, streams = false, maxBytes = this.settings.maxResponseBytes } = delivery;
    const deadline = new Deadline(endpoint.url, timeoutMs + (request.waitMs ?? 0), signal);
    const watchdog = mayLeave ? this.watchdogOf(endpoint.url) : undefined;
    watchdog?.begin(deadline);
    let isStreaming = false;
    try {
      const { method, path, headers, body, waitMs } = request;
      const baseUrl = endpoint.url;
      const response = await sendWithTildePath(endpoint, request, (httpPath) => {
        const url = baseUrl + httpPath;
        return this.handOver(endpoint, {
          baseUrl,
          url,
          method,
          path,
          headers,
          body,
          waitMs,
          deadline,
          maxBytes,
          streams,
        });
      });
      isStreaming = streams;
      watchdog?.end(deadline, true);
      this.pool.succeeded(baseUrl);
      this.leaders.learn(request, endpoint, response.headers);
      delivery.onSuccess?.(baseUrl);
      return response;
    } catch (cause) {
      watchdog?.end(deadline, cause instanceof ApiError);
      if (cause instanceof TimeoutError) request.onTimeout?.();
      const error = delivery.onFailure ? delivery.onFailure(cause) : cause;
      this.regions.learn(request.path, error);
      this.recordFailure(endpoint.url, error);
      throw error;
    } finally {
      deadline.clear({ isStreaming });
    }
  }

  /** Passes a request to the transport. Resolves with a 2xx response, and throws the error for any other outcome. */
  private async handOver(endpoint: Destination, request: HttpRequest): Promise<HttpResponse> {
    const { deadline } = request;
    if (deadline.reason !== undefined) throw deadline.reason;
    const response = await this.transport.handleRequest(request).catch((error: unknown) => {
      throw deadline.reason ?? connectionError(endpoint.url, error);
    });
    endpoint.region = response.headers.get('x-agentstate-region') ?? endpoint.region;
    const announced = Number(response.headers.get('x-agentstate-calls'));
    if (announced > 0) this.maxCalls = announced;
    return checkedResponse(endpoint, request, response, this.settings);
  }
}

/** Whether a later attempt may succeed although all retries have failed. Watches, workers and live reads then continue. */
export const isTransient = (error: unknown): boolean =>
  isTokenFailure(error) ||
  (error instanceof ConnectionError && !(error instanceof CertificateError)) ||
  (error instanceof ApiError && (error.status === 408 || error.status === 429 || error.status >= 500));

const isOverloaded = (error: unknown): boolean => error instanceof ApiError && error.code === 'overloaded';

export const isRetried = (error: unknown): boolean =>
  error instanceof ConnectionError || (error instanceof ApiError && RETRIED.has(error.status));
