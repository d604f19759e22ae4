import { ConfigurationError, tokenFailure } from './errors.js';
import { parseJson } from './json.js';

/** The address and region of a node. The client also learns regions from responses. */
export interface Endpoint {
  /** The base URL, for example `http://127.0.0.1:8080`. */
  readonly url: string;
  /** The node's `REGION` setting. */
  readonly region?: string;
}

/**
 * Retry limits and delays. Only requests that are safe to repeat are retried. The defaults cover at least 30 seconds, so
 * that calls outlast a slow restart of the server.
 */
export interface RetryOptions {
  /** The maximum number of retries; 0 disables them. Default 20. */
  readonly maxRetries?: number;
  /** Milliseconds before the first retry. The delay doubles with each retry, and half of it is random. Default 100. */
  readonly baseDelayMs?: number;
  /** The maximum delay in milliseconds. Default 4,000. */
  readonly maxDelayMs?: number;
  /** If `Retry-After` exceeds this many milliseconds, the call throws instead of waiting. Default 60,000. */
  readonly maxRetryAfterMs?: number;
}

/** The options of a client. */
export interface ClientOptions {
  /**
   * The nodes to use, in order of preference. Default: `AGENTSTATE_ENDPOINT` (separated by commas) or
   * `http://127.0.0.1:8080`.
   */
  readonly endpoints?: string | readonly (string | Endpoint)[];
  /** Prefers nodes in this region. */
  readonly region?: string;
  /**
   * The capability token, or a function that returns a valid one before each request. `null` sends none. Default:
   * `AGENTSTATE_TOKEN` or `AGENTSTATE_API_KEY`.
   */
  readonly token?: string | null | (() => string | Promise<string>);
  /**
   * The author that a server without keys records as `by`. Other servers take it from the token. Default:
   * `AGENTSTATE_ACTOR`.
   */
  readonly actor?: string;
  /** The timeout of one attempt in milliseconds. Default 15,000. */
  readonly timeoutMs?: number;
  /** Retry limits and delays. */
  readonly retry?: RetryOptions;
  /**
   * Lets the nearest replica serve reads, which is faster. They always reflect this client's earlier reads and writes.
   * Default false.
   */
  readonly session?: boolean;
  /**
   * Sends all watches of this client over one connection. Default: in browsers, which open at most six connections to a
   * host.
   */
  readonly shareWatches?: boolean;
  /**
   * Lets concurrent gets, puts, patches, deletes, batches and appends share HTTP requests. Each call keeps its own result.
   * Default: true, unless the program passes a `fetch` or replaces the global one.
   */
  readonly shareRequests?: boolean;
  /**
   * Sends writes directly to the leader of their namespace, if it is reachable, even if it is not one of the endpoints.
   * Default: true, except in browsers.
   */
  readonly followLeader?: boolean;
  /** Sends all requests. Default: the global `fetch`, or on Node the faster HTTP client behind it. */
  readonly fetch?: typeof globalThis.fetch;
  /** The maximum size of a response in bytes. Default 256 MiB. */
  readonly maxResponseBytes?: number;
  /** Receives a warning, once for each outage, when a call has reached no node for a second. Default: `console.warn`. */
  readonly warn?: (message: string) => void;
  /**
   * Returns each number that JavaScript would print differently, such as `1.0` or a 64-bit id, as a `JsonNumber`. For
   * programs that show or copy the data of others. Default false: integers beyond 2^53 are `bigint`, others `number`.
   */
  readonly exactNumbers?: boolean;
  /**
   * With `false`, an integer beyond 2^53 is returned as the nearest `number`, as by `JSON.parse`, instead of a `bigint`.
   * Its last digits can change. `exactNumbers` takes precedence. Default true.
   */
  readonly bigints?: boolean;
}

/** The options with their defaults. */
export interface Settings {
  readonly endpoints: readonly Endpoint[];
  readonly region: string | undefined;
  readonly token: () => string | undefined | Promise<string>;
  /** The value of `X-Actor`: one character for each byte of UTF-8. */
  readonly actor: string | undefined;
  readonly timeoutMs: number;
  readonly retry: Required<RetryOptions>;
  readonly shareWatches: boolean;
  /** `undefined` depends on the global `fetch` at the time of a call. */
  readonly shareRequests: boolean | undefined;
  readonly followLeader: boolean;
  readonly maxResponseBytes: number;
  readonly warn: (message: string) => void;
  /** Parses every response, event and error, so that all calls return the same types of numbers. */
  readonly parseJson: (text: string) => unknown;
}

