"""A channel is a connection to a node that carries requests in frames, without HTTP; see ADR 0185."""

from __future__ import annotations

import struct
import time

from pydantic_core import from_json, to_json

from .._answers import MAX_PROBLEM_BYTES, Answer, size_error
from .._concurrency.signals import raise_if_from_signal
from .carrier import Attempt
from .connections import Connection, IdleConnections
from .direct import DirectCarrier, socket_error
from .messages import InvalidResponse, Origin, ResponseReader, has_plain_headers

_OPEN_CHANNEL = b"CONNECT agentstate-channel:1 HTTP/1.1\r\nhost: agentstate-channel:1\r\n\r\n"
# The lengths of the head and of the body.
_PREFIX = struct.Struct(">II")
_MAX_FRAME_BYTES = 65_536
_REFUSAL_SECONDS = 600.0
# A call waits for the opening, and a gateway may never respond to it.
_OPENING_SECONDS = 2.0


class ChannelCarrier:
    """Turns busy direct connections into channels. Passes on a request that has no channel, or doesn't fit one."""

    def __init__(self, direct: DirectCarrier) -> None:
        self._direct = direct
        self._idle = IdleConnections()

    async def handle_request(self, attempt: Attempt) -> Answer:
        origin = self._direct.origin(attempt.endpoint)
        if origin is None or not origin.is_busy_node or (frame := _frame_of(attempt)) is None:
            return await self._direct.handle_request(attempt)
        channel = self._idle.take(origin) or await self._open(origin, attempt)
        if channel is None:
            return await self._direct.handle_request(attempt)
        reader = FrameReader(attempt.max_bytes)
        try:
            if attempt.wait is not None:
                attempt.wait.on_end(channel.interrupt)
            return await channel.round_trip(frame, reader, attempt.timeout)
        except OSError as error:
            raise socket_error(attempt, error) from error
        finally:
            self._idle.release(origin, channel, reader.is_reusable)

    def close(self) -> None:
        self._idle.close()
        self._direct.close()

    async def _open(self, origin: Origin, attempt: Attempt) -> Connection | None:
        connection = self._direct.take_busy(origin) if time.monotonic() >= origin.no_channels_until else None
        if connection is None:
            return None
        is_open, timeout = False, min(attempt.timeout, _OPENING_SECONDS)
        try:
            if attempt.wait is not None:
                attempt.wait.on_end(connection.interrupt)
            probed = await connection.round_trip(origin.probe(connection.address), ResponseReader("HEAD", 0), timeout)
            # A gateway could forward `CONNECT` past its rules, so it is sent only after a node has confirmed the probe.
            if probed.headers.get("x-agentstate-direct") == "1":
                reader = _OpeningReader(probed.headers.get("x-agentstate-instance", ""))
                is_open = (await connection.round_trip(_OPEN_CHANNEL, reader, timeout)).status == 200
        except OSError as error:
            raise_if_from_signal(error)  # After any other error, the call uses HTTP.
        finally:
            if not is_open:
                origin.no_channels_until = time.monotonic() + _REFUSAL_SECONDS
                connection.close()
        return connection if is_open else None


def _frame_of(attempt: Attempt) -> bytes | None:
    """Returns ``None`` if the request needs HTTP."""
    request, headers = attempt.request, attempt.headers
    content = request.content or b""
    if not request.fits_channel or len(content) > _MAX_FRAME_BYTES or (headers and not has_plain_headers(headers)):
        return None
    head = to_json((request.method, request.path, headers))
    frame = _PREFIX.pack(len(head), len(content)) + head + content
    return frame if len(frame) <= _MAX_FRAME_BYTES else None


class _OpeningReader:
    """Reads the response to ``CONNECT``. Its status is 200 only if the connection is a channel to this instance."""

    def __init__(self, instance: str) -> None:
        self._lines = {b"x-agentstate-channel: 1", f"x-agentstate-instance: {instance}".encode()}

    def feed(self, data: bytes) -> Answer:
        is_accepted = data.startswith(b"HTTP/1.1 200 ") and self._lines.issubset(data.split(b"\r\n"))
        return Answer(200 if is_accepted and data.endswith(b"\r\n\r\n") else 0, {}, b"")


class FrameReader:
    """Reads one response."""

    is_reusable = False
    """Whether the channel can carry another request."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._received = bytearray()

    def feed(self, data: bytes) -> Answer | None:
        if not data:
            raise InvalidResponse("the connection was closed before the response was complete")
        received = self._received
        received += data
        if len(received) < _PREFIX.size:
            return None
        head_bytes, body_bytes = _PREFIX.unpack_from(received)
        if head_bytes > _MAX_FRAME_BYTES:
            raise InvalidResponse("the headers of the response are too long")
        if body_bytes > self._limit and body_bytes > MAX_PROBLEM_BYTES:
            raise size_error(self._limit)
        start = _PREFIX.size + head_bytes
        if len(received) < (end := start + body_bytes):
            return None
        try:
            status, headers = from_json(received[_PREFIX.size : start])
        except (ValueError, TypeError):
            status = headers = None
        if type(status) is not int or type(headers) is not dict:
            raise InvalidResponse("invalid response on a channel")
        if status < 300 and body_bytes > self._limit:
            raise size_error(self._limit)
        self.is_reusable = len(received) == end
        return Answer(status, headers, bytes(received[start:end]))
