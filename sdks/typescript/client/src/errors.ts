import type { StoredObject } from './objects.js';
import type { ResyncReason } from './watch/events.js';

/** @internal The longest time to live, delay or timeout: 100 years. */
export const MAX_SECONDS = 3_155_760_000;

/** Base class of all errors of this client. Calls also throw the reason of an aborted signal, or a `TypeError`. */
export class AgentStateError extends Error {
  /** The name of the class. */
  override get name(): string {
    return this.constructor.name;
  }
}

/** An object that both a namespace and its fork have changed. Large versions have only `id`, `ns` and `commit_seq`. */
export interface MergeConflict {
  /** The id of the object. */
  readonly id: string;
  /** Set if the id is that of a stream. The three versions are then `null`. */
  readonly stream?: true;
  /** The version that the fork started from; `null` if there was none. */
  readonly base: StoredObject | null;
  /** The version in the namespace; `null` if it is deleted. */
  readonly ours: StoredObject | null;
  /** The version in the fork; `null` if it is deleted. */
  readonly theirs: StoredObject | null;
}

/** The description of an error in a response (RFC 9457), with the fields of its error code. */
export interface Problem {
  /** The HTTP status. */
  readonly status: number;
  /** The error code, for use in programs. `undefined` if the response does not come from a node. */
  readonly code?: string;
  /** A description of the error for people. */
  readonly detail?: string;
  /** The id of the request in the server's log. */
  readonly request_id?: string;
  /** With `invalid_request`: the invalid fields and the reasons. */
  readonly errors?: readonly {
    /** The path of the field in the request. */
    readonly field: string;
    /** Why it is invalid. */
    readonly reason: string;
  }[];
  /** With `precondition_failed`: the current version of the object, 0 if there is none. */
  readonly current_commit_seq?: number;
  /** With `compacted`: the oldest commit position still in the history. */
  readonly first_available?: number;
  /** With `payload_too_large`: the largest request that the server accepts. */
  readonly limit_bytes?: number;
  /** With `conflict`, of a retry that would only replay a stored error: the step from which the run can be retried. */
  readonly from_step?: string;
  /** With `region_not_allowed`: the region of the node that rejected the request. */
  readonly region?: string;
  /** With `region_not_allowed`: the regions that may serve the request. */
  readonly allowed_regions?: readonly string[];
  /** With `not_ready`: the regions that serve a namespace until it has moved to that of the node. */
  readonly serving_regions?: readonly string[];
  /** With `lease_held`: the owner of the lease. */
  readonly owner?: string;
  /** With `lease_held`: the time at which the lease expires unless it is renewed, RFC 3339. */
  readonly expires_at?: string;
  /** With `conflict`: the stream is closed. */
  readonly closed?: boolean;
  /** With `merge_conflict`: the first conflicts, in order of their ids. */
  readonly conflicts?: readonly MergeConflict[];
  /** With `already_answered`: the author of the first answer. */
  readonly by?: string | null;
  /** Seconds until a retry makes sense, from the `Retry-After` header. */
  readonly retry_after?: number;
}

/** An error response of the server. */
export class ApiError extends AgentStateError {
  /** The HTTP status. */
  readonly status: number;
  /** The error code. Empty if the response does not come from a node. */
  readonly code: string;
  /** The id of the request in the server's log. */
  readonly requestId: string | undefined;

  constructor(
    /** The server's description of the error. */
    readonly problem: Problem,
  ) {
    super(messageOf(problem));
    this.status = problem.status;
    this.code = problem.code ?? '';
    this.requestId = problem.request_id;
  }
}