const DEFAULT_ENDPOINT = 'http://127.0.0.1:8080';
const DEFAULT_RETRY: Required<RetryOptions> = {
  maxRetries: 20,
  baseDelayMs: 100,
  maxDelayMs: 4_000,
  maxRetryAfterMs: 60_000,
};
/** Characters that a token may contain in an HTTP header (RFC 6750, section 2.1). */
const TOKEN = /^[\x21-\x7e]+$/;

/** Validates the options and adds the defaults. */
export function settingsOf(options: ClientOptions): Settings {
  return {
    endpoints: endpointsOf(options.endpoints ?? (environment('AGENTSTATE_ENDPOINT') || DEFAULT_ENDPOINT)),
    region: options.region,
    token: tokenOf(options.token),
    actor: actorOf(options.actor ?? environment('AGENTSTATE_ACTOR')),
    timeoutMs: options.timeoutMs ?? 15_000,
    retry: { ...DEFAULT_RETRY, ...options.retry },
    shareWatches: options.shareWatches ?? isBrowser(),
    shareRequests: options.shareRequests ?? (options.fetch ? false : undefined),
    followLeader: options.followLeader ?? !isBrowser(),
    maxResponseBytes: options.maxResponseBytes ?? 256 * 1024 * 1024,
    // eslint-disable-next-line no-console -- The only output that every runtime has.
    warn: options.warn ?? ((message) => console.warn(message)),
    parseJson: parserOf(options),
  };
}

function parserOf({ exactNumbers = false, bigints = true }: ClientOptions): Settings['parseJson'] {
  return exactNumbers || bigints ? (text) => parseJson(text, exactNumbers) : JSON.parse;
}

function endpointsOf(given: string | readonly (string | Endpoint)[]): readonly Endpoint[] {
  const items = typeof given === 'string' ? given.split(',') : given;
  const endpoints = items.map((endpoint) => {
    const { url, ...rest } = typeof endpoint === 'string' ? { url: endpoint } : endpoint;
    return { ...rest, url: checkedUrl(url.trim()) };
  });
  if (endpoints.length === 0) throw new ConfigurationError('a client needs at least one endpoint');
  return endpoints;
}

function checkedUrl(text: string): string {
  const url = parsed(text);
  if (url === undefined || !['http:', 'https:'].includes(url.protocol)) {
    throw new ConfigurationError(
      `${JSON.stringify(withoutCredentials(text))} is not a valid endpoint; use a URL such as ${DEFAULT_ENDPOINT}`,
    );
  }
  if (url.username !== '' || url.password !== '') {
    throw new ConfigurationError(
      `the endpoint ${url.host} contains credentials; use the "token" option instead`,
    );
  }
  return url.origin + url.pathname.replace(/\/+$/, '');
}

/** Some supported runtimes lack `URL.canParse`. */
function parsed(text: string): URL | undefined {
  try {
    return new URL(text);
  } catch {
    return undefined;
  }
}

const withoutCredentials = (text: string): string => text.replace(/\/\/[^/@]*@/, '//…@');

function actorOf(name: string | undefined): string | undefined {
  if (!name) return undefined;
  if (/\p{Cc}/u.test(name))
    throw new ConfigurationError('the actor contains control characters; check it for line breaks');
  return String.fromCharCode(...new TextEncoder().encode(name));
}

function tokenOf(given: ClientOptions['token']): Settings['token'] {
  if (given === null) return () => undefined;
  if (typeof given === 'function') return () => tokenFrom(given).then(checkedToken);
  const token = given ?? (environment('AGENTSTATE_TOKEN') || environment('AGENTSTATE_API_KEY'));
  if (token === undefined || token === '') return () => undefined;
  const checked = checkedToken(token);
  return () => checked;
}

async function tokenFrom(tokenFunction: () => string | Promise<string>): Promise<string> {
  try {
    return await tokenFunction();
  } catch (error) {
    throw tokenFailure(error);
  }
}

/** `fetch` rejects the same tokens, but its error contains them. */
function checkedToken(token: unknown): string {
  if (typeof token !== 'string' || !TOKEN.test(token)) {
    throw new ConfigurationError(
      'the token contains invalid characters; check it for spaces and line breaks',
    );
  }
  return token;
}

/** Also true for workers of a page. The user agents of other runtimes have their own names. */
function isBrowser(): boolean {
  const { navigator } = globalThis as { readonly navigator?: { readonly userAgent?: string } };
  return navigator?.userAgent?.startsWith('Mozilla/') === true;
}

/** Reads an environment variable. Browsers have no environment, and Deno may deny access. */
export function environment(name: string): string | undefined {
  const host = globalThis as { readonly process?: { readonly env?: Record<string, string | undefined> } };
  try {
    return host.process?.env?.[name];
  } catch {
    return undefined;
  }
}
