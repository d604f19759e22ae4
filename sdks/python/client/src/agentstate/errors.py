"""The errors of this package."""

from __future__ import annotations

import builtins
from datetime import timedelta
from typing import Any, Literal

# The longest time to live, delay or timeout: 100 years.
MAX_SECONDS = 3_155_760_000


class AgentStateError(Exception):
    """Base class of all errors of this package."""


class ApiError(AgentStateError):
    """An error response of the server."""

    def __init__(self, problem: dict[str, Any]) -> None:
        self.problem = problem
        """The server's description of the error (RFC 9457), with the fields of its error code."""
        self.status: int = problem["status"]
        """The HTTP status."""
        self.code: str = problem.get("code", "")
        """The error code, for use in programs. Empty if the response does not come from a node."""
        self.request_id: str | None = problem.get("request_id")
        """The id of the request in the server's log."""
        super().__init__(problem)

    def __str__(self) -> str:
        return _message(self.problem)


class InvalidRequestError(ApiError):
    """400, 405, 415: the request is invalid; ``problem["errors"]`` lists fields and reasons."""


class AuthenticationError(ApiError):
    """401: the token is missing, invalid or expired."""


class PermissionDeniedError(ApiError):
    """403: the token does not grant the namespace or the operation."""


class NotFoundError(ApiError):
    """404: there is no such object."""


class UnknownRouteError(ApiError):
    """404 ``unknown_route``, or the 404 of a gateway: the path reached no route. The object may exist."""


class ConflictError(ApiError):
    """409: the request conflicts with the current state."""


class FenceStaleError(ConflictError):
    """409 ``fence_stale``: another owner holds the lease now. Stop the work that the lease protects."""


class LeaseHeldError(ConflictError):
    """409 ``lease_held``: another owner holds the lease."""

    @property
    def owner(self) -> str | None:
        """The owner of the lease."""
        return self.problem.get("owner")

    @property
    def expires_at(self) -> str | None:
        """The time at which the lease expires unless it is renewed, RFC 3339."""
        return self.problem.get("expires_at")


class LeaseLostError(ConflictError):
    """409 ``lease_lost``: the lease expired or was taken over."""


class NamespaceNotEmptyError(ConflictError):
    """409 ``namespace_not_empty``: the target of a fork has objects, streams or leases."""


class MergeConflictError(ConflictError):
    """409 ``merge_conflict``: both sides changed the same objects. The merge changed nothing."""

    @property
    def conflicts(self) -> list[dict[str, Any]]:
        """The first conflicts, each with ``id`` and the versions ``base``, ``ours`` and ``theirs``."""
        return list(self.problem.get("conflicts", []))


class ThreadBusyError(ConflictError):
    """The thread has an unfinished run, and ``if_busy`` is ``reject``; or its queue is full."""


class AlreadyAnsweredError(ConflictError):
    """The question has an answer. Only that one counts."""

    @property
    def by(self) -> str | None:
        """The author of the first answer."""
        return self.problem.get("by")


class CompactedError(ApiError):
    """410: compaction has removed the requested part of the history; or the stream was deleted, but has forks."""

    @property
    def first_available(self) -> int | None:
        """The oldest commit position still in the history."""
        return self.problem.get("first_available")


class PreconditionFailedError(ApiError):
    """412: the object does not meet ``if_match`` or ``if_none_match``, often after another write. Never retried."""

    @property
    def current_commit_seq(self) -> int | None:
        """The current version of the object, 0 if there is none."""
        return self.problem.get("current_commit_seq")


class PayloadTooLargeError(ApiError):
    """413: the request is larger than ``problem["limit_bytes"]``."""


class IdempotencyKeyReusedError(ApiError):
    """422: the idempotency key was used with another payload."""


class RateLimitedError(ApiError):
    """429: the limit on requests or watchers is reached."""


class RegionNotAllowedError(ApiError):
    """451: the namespace or token is not allowed in that node's region; use one of ``problem["allowed_regions"]``."""


class UnavailableError(ApiError):
    """503: the node is temporarily unavailable. The request had no effect."""


class OutcomeUnknownError(ApiError):
    """502, 504, 408: the outcome is unknown. A retry with the same idempotency key returns it."""


class StorageFullError(ApiError):
    """507: the disk is too full for writes, or a quota is reached. Reads and deletes still work."""


class ServerError(ApiError):
    """500, and any status without a class of its own."""


class ConnectionError(AgentStateError):
    """The connection failed, also after retries. A write may or may not have been applied."""


class TimeoutError(ConnectionError):
    """No response in time, also after retries. A write may or may not have been applied."""


class WaitTimeoutError(TimeoutError, builtins.TimeoutError):
    """A run has neither finished nor begun to wait in time. It continues."""


