"""Stored output that a replay has yet to repeat.

A finished step takes its events by their offsets, and an ``emit`` takes one by its content, because parallel branches
can change the order.
"""

from __future__ import annotations

import json
from collections import defaultdict
from typing import Any

from ....streams._content import json_bytes
from .event_log import EventLog


def _number(text: str) -> float:
    return int(number) if (number := float(text)).is_integer() else number


# With options, ``json.loads`` and ``json.dumps`` would create these in each call.
_DECODER = json.JSONDecoder(parse_float=_number)
_ENCODER = json.JSONEncoder(sort_keys=True)


def canonical_json(value: Any) -> str:
    """Equal values have the same text, whatever the order of their members and the notation of their numbers."""
    return _ENCODER.encode(_DECODER.decode(json_bytes(value).decode()))


class OutputSet:
    def __init__(self, log: EventLog, flags: bytes | bytearray = b"") -> None:
        """``flags`` has a 1 at the offset of each member."""
        self._log = log
        self._flags = bytearray(flags)
        self._by_content: defaultdict[str, list[int]] = defaultdict(list)
        """The events before ``_next_unread``, by the canonical JSON of their data. Taken ones may remain."""
        self._next_unread = 0
        self._oldest = flags.find(1)
        """The lowest offset in the set; -1 if it is empty."""

    @property
    def is_empty(self) -> bool:
        return self._oldest < 0

    def take(self, data: Any) -> int | None:
        """Removes the oldest event with this data, and returns its offset. It reads no later event."""
        if self.is_empty:
            return None
        text = canonical_json(data)
        while self._by_content.get(text) or self._read_until(text):
            offset = self._by_content[text].pop(0)
            if self._take_all(range(offset, offset + 1)):
                return offset
        return None

    def take_range(self, offsets: range) -> range | None:
        """Removes the events of a range without reading them, and returns their offsets.

        If a ``restart`` has voided them, a later attempt has appended a copy, which is usually next in the set.
        """
        if self.is_empty:
            return None
        if self._take_all(offsets):
            return offsets
        copy = range(self._oldest, self._oldest + len(offsets))
        return copy if self._log.has_copy_at(offsets, copy.start) and self._take_all(copy) else None

    def split(self, last: float) -> OutputSet:
        """Moves the events up to an offset into a new set."""
        stop = int(min(last + 1, len(self._flags)))
        earlier = OutputSet(self._log, self._flags[:stop])
        self._remove(range(stop))
        return earlier

    def _take_all(self, offsets: range) -> bool:
        has_all = self._flags.count(1, offsets.start, offsets.stop) == len(offsets)
        if has_all:
            self._remove(offsets)
        return has_all

    def _remove(self, offsets: range) -> None:
        self._flags[offsets.start : offsets.stop] = bytes(len(offsets))
        if not self.is_empty:
            self._oldest = self._flags.find(1, self._oldest)

    def _read_until(self, wanted: str) -> bool:
        """Returns whether it has found this content."""
        while (offset := self._flags.find(1, self._next_unread)) >= 0:
            self._next_unread = offset + 1
            text = canonical_json(self._log.at(offset).data)
            self._by_content[text].append(offset)
            if text == wanted:
                return True
        return False
