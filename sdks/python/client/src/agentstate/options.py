"""The options of clients and calls."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Literal, Protocol, TypeVar, Union
from urllib.parse import urlsplit

from typing_extensions import TypedDict

from ._token_failures import token_from
from .checkpoint import Checkpoint
from .errors import ConfigurationError
from .models import Filter, StoredObject

_DEFAULT_ENDPOINT = "http://127.0.0.1:8080"
# Characters that a token may contain in an HTTP header (RFC 6750, section 2.1).
_TOKEN = re.compile(r"[\x21-\x7e]+")


@dataclass(frozen=True)
class Endpoint:
    """The address and region of a node. The client also learns regions from responses."""

    url: str
    """The base URL, for example ``http://127.0.0.1:8080``."""
    region: str | None = None
    """The node's ``REGION`` setting."""


@dataclass(frozen=True)
class Retry:
    """Retry limits and delays. Only requests that are safe to repeat are retried.

    The defaults cover at least 30 seconds, so that calls outlast a slow restart of the server.
    """

    max_retries: int = 20
    """The maximum number of retries; 0 disables them."""
    base_delay: float = 0.1
    """Seconds before the first retry. The delay doubles with each retry, and half of it is random."""
    max_delay: float = 4.0
    """The maximum delay in seconds."""
    max_retry_after: float = 60.0
    """If the server's ``Retry-After`` exceeds this many seconds, the call raises instead of waiting."""


Endpoints = Union[str, Sequence[Union[str, Endpoint]]]
"""One or more nodes: a string with commas between URLs, or a list."""
Token = Union[str, Callable[[], str], Literal[False], None]
"""A capability token, or a function that returns one before each request. ``None`` reads it from the environment;
``False`` sends none."""


class Fence(Protocol):
    """Proves to the server that a lease is held: the lease itself, or a ``LeaseRecord`` from another program."""

    @property
    def key(self) -> str:
        """The key of the lease."""

    @property
    def token(self) -> int:
        """The fencing token of the holder."""


class CallOptions(TypedDict, total=False):
    """Options of all calls."""

    request_id: str
    """The id of the request in the server's log, sent as ``X-Request-Id``."""


class ReadOptions(CallOptions, total=False):
    """Options of all reads."""

    consistency: Literal["linearizable", "stale"]
    """``linearizable`` (the default) reflects every write acknowledged before the read. ``stale`` reads from the
    nearest replica, which may lag behind. In a session, the default is ``stale``, but never older than its earlier
    reads and writes."""
    min_seq: int
    """With ``stale``: waits until the replica has applied this commit position."""


class GetOptions(ReadOptions, total=False):
    """Options of ``get`` and ``count``. To read the past, set a commit position or a time."""

    at_seq: int
    """Selects the state at this commit position."""
    at: datetime | str
    """Selects the state at this time: a ``datetime`` or an RFC 3339 string."""


class PageOptions(ReadOptions, total=False):
    """Options of a listing."""

    limit: int
    """The maximum number of items across all pages. Default: no limit."""
    page_size: int
    """The number of items per request, 1 to 1,000. Default 100."""
    cursor: str
    """Starts at this cursor: the ``next_cursor`` of an earlier page."""


class QueryOptions(PageOptions, GetOptions, total=False):
    """Options of ``query``."""


class NamespacesOptions(PageOptions, total=False):
    """Options of ``namespaces``."""

    prefix: str
    """The prefix of the names."""


class ListOptions(QueryOptions, total=False):
    """Options of ``list``."""

    prefix: str
    """The prefix of the object ids."""


class PrefixOptions(PageOptions, total=False):
    """Options of ``prefixes``."""

    prefix: str
    """The text before the segments. Default: none."""
    delimiter: str
    """The text between two segments of an id. Default ``/``."""


class BatchOptions(CallOptions, total=False):
    """Options of a batch. Conditions such as ``if_match`` belong to its operations."""

    lease: Fence
    """Applies the write only while this lease is held; raises ``FenceStaleError`` otherwise."""
    idempotency_key: str
    """Identifies a write, so that it is applied once however often it is sent. Default: a random key for each call."""


class WriteOptions(BatchOptions, total=False):
    """Options of a write to one object."""

    if_match: int
    """Applies the write only if the object has this version; raises ``PreconditionFailedError`` otherwise."""
    if_none_match: Literal["*"]
    """Applies the write only if the object does not exist; raises ``PreconditionFailedError`` otherwise."""


AnyWriteOptions = TypeVar("AnyWriteOptions", BatchOptions, WriteOptions)


class LeaseOptions(CallOptions, total=False):
    """Options for acquiring a lease."""

    ttl_seconds: float
    """Seconds until the lease expires unless it is renewed. The client renews it automatically. Default 30."""
    owner: str
    """The name of the holder. Default: a random name for each call."""
    wait: float
    """Seconds to wait while another client holds the lease, before ``LeaseHeldError`` is raised. Default 0."""


class FilterOptions(TypedDict, total=False):
    """Conditions of a query that an object can stop to meet."""

    type: str
    """The type that the object must have."""
    tags: Mapping[str, str]
    """Tags that the object must have, with these values."""
    where: Mapping[str, Any]
    """Maps JSON paths in the body, such as ``$.status``, to values or to operators with operands: ``{"gt": 1}``."""