/** 400, 405, 415: the request is invalid; `problem.errors` lists fields and reasons. */
export class InvalidRequestError extends ApiError {}
/** 401: the token is missing, invalid or expired. */
export class AuthenticationError extends ApiError {}
/** 403: the token does not grant the namespace or the operation. */
export class PermissionDeniedError extends ApiError {}
/** 404: there is no such object. */
export class NotFoundError extends ApiError {}
/** 404 `unknown_route`, or the 404 of a gateway: the path reached no route. The object may exist. */
export class UnknownRouteError extends ApiError {}
/** 409: the request conflicts with the current state. */
export class ConflictError extends ApiError {}
/** 409 `fence_stale`: another owner holds the lease now. Stop the work that the lease protects. */
export class FenceStaleError extends ConflictError {}
/** 409 `lease_held`: another owner holds the lease. */
export class LeaseHeldError extends ConflictError {
  /** The owner of the lease. */
  get owner(): string | undefined {
    return this.problem.owner;
  }
  /** The time at which the lease expires unless it is renewed, RFC 3339. */
  get expiresAt(): string | undefined {
    return this.problem.expires_at;
  }
}
/** 409 `lease_lost`: the lease expired or was taken over. */
export class LeaseLostError extends ConflictError {}
/** 409 `namespace_not_empty`: the target of a fork has objects, streams or leases. */
export class NamespaceNotEmptyError extends ConflictError {}
/** The thread has an unfinished run, and `ifBusy` is `reject`; or its queue is full. */
export class ThreadBusyError extends ConflictError {}
/** The question has an answer. Only that one counts. */
export class AlreadyAnsweredError extends ConflictError {
  /** The author of the first answer. */
  get by(): string | null {
    return this.problem.by ?? null;
  }
}
/** 409 `merge_conflict`: both sides changed the same objects. The merge changed nothing. */
export class MergeConflictError extends ConflictError {
  /** The first conflicts, in order of their ids. */
  get conflicts(): readonly MergeConflict[] {
    return this.problem.conflicts ?? [];
  }
}
/** 410: compaction has removed the requested part of the history; or the stream was deleted, but has forks. */
export class CompactedError extends ApiError {
  /** The oldest commit position still in the history. */
  get firstAvailable(): number | undefined {
    return this.problem.first_available;
  }
}
/** 412: the object does not meet `ifMatch` or `ifNoneMatch`, usually after a concurrent write. Never retried. */
export class PreconditionFailedError extends ApiError {
  /** The current version of the object, 0 if there is none. */
  get currentCommitSeq(): number | undefined {
    return this.problem.current_commit_seq;
  }
}
/** 413: the request is larger than `problem.limit_bytes`. */
export class PayloadTooLargeError extends ApiError {}
/** 422: the idempotency key was used with another payload. */
export class IdempotencyKeyReusedError extends ApiError {}
/** 429: the limit on requests or watchers is reached. */
export class RateLimitedError extends ApiError {}
/** 451: the namespace or token is not allowed in that node's region; use one of `problem.allowed_regions`. */
export class RegionNotAllowedError extends ApiError {}
/** 503: the node is temporarily unavailable. The request had no effect. */
export class UnavailableError extends ApiError {}
/** 502, 504, 408: the outcome is unknown. A retry with the same idempotency key returns it. */
export class OutcomeUnknownError extends ApiError {}
/** 507: the disk is too full for writes, or a quota is reached. Reads and deletes still work. */
export class StorageFullError extends ApiError {}
/** 500, and any status without a class of its own. */
export class ServerError extends ApiError {}

/** The connection failed, also after retries. A write may or may not have been applied. */
export class ConnectionError extends AgentStateError {}
/** No response in time, also after retries. A write may or may not have been applied. */
export class TimeoutError extends ConnectionError {}
/** A run has neither finished nor begun to wait in time. It continues. */
export class WaitTimeoutError extends TimeoutError {}
/** The TLS handshake failed because of a certificate, and the request was not sent. Only other endpoints are tried. */
export class CertificateError extends ConnectionError {}
/** A response that no node sends: a redirect, invalid JSON, an endless line. Check the proxies and the endpoint. */
export class ProtocolError extends AgentStateError {}
/** The length or digest of a file differs from that of the original. The file may be incomplete. */
export class IntegrityError extends AgentStateError {}
/** An invalid option or argument. */
export class ConfigurationError extends AgentStateError {}

/** A function of `once` with `repeat: false` has started before, but has no result. It may have had an effect. */
export class OnceInterruptedError extends AgentStateError {
  /** @internal */
  constructor(
    name: string,
    /** The idempotency key that the function got. */
    readonly key: string,
  ) {
    super(
      `step ${JSON.stringify(name)} has started before, but has no result; check whether it had an effect`,
    );
  }
}

/** A handler throws it to fail its run without another attempt. */
export class RunFailed extends AgentStateError {}

/** A handler throws it to fail its attempt, and to set the delay of the retry. */
export class RetryLater extends AgentStateError {
  constructor(
    /** The delay. */
    readonly seconds: number,
    options?: ErrorOptions,
  ) {
    super(`the handler has requested a retry after ${seconds} s`, options);
    if (!(typeof seconds === 'number' && seconds >= 0 && seconds <= MAX_SECONDS))
      throw new ConfigurationError(`the delay of a retry is ${seconds}; use 0 seconds to 100 years`);
  }
}

