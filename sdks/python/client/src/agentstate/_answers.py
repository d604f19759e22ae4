"""Requests and responses, and the errors for failed responses."""

from __future__ import annotations

import email.utils
import json
import ssl
import time
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple
from urllib.parse import urljoin, urlsplit

from ._concurrency.waits import Wait
from .errors import (
    AgentStateError,
    ApiError,
    CertificateError,
    ConnectionError,
    ProtocolError,
    TimeoutError,
    UnknownRouteError,
    api_error,
)

# Limit for the body of an error response. Nodes send far less.
MAX_PROBLEM_BYTES = 1024 * 1024
# Nodes without the code ``unknown_route`` report an unknown path as ``not_found``, with one of these texts.
_OLDER_UNKNOWN_ROUTES = (
    "This path does not exist. Check the URL.",
    "This version does not support this admin request. Check the path and the version.",
    "There is nothing at this path.",
    "This admin request is not supported by this version.",
)
_TRUST = "set SSL_CERT_FILE to the PEM file of its authority"


class Delivery:
    """Tracks whether a shared request may have been applied. If so, its writes must never get other keys."""

    def __init__(self, is_read: bool) -> None:
        self.is_read = is_read
        self.unknown_attempts = 0
        """The attempts that were started, and not rejected without an effect."""
        self.is_refused = False
        """Whether the last response refused the route, so that the calls can use their ordinary routes."""

    def start(self) -> None:
        """Records the start of an attempt."""
        self.unknown_attempts += 1
        self.is_refused = False

    def failed(self, endpoint: str, status: int, error: AgentStateError) -> AgentStateError:
        """Records an error response, and returns the error that decides about the next attempt."""
        is_refusal = status in (501, 507) or (status < 500 and status not in (408, 429, 451))
        if is_refusal or status in (429, 451) or (status == 503 and isinstance(error, ApiError) and error.code):
            self.unknown_attempts -= 1
        self.is_refused = is_refusal and (self.is_read or self.unknown_attempts == 0)
        if is_refusal and not self.is_refused:
            return ConnectionError(f"the outcome of a shared request is unknown, and {endpoint} refuses it ({error})")
        return error


class Urgency(NamedTuple):
    """The limits of a request that its caller repeats. It tries each endpoint once."""

    attempt: float
    """With several endpoints, the timeout of the first attempt in seconds. It doubles with each retry."""
    deadline: float
    """The end of all attempts, by ``time.monotonic``."""


class Request(NamedTuple):
    """A request without its endpoint."""

    method: str
    path: str
    """The encoded path, from ``/v1`` on, with its query."""
    headers: dict[str, str]
    content: bytes | None = None
    wait: float = 0.0
    """Seconds that the server may wait before it responds, in addition to the timeout."""
    op: str | None = None
    """The name of the call in a shared request; ``None`` if it needs a request of its own."""
    fits_channel: bool = False
    """Whether channels serve its route."""
    delivery: Delivery | None = None
    """Only a shared request has one."""
    urgency: Urgency | None = None
    """Only the renewal of a lease, and the end of a wait for a run, have one."""
    on_timeout: Callable[[], object] | None = None
    """Called when an attempt is abandoned. Its node may still execute it."""
    abort: Wait | None = None
    """Lets another thread end a blocking request. It then raises the ``CancelledError`` of ``concurrent.futures``."""
    on_failure: Callable[[Exception], object] | None = None
    """Called with the error of each attempt that is retried after a delay."""


class Answer(NamedTuple):
    """A successful response."""

    status: int
    """The HTTP status."""
    headers: Mapping[str, str]
    """The response headers, with names in lower case."""
    content: bytes
    """The response body."""

    @property
    def position(self) -> int | None:
        """The newest commit position of the namespace, if the response has one."""
        text = self.headers.get("x-commit-seq", "")
        return int(text) if text.isdecimal() else None


