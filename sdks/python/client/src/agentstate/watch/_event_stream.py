"""An incremental parser for ``text/event-stream`` (WHATWG HTML, section 9.2.6)."""

from __future__ import annotations

from typing import NamedTuple

from ..errors import ProtocolError


class StreamEvent(NamedTuple):
    """One event of a stream. ``id`` is the value of the event's own ``id:`` line, if it has one."""

    data: bytes
    id: bytes | None


class EventStreamParser:
    """Parses events of at most ``max_event_bytes``. It holds at most one event, which bounds its memory."""

    def __init__(self, max_event_bytes: int) -> None:
        self._max = max_event_bytes
        self._line: list[bytes] = []
        """The parts of an incomplete line."""
        self._data: bytes | None = None
        self._id: bytes | None = None
        self._held = 0
        self._ended_with_return = False
        self._begun = False

    def push(self, chunk: bytes) -> list[StreamEvent]:
        """Parses the next bytes and returns the events that they complete."""
        if not chunk:
            return []
        lines = self._with_line_feeds(chunk).split(b"\n")
        rest = lines.pop()
        events: list[StreamEvent] = []
        for line in lines:
            if self._line:
                self._line.append(line)
                line = b"".join(self._line)
                self._line = []
            event = self._parse_line(line)
            if event is not None:
                events.append(event)
        if rest:
            self._line.append(rest)
            self._count(len(rest))
        return events

    def _parse_line(self, line: bytes) -> StreamEvent | None:
        if not self._begun:
            self._begun = True
            line = line.removeprefix(b"\xef\xbb\xbf")
        if not line:
            data, self._data = self._data, None
            event_id, self._id = self._id, None
            self._held = 0
            return None if data is None else StreamEvent(data, event_id)
        field, _, value = line.partition(b":")
        if not field:
            # Comments are dropped at once and do not count towards the size of the event.
            self._held = len(self._data or b"")
            return None
        value = value.removeprefix(b" ")
        if field == b"data":
            self._data = value if self._data is None else self._data + b"\n" + value
            self._held = 0
            self._count(len(self._data))
        elif field == b"id" and b"\0" not in value:
            self._id = value
        return None

    def _count(self, length: int) -> None:
        self._held += length
        if self._held > self._max:
            raise ProtocolError(f"a watch event exceeds {self._max} bytes; raise max_event_bytes to accept it")

    def _with_line_feeds(self, chunk: bytes) -> bytes:
        """Converts CR and CRLF line ends to LF. Nodes send LF, so this usually costs one search."""
        continues_return = self._ended_with_return
        if not continues_return and b"\r" not in chunk:
            return chunk
        self._ended_with_return = chunk.endswith(b"\r")
        if continues_return:
            chunk = chunk.removeprefix(b"\n")
        return chunk.replace(b"\r\n", b"\n").replace(b"\r", b"\n")