/** No answer has come within the `timeoutSeconds` of a question. */
export class QuestionTimeoutError extends AgentStateError {
  /** @internal */
  constructor(
    /** The id of the question. */
    readonly question: string,
  ) {
    super(`question ${JSON.stringify(question)} has timed out`);
  }
}

/** A child of `call` has failed or was stopped. */
export class ChildRunError extends AgentStateError {
  /** The id of the child; `null` if a limit has kept it from starting. */
  readonly id: string | null;
  /** `failed` or `stopped`. */
  readonly status: string;

  /** @internal */
  constructor(name: string, child: Pick<ChildRunError, 'id' | 'status'> & { readonly error: string | null }) {
    const outcome = child.status === 'failed' ? 'has failed' : 'was stopped';
    super(`child ${JSON.stringify(name)} ${outcome}${child.error === null ? '' : `: ${child.error}`}`);
    [this.id, this.status] = [child.id, child.status];
  }
}

/** Unwinds a handler that was suspended or stopped, or continues on another worker. Catching it changes nothing. */
export class RunInterrupted extends AgentStateError {}

/**
 * A watch was interrupted and cannot resume automatically. After `overflow` (the program reads too slowly), watch again
 * with `after` set to {@link position}; no change is lost. After `compacted`, the next changes are gone from the
 * history: watch again with `initial: true`.
 */
export class ResyncRequired extends AgentStateError {
  constructor(
    /** `overflow`: the program reads too slowly. `compacted`: the next changes are gone from the history. */
    readonly reason: ResyncReason,
    /** The last delivered commit position; 0 if there was none. */
    readonly position: number,
    /** With `compacted`: the oldest commit position still in the history. */
    readonly firstAvailable?: number,
  ) {
    super(
      reason === 'overflow'
        ? `the watch is too slow; watch again with after: ${position} to miss nothing`
        : `the history after commit position ${position} is compacted; watch again with initial: true`,
    );
  }
}

const TOKEN_FAILURES = new WeakSet<object>();

/** Marks an error of the program's token function. Calls throw it unchanged. */
export function tokenFailure(thrown: unknown): unknown {
  const isObject = typeof thrown === 'object' && thrown !== null;
  const error = isObject ? thrown : new Error('the token function failed', { cause: thrown });
  TOKEN_FAILURES.add(error);
  return error;
}

/** Whether the program's token function has thrown the error. */
export const isTokenFailure = (error: unknown): error is Error => TOKEN_FAILURES.has(error as object);

type ApiErrorClass = new (problem: Problem) => ApiError;

const BY_CODE: Readonly<Record<string, ApiErrorClass>> = {
  already_answered: AlreadyAnsweredError,
  fence_stale: FenceStaleError,
  lease_held: LeaseHeldError,
  lease_lost: LeaseLostError,
  merge_conflict: MergeConflictError,
  namespace_not_empty: NamespaceNotEmptyError,
  not_found: NotFoundError,
  thread_busy: ThreadBusyError,
};
const BY_STATUS: Readonly<Record<number, ApiErrorClass>> = {
  400: InvalidRequestError,
  401: AuthenticationError,
  403: PermissionDeniedError,
  404: UnknownRouteError,
  405: InvalidRequestError,
  408: OutcomeUnknownError,
  409: ConflictError,
  410: CompactedError,
  412: PreconditionFailedError,
  413: PayloadTooLargeError,
  415: InvalidRequestError,
  422: IdempotencyKeyReusedError,
  429: RateLimitedError,
  451: RegionNotAllowedError,
  502: OutcomeUnknownError,
  503: UnavailableError,
  504: OutcomeUnknownError,
  507: StorageFullError,
};

/** Ends the message of a {@link ProtocolError}. */
export const CHECK_ENDPOINT = 'check that the endpoint is an AgentState node';

/** Creates the error class that belongs to the problem's code or status. */
export function apiError(problem: Problem): ApiError {
  const Class = BY_CODE[problem.code ?? ''] ?? BY_STATUS[problem.status] ?? ServerError;
  return new Class(problem);
}

function messageOf({ status, code, detail, request_id: requestId }: Problem): string {
  const advice = status >= 502 && status <= 504 ? 'that the gateway reaches a running node' : 'the endpoint';
  const text = detail ?? `the response does not come from an AgentState node; check ${advice}`;
  return `${status} ${code ?? ''}${code === undefined ? '' : ': '}${text}${
    requestId === undefined ? '' : ` (request ${requestId})`
  }`;
}
