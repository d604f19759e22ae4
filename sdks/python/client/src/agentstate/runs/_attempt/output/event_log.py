"""The events of all attempts of a run, including those that are not committed yet.

A replay rarely reads the output of finished steps, so packed output is parsed only on demand.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ..._protocol.outbox import Item, Reports, is_refused_content
from ..._run import RunEvent

_DECODER = json.JSONDecoder()


def _event_of(message: Mapping[str, Any], offset: int) -> RunEvent:
    return RunEvent(message["type"], message.get("data"), offset, message.get("step"))


@dataclass(eq=False, slots=True)
class NewEvent:
    """An event of this attempt."""

    message: Mapping[str, Any] | bytes
    item: Item | None
    offset: int
    """It moves if the server refuses an earlier event, and is 0 if it refuses this one."""

    def parsed(self) -> RunEvent:
        if isinstance(self.message, bytes):
            self.message = json.loads(self.message)
        return _event_of(self.message, self.offset)


class EventLog:
    """Callers hold the lock."""

    def __init__(self, reports: Reports) -> None:
        self.marks: list[RunEvent] = []
        """The stored events that are no output."""
        self._stored: list[RunEvent | None] = []
        self._lines: list[str] = []
        """The JSON of each stored event; empty unless it was packed."""
        self._new: list[NewEvent] = []
        self._reports = reports
        self._known_refusals = 0

    @property
    def count(self) -> int:
        self.drop_refused()
        return len(self._stored) + len(self._new)

    @property
    def all(self) -> list[RunEvent]:
        return self.slice(range(1, self.count + 1))

    def load(self, items: Sequence[Mapping[str, Any]]) -> None:
        for item in items:
            if "type" not in item:
                lines = item["lines"].split("\n")
                self._stored += [None] * len(lines)
                self._lines += lines
                continue
            self._stored.append(event := _event_of(item, len(self._stored) + 1))
            self._lines.append("")
            if event.type != "output":
                self.marks.append(event)

    def at(self, offset: int) -> RunEvent:
        """Returns a stored event."""
        if (event := self._stored[offset - 1]) is None:
            message, _ = _DECODER.raw_decode(self._lines[offset - 1])
            event = self._stored[offset - 1] = _event_of(message, offset)
        return event

    def slice(self, offsets: range) -> list[RunEvent]:
        self.drop_refused()
        first_new = len(self._stored) + 1
        stored = [self.at(offset) for offset in range(offsets.start, min(offsets.stop, first_new))]
        new = self._new[max(0, offsets.start - first_new) : max(0, offsets.stop - first_new)]
        return stored + [event.parsed() for event in new]

    def add(self, message: Mapping[str, Any] | bytes, item: Item | None = None) -> NewEvent:
        event = NewEvent(message, item, self.count + 1)
        self._new.append(event)
        return event

    def drop_refused(self) -> None:
        """Updates the offsets of the new events."""
        if self._known_refusals == len(self._reports.refusals):
            return
        self._known_refusals = len(self._reports.refusals)
        events = self._new
        self._new = []
        for event in events:
            if event.item and is_refused_content(event.item.error):
                event.offset = 0
            else:
                self._new.append(event)
                event.offset = len(self._stored) + len(self._new)

    def has_copy_at(self, offsets: range, copy: int) -> bool:
        """Whether a range of packed output occurs again from the offset ``copy`` on."""
        lines = self._lines[offsets.start - 1 : offsets.stop - 1]
        return len(lines) == len(offsets) and all(lines) and lines == self._lines[copy - 1 : copy - 1 + len(lines)]

    def valid_flags(self, last: int) -> bytearray:
        """Returns a flag for each offset up to ``last``: 1 for stored output that no ``restart`` up to it voids."""
        flags = bytearray(b"\0" + b"\1" * last)
        for mark in self.marks:
            if mark.offset > last:
                break
            first = min(mark.data["offset"] + 1, mark.offset) if mark.type == "restart" else mark.offset
            flags[first : mark.offset + 1] = bytes(mark.offset + 1 - first)
        return flags
