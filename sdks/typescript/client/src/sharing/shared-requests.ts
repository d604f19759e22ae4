import { apiError, ProtocolError } from '../errors.js';
import { randomId } from '../ids.js';
import type { Settings } from '../options.js';
import { isSuccess, type OutgoingRequest } from '../transport/transport.js';
import { hasBuiltInFetch } from '../transport/carriers/runtime.js';
import { problemOf } from '../transport/problems.js';
import { tooLargeError } from '../transport/response-body.js';
import { isRetried, type JsonAnswer, type Sender } from '../transport/sender.js';
import { reasonOf } from '../transport/waiting.js';
import { Fallback } from './fallback.js';
import { CallResult, CALLS_TYPE, decodeResults, encodeCall, encodeCalls, type Operation } from './format.js';
import type { Call, Group } from './group.js';
import { Lane } from './lane.js';
import { Support } from './support.js';
import { activeTraceparent } from './trace.js';

/** A larger call would delay the others. */
const MAX_CALL_LENGTH = 32 * 1024;
/** A node stops adding results to a response well before this size. */
const SHARED_RESPONSE_BYTES = 8 * 1024 * 1024;

/** The properties that the calls of a lane have in common. */
interface Route {
  readonly ns: string;
  readonly kind: 'write' | 'get' | 'stale get';
  readonly token: string | undefined;
  /** A call without a trace would become part of the request's trace. */
  readonly isTraced: boolean;
}

/** Lets concurrent calls share requests. Each call still gets the response or the error of its ordinary request. */
export class SharedRequests {
  /** Private at runtime, too, because the keys contain tokens. */
  readonly #lanes = new Map<string, Lane>();
  /** Consecutive calls mostly have one route, and looking it up means copying and hashing its token. */
  #last: { readonly route: Route; readonly lane: Lane } | undefined;
  private readonly support: Support;

  constructor(
    private readonly sender: Sender,
    private readonly settings: Settings,
  ) {
    this.support = new Support(() => sender.maxCalls);
  }

  /** Sends a call. A write without an idempotency key gets that of its request. */
  async send(
    ns: string,
    operation: Operation,
    request: OutgoingRequest,
    signal: AbortSignal | undefined,
  ): Promise<JsonAnswer> {
    const { sender, support } = this;
    const alone = (): OutgoingRequest => withKey(operation, request);
    if (!this.mayShare(request)) return sender.send(alone(), { signal });
    if (support.isUnknown) {
      if (support.mayDiscover) return support.discoverWith(sender.send(alone(), { signal }));
      await support.discovered(signal);
    }
    if (support.maxCalls === 0) return sender.send(alone(), { signal });

    const pending = sender.tokens.get(signal);
    const token = typeof pending === 'object' ? await pending : pending;
    if (signal?.aborted) throw reasonOf(signal);
    const traceparent = activeTraceparent();
    const { head, line: body } = encodeCall(operation, request, traceparent);
    const route = { ns, kind: kindOf(operation), token, isTraced: traceparent !== undefined };
    const call = { head, line: body, minSeq: operation.minSeq, signal };
    const outcome =
      head.length > MAX_CALL_LENGTH ? undefined : await this.laneOf(route).add(call, support.maxCalls);
    if (!(outcome instanceof CallResult)) {
      try {
        return await sender.send(alone(), { signal, token });
      } finally {
        outcome?.();
      }
    }

    const { status, line } = outcome;
    if (isSuccess(status)) return { status, headers: outcome, json: this.parsed(line) };
    // The namespace has left the node's region during the request.
    if (status === 451) return sender.send(alone(), { signal });
    const error = apiError(problemOf({ status, headers: outcome }, line, this.settings.parseJson));
    // A write gets a new key, which is safe only if the result says that it had no effect.
    const isRepeatable = operation.op === 'get' ? isRetried(error) : status === 429 || status === 503;
    if (!isRepeatable) throw error;
    return sender.retry(alone(), error, signal);
  }

  /** A custom `fetch` may add credentials or a trace to each request, which must not apply to the calls of others. */
  private mayShare({ headers, body = '' }: OutgoingRequest): boolean {
    if (!(this.settings.shareRequests ?? hasBuiltInFetch())) return false;
    return body.length <= MAX_CALL_LENGTH && !('idempotency-key' in headers || 'x-request-id' in headers);
  }

  private laneOf(route: Route): Lane {
    if (this.#last && isSame(this.#last.route, route)) return this.#last.lane;
    // A token has no line breaks.
    const key = `${route.kind}\n${route.isTraced}\n${route.token}\n${route.ns}`;
    const onIdle = (): void => {
      this.#lanes.delete(key);
      this.#last = undefined;
    };
    const lane = this.#lanes.get(key) ?? new Lane((group) => this.sendGroup(route, group), onIdle);
    this.#lanes.set(key, lane);
    this.#last = { route, lane };
    return lane;
  }

  private async sendGroup(route: Route, group: Group): Promise<void> {
    const { calls, signal } = group.seal();
    if (calls.length === 0) return group.resolve([]);
    if (calls.length === 1) return new Promise((onEnd) => group.resolve([onEnd]));
    const fallback = new Fallback(route.kind === 'write', () => this.support.pause());
    try {
      const response = await this.sender.run({
        request: sharedRequest(route, calls),
        signal,
        token: route.token,
        maxBytes: this.settings.maxResponseBytes + SHARED_RESPONSE_BYTES,
        onFailure: (error) => fallback.afterAttempt(error),
      });
      group.resolve(decodeResults(response, calls.length));
    } catch (error) {
      if (error instanceof ProtocolError) this.support.pause();
      if (fallback.isSafeAfter(error)) group.resolve([]);
      else group.reject(error);
    }
  }

  private parsed(line: string): unknown {
    const { maxResponseBytes } = this.settings;
    if (line.length * 3 > maxResponseBytes && new TextEncoder().encode(line).length > maxResponseBytes)
      throw tooLargeError(maxResponseBytes);
    return this.sender.parseBody(line);
  }
}

const isSame = (one: Route, other: Route): boolean =>
  one.ns === other.ns &&
  one.kind === other.kind &&
  one.token === other.token &&
  one.isTraced === other.isTraced;

const kindOf = ({ op, minSeq }: Operation): Route['kind'] =>
  op !== 'get' ? 'write' : minSeq === undefined ? 'get' : 'stale get';

/** The server recognizes a repeated append by its sequence number. */
function withKey({ op }: Operation, request: OutgoingRequest): OutgoingRequest {
  if (op === 'get' || op === 'append') return request;
  return { ...request, headers: { 'idempotency-key': randomId(), ...request.headers } };
}

function sharedRequest({ ns, kind }: Route, calls: readonly Call[]): OutgoingRequest {
  const headers: Record<string, string> = { 'content-type': CALLS_TYPE };
  let path = `/v1/${encodeURIComponent(ns)}/calls`;
  if (kind === 'write') headers['idempotency-key'] = randomId();
  if (kind === 'stale get') {
    const minSeq = Math.max(...calls.map((call) => call.minSeq ?? 0));
    path += minSeq > 0 ? `?consistency=stale&min_seq=${minSeq}` : '?consistency=stale';
  }
  return { method: 'POST', path, headers, body: encodeCalls(calls), prefersLeader: kind === 'get' };
}
