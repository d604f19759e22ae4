"""The frames of a channel, without I/O. A channel is a connection to a node that carries requests without HTTP."""

from __future__ import annotations

import struct

from pydantic_core import from_json, to_json

from .._answers import MAX_PROBLEM_BYTES, Answer, Request, size_error
from .messages import InvalidResponse, has_plain_headers

OPEN_CHANNEL = b"CONNECT agentstate-channel:1 HTTP/1.1\r\nhost: agentstate-channel:1\r\n\r\n"
# A blocked thread reads a preview while the node syncs. An event loop could use that time for other work.
OPEN_CHANNEL_WITH_PREVIEWS = OPEN_CHANNEL[:-2] + b"x-agentstate-previews: 1\r\n\r\n"
# The lengths of the head and of the body.
_PREFIX = struct.Struct(">II")
_PREFIX_BYTES = _PREFIX.size
_CONFIRMATION = _PREFIX.pack(0, 0)
_MAX_FRAME_BYTES = 65_536


def frame_of(request: Request, headers: dict[str, str]) -> bytes | None:
    """Returns ``None`` if the request needs HTTP."""
    content = request.content or b""
    if len(content) > _MAX_FRAME_BYTES or (headers and not has_plain_headers(headers)):
        return None
    head = to_json((request.method, request.path, headers))
    frame = _PREFIX.pack(len(head), len(content)) + head + content
    return frame if len(frame) <= _MAX_FRAME_BYTES else None


class OpeningReader:
    """Reads the response to ``OPEN_CHANNEL``. The connection is reusable only if it is a channel to this instance."""

    is_reusable = False

    def __init__(self, instance: str) -> None:
        self._lines = {b"x-agentstate-channel: 1", f"x-agentstate-instance: {instance}".encode()}

    def feed(self, data: bytes) -> Answer:
        """Takes the first received bytes."""
        is_accepted = data.startswith(b"HTTP/1.1 200 ") and self._lines.issubset(data.split(b"\r\n"))
        self.is_reusable = is_accepted and data.endswith(b"\r\n\r\n")
        return Answer(0, {}, b"")


class FrameReader:
    """Reads one response, and the preview that may precede it. A preview counts only once the node has confirmed it."""

    is_reusable = False
    """Whether the channel can carry another request."""
    _received: bytearray | None = None
    _preview: Answer | None = None

    def __init__(self, limit: int) -> None:
        self._limit = limit

    def feed(self, data: bytes | bytearray) -> Answer | None:
        """Takes received bytes, or none at the end of the connection. Returns the response once it is complete."""
        if not data:
            raise InvalidResponse("the connection was closed before the response was complete")
        if self._received is not None:
            self._received += data
            data, self._received = self._received, None
        if self._preview is not None and data.startswith(_CONFIRMATION):
            return self._complete(self._preview, len(data) == _PREFIX_BYTES)
        if len(data) >= _PREFIX_BYTES:
            head_bytes, body_bytes = _PREFIX.unpack_from(data)
            if head_bytes > _MAX_FRAME_BYTES:
                raise InvalidResponse("the headers of the response are too long")
            if body_bytes > self._limit and body_bytes > MAX_PROBLEM_BYTES:
                raise size_error(self._limit)
            start = _PREFIX_BYTES + head_bytes
            if len(data) >= (end := start + body_bytes):
                is_preview, response = _decoded(data[_PREFIX_BYTES:start], bytes(data[start:end]))
                if not is_preview:
                    return self._complete(response, len(data) == end)
                if self._preview is not None:
                    raise InvalidResponse("a request on a channel has two previews")
                self._preview = response
                return self.feed(data[end:]) if len(data) > end else None
        self._received = data if isinstance(data, bytearray) else bytearray(data)
        return None

    def _complete(self, response: Answer, is_reusable: bool) -> Answer:
        if response.status < 300 and len(response.content) > self._limit:
            raise size_error(self._limit)
        self.is_reusable = is_reusable
        return response


def _decoded(head: bytes | bytearray, content: bytes) -> tuple[bool, Answer]:
    """Returns whether a frame is a preview, and its response."""
    try:
        *marks, status, headers = from_json(head)
    except (ValueError, TypeError):
        marks, status, headers = [], None, None
    if type(status) is not int or type(headers) is not dict or (marks and marks != ["preview"]):
        raise InvalidResponse("invalid response on a channel")
    return bool(marks), Answer(status, headers, content)
