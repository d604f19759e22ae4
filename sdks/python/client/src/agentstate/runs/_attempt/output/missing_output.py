"""The valid output that a replay has neither repeated nor replaced when it passes its last wait.

Either a parallel branch is late, or the handler has skipped that output. Only a late branch repeats all of it, so until
then, equal output is new.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ..._jobs import current_caller
from .event_log import EventLog, NewEvent
from .output_set import OutputSet


class MissingOutput:
    def __init__(self) -> None:
        self.repetitions: list[NewEvent] = []
        """The events of this attempt that equal missing ones."""
        self._events: OutputSet | None = None
        self._is_dismissed = False
        self._excluded: set[object] = set()

    @property
    def is_expected(self) -> bool:
        return not self._is_dismissed and self._events is not None and not self._events.is_empty

    def expect(self, events: OutputSet) -> None:
        """Only the first call has events, even if the handler passes several waits."""
        self._events = self._events or events

    def dismiss(self) -> None:
        """The handler has replaced its output, or may have skipped it on purpose."""
        self._is_dismissed = True

    def exclude_caller(self) -> None:
        """The caller continues from the last wait, so it is no late branch."""
        self._excluded.add(current_caller())

    def take(self, data: Any) -> bool:
        """Returns whether this output may come from a late branch. It is then no longer missing."""
        if self._events is None or not self.is_expected or current_caller() in self._excluded:
            return False
        return self._events.take(data) is not None


def offset_after_moves(log: EventLog, wait_offset: int, discarded: Sequence[Sequence[int]]) -> int:
    """Returns the end of the output before a wait. A ``restart`` that voids only some of it moves the rest behind that.

    The ``discarded`` output has no copies, even if a later try has emitted the same.
    """
    valid = log.valid_flags(log.count)
    was_valid = log.valid_flags(wait_offset)
    for first, last in discarded:
        was_valid[first : last + 1] = bytes(len(was_valid[first : last + 1]))
    end = wait_offset
    copy = valid.find(1, end + 1)
    # A restart voids all output after its offset, so the voided events follow the last valid one.
    for offset in range(valid.rfind(1, 0, wait_offset + 1) + 1, wait_offset + 1):
        if copy > 0 and was_valid[offset] and log.at(offset).data == log.at(copy).data:
            end = copy
            copy = valid.find(1, end + 1)
    return end