class ClaimOptions(CallOptions, total=False):
    """Options of a claim."""

    filter: Filter
    """The objects to claim. Default: all."""
    limit: int
    """The maximum number of objects, up to 100. Default 1."""
    fair: bool
    """Objects take turns, so that low ids can't starve the others. Default: the lowest id first."""
    wait: float
    """Seconds to wait for an object if none is free, up to 240. Default 0."""
    ttl_seconds: float
    """Seconds until the leases expire unless they are renewed. The client renews them automatically. Default 30."""
    owner: str
    """The name of the holder. Default: a random name for each call."""


class WorkOptions(TypedDict, total=False):
    """Options of ``work``."""

    filter: Filter
    """The tasks to process. Default: all objects of the namespace."""
    max_attempts: int
    """The number of consecutive failures after which a task is abandoned. Default 5."""
    retry_delay: float
    """Seconds before the first retry of a task. The delay doubles with each retry, up to 5 minutes. Default 1."""
    ttl_seconds: float
    """Seconds after which another worker gets the task of a worker that died. Default 30."""
    owner: str
    """The name of the worker, shown as the owner of its leases. Default: a random name."""
    on_error: Callable[[BaseException, Union[StoredObject, None]], None]
    """Receives the errors of handlers and requests, with their tasks. Default: logs those of tasks."""


@dataclass(frozen=True, kw_only=True)
class StepRetry:
    """Calls the function of ``once`` again after an error, with the same key, before the handler sees that error.

    If the handler doesn't catch the last error, the run fails.
    """

    attempts: int = 5
    """The number of calls, including the first one: 1 to 1,000."""
    delay_seconds: float | timedelta = 1
    """The delay before the second call. It doubles with each further one."""
    max_delay_seconds: float | timedelta | None = None
    """The limit of that doubling. Default: 60, or ``delay_seconds`` if that is higher."""
    when: Callable[[Any], bool | float | timedelta | None] | None = None
    """Returns whether an error is worth another call, or the seconds to wait for it. Default: all errors are."""


class ChildOptions(TypedDict, total=False):
    """Options of ``call``, which ``send`` has too."""

    agent: str | None
    """Only workers of this agent serve the run. Default: workers without an agent."""
    metadata: Any
    """A JSON value for the application."""
    timeout_seconds: float | timedelta | None
    """The run fails after this much time as ``running``. Default: no limit."""


class SendOptions(ChildOptions, total=False):
    """Further options of ``send``."""

    lease: Fence
    """Stores the run only while this lease of the same namespace is held; raises ``FenceStaleError`` otherwise."""


class ServeOptions(TypedDict, total=False):
    """Options of ``serve``."""

    agent: str | None
    """Serves the runs of this agent. Default: those without an agent. Excludes a mapping of handlers."""
    timeout_seconds: float | timedelta | None
    """A run fails after this much time as ``running``, or after its own limit if that is lower. Default: none."""
    drain_seconds: float | timedelta
    """The longest wait for running effects and steps, after a shutdown or the end of their handler. Default 20."""
    suspend_after_seconds: float | timedelta | None
    """A handler that waits this long without a new call is suspended, and replayed after its wait. With 0, every wait
    causes a replay, which is useful in tests. Default: ``AGENTSTATE_SUSPEND_AFTER_SECONDS``, or 60."""
    max_staying: int
    """The number of waiting handlers in memory. Beyond it, the oldest leaves, and is replayed later. Default 250."""
    ttl_seconds: float | timedelta
    """Seconds after which another worker continues the runs of a worker that died. Default 15."""
    max_attempts: int
    """The number of failed attempts without progress after which a run fails. Default 5."""
    retry_delay: float | timedelta
    """Seconds before the first retry after an error. The delay doubles with each retry, up to 5 minutes. Default 1."""
    retry: StepRetry | None
    """The retry policy of the effects that have none of their own. Default: none."""
    version: str | None
    """Names the deployed code, and turns on two strict rules: a replay starts no new effect before it has reached those
    that this version has stored, and only a ``TimeoutError`` keeps a wait open. Default: ``AGENTSTATE_WORKER_VERSION``.
    """
    owner: str
    """The name of the worker. Default: the name of the host and the process id."""
    on_error: Callable[[BaseException, Union[str, None]], None]
    """Receives the errors of handlers and requests, with the ids of their runs. Default: logs those of runs.

    Failed claims, watches and requests for news are logged in any case."""