def redirect_error(endpoint: str, headers: Mapping[str, str]) -> ProtocolError:
    """Redirects are not followed: nodes never send them, and the token must not reach another server."""
    target = urlsplit(urljoin(endpoint, headers.get("location", "")))
    return ProtocolError(
        f"{endpoint} redirects to {target.scheme}://{target.hostname}, but redirects are not followed; "
        "use the address of a node as the endpoint"
    )


def response_error(status: int, headers: Mapping[str, str], content: bytes) -> AgentStateError:
    """Returns the error for a response without a 2xx status. The status and headers override the fields of the body."""
    problem = _problem_of(headers, content)
    problem["status"] = status
    if "x-request-id" in headers:
        problem["request_id"] = headers["x-request-id"]
    retry_after = _retry_after(headers.get("retry-after"))
    if retry_after is not None:
        problem["retry_after"] = retry_after
    return api_error(problem)


def is_older_nodes_unknown_route(method: str, error: Exception) -> bool:
    """Whether the error is the response to an unknown path from a node that has no tilde paths."""
    if not isinstance(error, UnknownRouteError):
        return False
    if method == "HEAD":
        return not error.code and error.request_id is not None
    return error.problem.get("detail") in _OLDER_UNKNOWN_ROUTES


def _problem_of(headers: Mapping[str, str], content: bytes) -> dict[str, Any]:
    try:
        problem = json.loads(content)
    except ValueError:
        problem = None
    if not isinstance(problem, dict) or not isinstance(problem.get("code"), str):
        code = headers.get("x-agentstate-error")
        return {} if code is None else {"code": code, "detail": "the response has no description"}
    if problem["code"] != "not_found":
        return problem
    if problem.get("detail") in _OLDER_UNKNOWN_ROUTES:
        return {**problem, "code": "unknown_route"}
    # The JSON of a gateway can have this code, too.
    is_nodes = "x-agentstate-node" in headers or (problem.get("status") == 404 and "detail" in problem)
    return problem if is_nodes else {}


def _retry_after(header: str | None) -> float | None:
    """Parses a ``Retry-After`` header, a number of seconds or a date (RFC 9110, section 10.2.3)."""
    if header is None:
        return None
    if header.strip().isdecimal():
        return float(header)
    try:
        return max(0.0, email.utils.parsedate_to_datetime(header).timestamp() - time.time())
    except ValueError:
        return None


def timeout_error(endpoint: str, seconds: float) -> TimeoutError:
    """Returns the error for a timeout."""
    return TimeoutError(f"no response from {endpoint} within {seconds:g} s")


def connection_error(endpoint: str, error: Exception) -> ConnectionError:
    """Returns the error for a failed connection."""
    reason = str(error) or type(error).__name__
    cause: BaseException | None = error
    while cause is not None and not isinstance(cause, ssl.SSLError):
        cause = cause.__cause__ or cause.__context__
    advice = None if cause is None or not endpoint.startswith("https:") else _certificate_advice(cause)
    if advice is not None:
        return CertificateError(f"certificate error at {endpoint} ({cause}); {advice}")
    return ConnectionError(f"no response from {endpoint} ({reason})")


def _certificate_advice(error: ssl.SSLError) -> str | None:
    """Returns ``None`` if no certificate is the cause."""
    text = str(error)
    if not isinstance(error, ssl.SSLCertVerificationError):
        is_rejected = "ALERT" in text and ("CERTIFICATE" in text or "UNKNOWN_CA" in text)
        advice = 'the node requires a client certificate of its authority; pass an "http" client that sends one'
        return advice if is_rejected else None
    if "expired" in text or "not yet valid" in text:
        return f"renew the node's certificate or correct the clock, and {_TRUST}"
    if "mismatch" in text:
        return f"use a host name that the certificate lists, and {_TRUST}"
    return f"to trust the node, {_TRUST}"


def size_error(max_bytes: int) -> ProtocolError:
    """Returns the error for a response above the size limit."""
    return ProtocolError(f"the response exceeds {max_bytes} bytes; raise max_response_bytes to accept it")