class CertificateError(ConnectionError):
    """A certificate failed the TLS handshake, and the request was not sent. Only other endpoints are tried."""


class ProtocolError(AgentStateError):
    """A response that no node sends: a redirect, invalid JSON, an endless line. Check the proxies and the endpoint."""


class IntegrityError(AgentStateError):
    """The length or digest of a file differs from that of the original. The file may be incomplete."""


class ConfigurationError(AgentStateError):
    """An invalid option or argument."""


class OnceInterruptedError(AgentStateError):
    """A function of ``once`` with ``repeat=False`` has started before, but has no result. It may have had an effect."""

    def __init__(self, name: str, key: str) -> None:
        self.key = key
        """The idempotency key that the function got."""
        super().__init__(name, key)

    def __str__(self) -> str:
        return f"step {self.args[0]!r} has started before, but has no result; check whether it had an effect"


class RunFailed(AgentStateError):
    """A handler raises it to fail its run without another attempt."""


class RetryLater(AgentStateError):
    """A handler raises it to fail its attempt, and to set the delay of the retry."""

    def __init__(self, seconds: float | timedelta) -> None:
        seconds = seconds.total_seconds() if isinstance(seconds, timedelta) else seconds
        if not isinstance(seconds, (int, float)) or not 0 <= seconds <= MAX_SECONDS:
            raise ConfigurationError(f"the delay of a retry is {seconds!r}; use 0 seconds to 100 years")
        self.seconds = seconds
        """The delay."""
        super().__init__(seconds)

    def __str__(self) -> str:
        return f"the handler has requested a retry after {self.seconds} s"


class QuestionTimeoutError(AgentStateError):
    """No answer has come within the ``timeout_seconds`` of a question."""

    def __init__(self, question: str) -> None:
        self.question = question
        """The id of the question."""
        super().__init__(question)

    def __str__(self) -> str:
        return f"question {self.question!r} has timed out"


class ChildRunError(AgentStateError):
    """A child of ``call`` has failed or was stopped."""

    def __init__(self, name: str, id: str | None, status: str, error: str | None) -> None:
        self.id = id
        """The id of the child; ``None`` if a limit has kept it from starting."""
        self.status = status
        """``failed`` or ``stopped``."""
        super().__init__(name, id, status, error)

    def __str__(self) -> str:
        name, _, status, error = self.args
        return f"child {name!r} {'has failed' if status == 'failed' else 'was stopped'}{f': {error}' if error else ''}"


class RunInterrupted(BaseException):
    """Unwinds a handler that was suspended or stopped, or that continues on another worker. Don't catch it."""


class ResyncRequired(AgentStateError):
    """A watch was interrupted and cannot resume automatically.

    After ``overflow`` (the program reads too slowly), watch again with ``after`` set to ``position``; no change is
    lost. After ``compacted``, the next changes are gone from the history: watch again with ``initial=True``.
    """

    def __init__(
        self,
        reason: Literal["overflow", "compacted"],
        position: int,
        first_available: int | None = None,
    ) -> None:
        self.reason = reason
        """``overflow``: the program reads too slowly. ``compacted``: the next changes are gone from the history."""
        self.position = position
        """The last delivered commit position; 0 if there was none."""
        self.first_available = first_available
        """With ``compacted``: the oldest commit position still in the history."""
        super().__init__(reason, position, first_available)

    def __str__(self) -> str:
        if self.reason == "overflow":
            return f"the watch is too slow; watch again with after={self.position} to miss nothing"
        return f"the history after commit position {self.position} is compacted; watch again with initial=True"


_BY_CODE: dict[str, type[ApiError]] = {
    "already_answered": AlreadyAnsweredError,
    "fence_stale": FenceStaleError,
    "lease_held": LeaseHeldError,
    "lease_lost": LeaseLostError,
    "merge_conflict": MergeConflictError,
    "namespace_not_empty": NamespaceNotEmptyError,
    "not_found": NotFoundError,
    "thread_busy": ThreadBusyError,
}
_BY_STATUS: dict[int, type[ApiError]] = {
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
}


def api_error(problem: dict[str, Any]) -> ApiError:
    """Creates the error class that belongs to the problem's code or status."""
    by_status = _BY_STATUS.get(problem["status"], ServerError)
    return _BY_CODE.get(problem.get("code", ""), by_status)(problem)


def _message(problem: dict[str, Any]) -> str:
    code = problem.get("code")
    advice = "that the gateway reaches a running node" if 502 <= problem["status"] <= 504 else "the endpoint"
    text = problem.get("detail", f"the response does not come from an AgentState node; check {advice}")
    request = problem.get("request_id")
    return f"{problem['status']} {f'{code}: ' if code else ''}{text}{f' (request {request})' if request else ''}"
