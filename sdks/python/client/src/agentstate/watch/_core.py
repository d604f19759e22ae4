"""The logic of a watch without I/O: requests, parsing and error handling. Both clients share it."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Annotated, Any, Literal, NamedTuple, cast
from urllib.parse import quote, urlencode

from pydantic import Field, TypeAdapter, ValidationError

from .. import _calls
from .._answers import Request
from .._calls import Call
from .._input.conditions import check_read_filter
from .._input.unicode import well_formed
from .._retries.attempts import backoff, is_transient
from .._token_failures import is_token_failure
from ..checkpoint import CheckpointWriter
from ..errors import (
    AgentStateError,
    CompactedError,
    ConfigurationError,
    ConnectionError,
    PermissionDeniedError,
    ProtocolError,
    ResyncRequired,
)
from ..models import (
    BookmarkEvent,
    ChangeEvent,
    DeleteEvent,
    LeaveEvent,
    PutEvent,
    ResyncEvent,
    StoredObject,
    WatchEvent,
    WireModel,
)
from ..options import Retry, WatchOptions, compares_objects
from ._event_stream import StreamEvent
from ._last_versions import LastVersions
from ._progress import Progress

Copy = Callable[[str], StoredObject | None]
"""Returns an object of a mirror."""


class _OverflowEvent(WireModel):
    type: Literal["OVERFLOW"]
    last_commit: int | None = None
    retry_after_ms: float = 0


class _EndEvent(WireModel):
    type: Literal["END"]
    reason: str = "unknown"


_Wire = PutEvent | LeaveEvent | DeleteEvent | BookmarkEvent | _OverflowEvent | _EndEvent
_WIRE: TypeAdapter[_Wire] = TypeAdapter(Annotated[_Wire, Field(discriminator="type")])
_KNOWN = frozenset({"PUT", "LEAVE", "DELETE", "BOOKMARK", "OVERFLOW", "END"})
# Longest delay before a reconnect, in seconds.
_MAX_RECONNECT_DELAY = 10.0
# Before the first connection, more failures of the token function suggest a mistake in it.
_FIRST_TOKEN_RETRIES = 5


class _Overflowed(AgentStateError):
    """The node has closed the stream because the program reads too slowly."""


class Delivery(NamedTuple):
    """An event to yield, and a position that is processed once the caller requests the next event."""

    event: WatchEvent | None
    position: int | None


class WatchCore:
    """The state of one watch across its connections."""

    def __init__(self, ns: str, options: WatchOptions, retry: Retry, copy: Copy | None = None) -> None:
        check_read_filter(options)
        options = cast(WatchOptions, {name: value for name, value in options.items() if value is not None})
        self._copy = copy
        self._last_versions = LastVersions() if copy is None and compares_objects(options) else None
        self._may_read = copy is None
        self._ns = ns
        self._options = options
        self._retry = Retry(base_delay=retry.base_delay, max_delay=_MAX_RECONNECT_DELAY)
        self._failures = 0
        self._has_connected = False
        """Whether any connection has succeeded. From then on, the watch reconnects after transient errors."""
        self._overflow_delay = 0.0
        self._resync: ResyncEvent | None = None
        self._progress = self._initial_progress()
        self._bookmarks = options.get("bookmarks", False)
        self.on_failure: Callable[[Exception], object] | None = None
        """Gets the errors of the attempts to connect that the transport retries."""
        self.silence = options.get("silence", 20.0)
        self.max_event_bytes = options.get("max_event_bytes", 16 * 1024 * 1024)
        self.writer = CheckpointWriter(options.get("checkpoint"), options.get("checkpoint_interval", 1.0))

    def _initial_progress(self) -> Progress:
        options = self._options
        is_filtered = compares_objects(options)
        saved = options["checkpoint"].load() if "checkpoint" in options else None
        if saved is not None:
            return Progress(saved, False, is_filtered)
        initial = options.get("initial", False)
        if initial and ("after" in options or "from_commit" in options):
            raise ConfigurationError("a watch takes either initial or a start position (after, from_commit), not both")
        after = options.get("after")
        if after is None and "from_commit" in options:
            after = max(0, options["from_commit"] - 1)
        return Progress(after, initial, is_filtered)

    def request(self) -> Request:
        """Returns the request for the next connection."""
        options, progress = self._options, self._progress
        search: list[tuple[str, str]] = [("initial", "true")] if progress.wants_initial else []
        headers = {"accept": "text/event-stream"}
        if progress.position is not None and not progress.wants_initial:
            headers["last-event-id"] = str(progress.position)
        content = None
        if "where" in options:
            headers["content-type"] = "application/json"
            names = ("prefix", "type", "tags", "where")
            content = _calls.json_of({name: value for name, value in options.items() if name in names})
        else:
            search += [(name, options[name]) for name in ("prefix", "type") if name in options]
            search += [(f"tag.{name}", value) for name, value in options.get("tags", {}).items()]
        query = urlencode([(well_formed(name), well_formed(str(value))) for name, value in search], quote_via=quote)
        path = f"/v1/{quote(self._ns, safe='')}/watch{'?' if query else ''}{query}"
        return Request("GET" if content is None else "POST", path, headers, content, on_failure=self.on_failure)

    def connected(self, content_type: str) -> None:
        """Records that a node has accepted the watch."""
        if not content_type.startswith("text/event-stream"):
            raise ProtocolError(
                "the response to a watch is not an event stream; check that the endpoint is an AgentState node"
            )
        self._has_connected = True
        self._progress.connected()

    def process(self, streamed: StreamEvent) -> list[Delivery]:
        """Processes a received event and returns the events to yield. Raises an error if it ends the connection."""
        wire = _parsed(streamed)
        deliveries: list[Delivery] = []
        if isinstance(wire, (PutEvent, LeaveEvent, DeleteEvent)):
            if self._progress.record(wire):
                deliveries.append(Delivery(self._remembered(wire, len(streamed.data)), None))
        elif isinstance(wire, _EndEvent):
            raise ConnectionError(f"the node ended the watch ({wire.reason})")
        elif isinstance(wire, _OverflowEvent):
            self._overflow(wire)
        self._failures = 0
        position = _position(streamed.id)
        if position is None:
            return deliveries
        deliveries += [Delivery(self._remembered(one, 0), None) for one in self._progress.reached(position, self._ns)]
        bookmark = wire if isinstance(wire, BookmarkEvent) and self._bookmarks else None
        deliveries.append(Delivery(bookmark, position))
        return deliveries

    def _remembered(self, event: ChangeEvent, size: int) -> ChangeEvent:
        """Keeps the version of a ``PUT`` event, and adds it to a later ``LEAVE`` event of the object."""
        versions = self._last_versions
        if isinstance(event, PutEvent):
            if versions is not None:
                versions.add(event.object, size)
            return event
        take = self._copy if versions is None else versions.take
        last = None if take is None else take(event.id)
        return with_version(event, last) if isinstance(event, LeaveEvent) else event

    def lookup(self, event: LeaveEvent) -> Call[StoredObject] | None:
        """Returns the request for the last version that matched, if the event needs it."""
        if event.object is not None or not self._may_read:
            return None
        return _calls.get(self._ns, event.id, {"at_seq": event.commit_seq - 1}, None)

    def lookup_failed(self, error: Exception, failures: int) -> float | None:
        """Returns the seconds until the request is repeated; ``None`` if the version can't be read."""
        if isinstance(error, PermissionDeniedError):
            self._may_read = False
        if not is_transient(error):
            return None
        if "on_disconnect" in self._options:
            self._options["on_disconnect"](error)
        return backoff(failures, self._retry)

    def _overflow(self, wire: _OverflowEvent) -> None:
        """After a delay, the watch resumes after ``last_commit``, or restarts an incomplete initial state."""
        if wire.last_commit is not None and not self._progress.wants_initial:
            self._progress.reached(wire.last_commit, self._ns)
        self._overflow_delay = wire.retry_after_ms / 1000
        raise _Overflowed

    def handle_error(self, error: Exception) -> None:
        """Returns if a reconnect may help; raises the error otherwise."""
        if isinstance(error, _Overflowed):
            return self._require_resync("overflow")
        if isinstance(error, CompactedError):
            self._require_resync("compacted", error.first_available)
            return self._progress.start_over()
        may_retry = self._has_connected or (is_token_failure(error) and self._failures < _FIRST_TOKEN_RETRIES)
        if not is_transient(error) or not may_retry:
            raise error
        self._failures += 1
        if "on_disconnect" in self._options:
            self._options["on_disconnect"](error)
        return None

    def _require_resync(
        self, reason: Literal["overflow", "compacted"], first_available: int | None = None
    ) -> None:
        position = self._progress.position or 0
        if self._options.get("resync", "raise") != "continue":
            raise ResyncRequired(reason, position, first_available) from None
        self._resync = ResyncEvent(
            ns=self._ns, reason=reason, position=position, first_available=first_available
        )

    def resync(self) -> ResyncEvent | None:
        """Returns the event to yield before the next connection, if any."""
        event, self._resync = self._resync, None
        return event

    def pause(self) -> float:
        """Returns the seconds until the next connection."""
        wait, self._overflow_delay = self._overflow_delay, 0.0
        return wait + (backoff(self._failures, self._retry) if self._failures > 0 else 0.0)


def with_version(event: LeaveEvent, last: StoredObject | None) -> LeaveEvent:
    """Adds the last version that matched to an event. Nodes send it without one."""
    return event.model_copy(update={"object": last})


def _position(id_: bytes | None) -> int | None:
    return int(id_) if id_ is not None and id_.isdigit() and len(id_) <= 16 else None


def _parsed(streamed: StreamEvent) -> _Wire | None:
    """Parses an event. Returns ``None`` for a type that this version does not support."""
    try:
        return _WIRE.validate_json(streamed.data)
    except ValidationError:
        pass
    try:
        event: Any = json.loads(streamed.data)
    except ValueError:
        event = None
    if isinstance(event, dict) and isinstance(event.get("type"), str) and event["type"] not in _KNOWN:
        return None
    raise ProtocolError("a watch event is invalid; check that the endpoint is an AgentState node")