class WatchOptions(FilterOptions, total=False):
    """The options of a watch: filter, start position and error handling."""

    prefix: str
    """The prefix of the object ids."""
    from_commit: int
    """Starts with the changes at this commit position; 1 is the start of the history."""
    after: int
    """Starts with the changes after this commit position."""
    initial: bool
    """Yields the current state as ``PUT`` events first, then new changes."""
    bookmarks: bool
    """Also yields ``BOOKMARK`` events."""
    resync: Literal["raise", "continue"]
    """What to do if the program reads too slowly or the next changes are gone from the history: ``raise`` a
    ``ResyncRequired`` (the default), or yield a ``RESYNC`` event and ``continue``."""
    checkpoint: Checkpoint
    """Saves the position across restarts. A saved position overrides ``from_commit``, ``after`` and ``initial``."""
    checkpoint_interval: float
    """The minimum number of seconds between two saves; 0 saves every position. Default 1."""
    silence: float
    """Reconnects after this many seconds without data. A node sends a keep-alive every 5 s. Default 20."""
    max_event_bytes: int
    """The maximum size of an event in bytes. Default 16 MiB."""
    on_disconnect: Callable[[Exception], None]
    """Called each time the connection is lost, before the watch reconnects."""


class StreamExpiry(TypedDict, total=False):
    """When a stream is deleted automatically. Default: never, and for a fork the same as for its source."""

    ttl_seconds: int
    """Deletes the stream after this many seconds without a read or write."""
    expires_at: Union[datetime, str]
    """Deletes the stream at this time: a ``datetime`` or an RFC 3339 string. Excludes ``ttl_seconds``."""


class CreateStreamOptions(StreamExpiry, total=False):
    """Options of ``create``."""

    content_type: str
    """Decides how the content is read: ``application/json`` as values, ``text/…`` as text, all others as bytes. Default
    ``application/octet-stream``."""


class ForkStreamOptions(StreamExpiry, total=False):
    """Options of ``fork``."""

    offset: str
    """The offset up to which the new stream has the same content. Default: the current end."""


class StreamReadOptions(TypedDict, total=False):
    """Options of ``read``."""

    offset: str
    """Where to begin: an offset, or ``now`` for new data only. Default: the beginning of the stream."""
    live: bool
    """Waits for new data until the stream is closed. With ``False``, the loop ends at the current end. Default true."""


def compares_objects(filter: FilterOptions) -> bool:
    """Whether an object can stop matching the filter. Its id never changes."""
    return any(filter.get(name) is not None for name in ("type", "tags", "where"))


@dataclass(frozen=True)
class Settings:
    """The validated options of a client."""

    endpoints: tuple[Endpoint, ...]
    region: str | None
    token: Callable[[], str | None]
    actor: str | None
    timeout: float
    retry: Retry
    follow_leader: bool
    max_response_bytes: int
    share_requests: bool
    has_token_function: bool = False


def settings_of(
    endpoints: Endpoints | None,
    *,
    region: str | None,
    token: Token,
    timeout: float,
    retry: Retry | None,
    follow_leader: bool,
    max_response_bytes: int,
    actor: str | None = None,
    share_requests: bool = True,
) -> Settings:
    """Validates the options and adds the defaults."""
    given = endpoints or os.environ.get("AGENTSTATE_ENDPOINT") or _DEFAULT_ENDPOINT
    return Settings(
        endpoints=_endpoints_of(given),
        region=region,
        token=_token_of(token),
        actor=_actor_of(actor),
        timeout=timeout,
        retry=retry or Retry(),
        follow_leader=follow_leader,
        max_response_bytes=max_response_bytes,
        share_requests=share_requests,
        has_token_function=callable(token),
    )


def _endpoints_of(given: Endpoints) -> tuple[Endpoint, ...]:
    listed: Sequence[str | Endpoint] = given.split(",") if isinstance(given, str) else given
    endpoints = [one if isinstance(one, Endpoint) else Endpoint(one) for one in listed]
    return tuple(Endpoint(_checked_url(one.url.strip()), one.region) for one in endpoints)


def _checked_url(text: str) -> str:
    try:
        url = urlsplit(text)
        valid = url.scheme in ("http", "https") and bool(url.hostname) and (url.port or 1) > 0
    except ValueError:
        valid = False
    if not valid:
        shown = re.sub(r"//[^/@]*@", "//…@", text)
        raise ConfigurationError(f"{shown!r} is not a valid endpoint; use a URL such as {_DEFAULT_ENDPOINT}")
    if url.username is not None or url.password is not None:
        raise ConfigurationError(f'the endpoint {url.hostname} contains credentials; use the "token" option instead')
    return f"{url.scheme}://{url.netloc}{url.path.rstrip('/')}"


def _actor_of(given: str | None) -> str | None:
    actor = os.environ.get("AGENTSTATE_ACTOR", "") if given is None else given
    if not actor.isprintable():
        raise ConfigurationError("the actor contains control characters; check it for line breaks")
    return actor.strip() or None


def _token_of(given: Token) -> Callable[[], str | None]:
    if given is False:
        return lambda: None
    if callable(given):
        return lambda: _checked_token(token_from(given))
    token = given or os.environ.get("AGENTSTATE_TOKEN") or os.environ.get("AGENTSTATE_API_KEY")
    if not token:
        return lambda: None
    checked = _checked_token(token)
    return lambda: checked


def _checked_token(token: str) -> str:
    """The HTTP client rejects the same tokens, but its error contains them."""
    if not isinstance(token, str) or _TOKEN.fullmatch(token) is None:
        raise ConfigurationError("the token contains invalid characters; check it for spaces and line breaks")
    return token
