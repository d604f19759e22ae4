"""The logic of streams without I/O: requests, parsing and progress. Both clients share it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, cast
from urllib.parse import quote, urlencode

from .._answers import Answer, Request
from .._calls import encoded_id, moment_text, ns_path, random_name
from .._retries.attempts import backoff, is_transient
from ..errors import ConfigurationError, ProtocolError
from ..models import StreamInfo
from ..options import CreateStreamOptions, ForkStreamOptions, Retry, StreamExpiry, StreamReadOptions
from ._content import Kind, complete_length, content_kind, json_bytes, values_of

# Seconds that a node may wait for new data before it responds. The reader then sends another request.
_POLL = 20.0
# Longest delay between attempts to continue, in seconds.
_MAX_DELAY = 10.0
# The offset before the first byte.
_BEGINNING = "-1"


def stream_path(ns: str, id: str) -> str:
    """Returns the path of a stream."""
    return f"{ns_path(ns)}/streams/{encoded_id(id)}"


def create(path: str, options: CreateStreamOptions) -> Request:
    """Creates a stream."""
    headers = _expiry_headers(options)
    if "content_type" in options:
        headers["content-type"] = options["content_type"]
    return Request("PUT", path, headers)


def delete(path: str) -> Request:
    """Deletes a stream. With the key, a retry can't delete a stream that was created again."""
    return Request("DELETE", path, {"idempotency-key": random_name()})


def page(path: str, search: dict[str, str], wait: float = 0.0) -> Request:
    """Reads a part of a stream."""
    return Request("GET", f"{path}?{urlencode(search, quote_via=quote)}", {}, wait=wait)


def info_of(response: Answer) -> StreamInfo:
    """Parses the response to a HEAD request."""
    headers = response.headers
    ttl = headers.get("stream-ttl")
    return StreamInfo(
        content_type=headers.get("content-type", ""),
        offset=next_offset(response),
        closed=headers.get("stream-closed") == "true",
        ttl_seconds=None if ttl is None else int(ttl),
        expires_at=headers.get("stream-expires-at"),
    )


def next_offset(response: Answer) -> str:
    """Returns the offset after the content of a response."""
    offset = response.headers.get("stream-next-offset")
    if offset is None:
        raise ProtocolError("the response has no Stream-Next-Offset; check that the endpoint is an AgentState node")
    return offset


class ForkCreation:
    """The requests that create a fork."""

    def __init__(self, path: str, source: StreamInfo, new_path: str, options: ForkStreamOptions) -> None:
        start, self._skipped = _place_of(options.get("offset", source.offset))
        self._new_path = new_path
        expiry: StreamExpiry = options
        if "ttl_seconds" not in options and "expires_at" not in options:
            inherited = {"ttl_seconds": source.ttl_seconds, "expires_at": source.expires_at}
            expiry = cast(StreamExpiry, {name: value for name, value in inherited.items() if value is not None})
        self._headers = {"content-type": source.content_type, **_expiry_headers(expiry)}
        # From the beginning, there is nothing to share.
        if start != _BEGINNING:
            self._headers |= {"stream-forked-from": path, "stream-fork-offset": start}
        # The server can only divide a stream between appends, so the rest is copied.
        self.copied = None if self._skipped == 0 else page(path, {"offset": start})
        """The request for the content to copy, if any."""

    def request(self, copied: Answer | None) -> Request:
        """Returns the request that creates the fork."""
        if copied is None:
            return Request("PUT", self._new_path, self._headers)
        is_json = content_kind(self._headers["content-type"]) == "json"
        content = values_of(copied.content) if is_json else copied.content
        if len(content) < self._skipped:
            raise ConfigurationError("the stream has no such offset")
        beginning = content[: self._skipped]
        body = beginning if isinstance(beginning, bytes) else json_bytes(beginning)
        return Request("PUT", self._new_path, self._headers, body)


class Reading:
    """The progress of one loop over a stream."""

    def __init__(self, path: str, retry: Retry, options: StreamReadOptions, kind: Kind | None = None) -> None:
        """Reads all content as ``kind``. Default: the kind that belongs to the content type."""
        self._path = path
        self._retry = Retry(base_delay=retry.base_delay, max_delay=_MAX_DELAY)
        self._is_live = options.get("live", True)
        self._cursor: str | None = None
        self._given_kind = kind
        self._kind: Kind = "bytes"
        self._held = b""
        """The beginning of a character that ends in the next response."""
        self._failures = 0
        self._has_read = False
        self.is_over = False
        """Whether the loop has reached its end."""
        self.offset = options.get("offset", _BEGINNING)
        """The offset after the last chunk."""
        self._start, self._skipped = _place_of(self.offset)

    def request(self) -> Request:
        """Returns the next request."""
        # Without an offset, a repeated request could skip data.
        if not self._is_live or self._start == "now":
            return page(self._path, {"offset": self._start})
        cursor = {} if self._cursor is None else {"cursor": self._cursor}
        return page(self._path, {**cursor, "live": "long-poll", "offset": self._start}, _POLL)

    def chunks(self, response: Answer) -> Iterator[Any]:
        """Yields the content of a response, and records it as read."""
        headers = response.headers
        after = next_offset(response)
        is_closed = headers.get("stream-closed") == "true"
        self._failures = 0
        self._has_read = True
        # A response without content has no content type.
        if response.content:
            self._kind = self._given_kind or content_kind(headers.get("content-type", ""))
        if self._kind == "json":
            yield from self._values(response.content, after)
        else:
            yield from self._content(response.content, after, is_closed)
        if not self._skipped and not self._held:
            self.offset = after
        self._start = after
        self._cursor = headers.get("stream-cursor")
        self.is_over = is_closed or (not self._is_live and headers.get("stream-up-to-date") == "true")

    def _values(self, content: bytes, after: str) -> Iterator[Any]:
        values = values_of(content) if content else []
        for at in range(self._skipped, len(values)):
            self.offset = after if at + 1 == len(values) else f"{self._start}+{at + 1}"
            yield values[at]
        self._skipped = max(0, self._skipped - len(values))

    def _content(self, received: bytes, after: str, is_closed: bool) -> Iterator[str | bytes]:
        content = self._held + received[self._skipped :]
        # The rest of an incomplete character follows in the next response.
        end = complete_length(content) if self._kind == "text" and not is_closed else len(content)
        self._skipped = max(0, self._skipped - len(received))
        self._held = content[end:]
        if end > 0:
            self.offset = f"{self._start}+{len(received) - len(self._held)}" if self._held else after
            yield content[:end].decode(errors="replace") if self._kind == "text" else content

    def pause(self, error: Exception) -> float:
        """Returns the seconds until the next attempt, or raises the error if it ends the loop."""
        if not self._is_live or not self._has_read or not is_transient(error):
            raise error
        self._failures += 1
        return backoff(self._failures, self._retry)


def _place_of(offset: str) -> tuple[str, int]:
    """Divides an offset of a reader into that of the server and the number of values or bytes after it."""
    start, _, skipped = offset.partition("+")
    if not start or not (skipped or "0").isdecimal():
        raise ConfigurationError(f"{offset!r} is not an offset of a stream")
    return start, int(skipped or "0")


def _expiry_headers(options: StreamExpiry) -> dict[str, str]:
    headers: dict[str, str] = {}
    if "ttl_seconds" in options:
        headers["stream-ttl"] = str(options["ttl_seconds"])
    if "expires_at" in options:
        headers["stream-expires-at"] = moment_text(options["expires_at"])
    return headers
