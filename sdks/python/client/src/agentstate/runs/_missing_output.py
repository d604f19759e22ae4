"""The valid output that a replay has neither repeated nor replaced when it passes its last wait.

Either a parallel branch is late, or the handler has skipped that output. Only a late branch repeats all of it, so until
then, equal output is new.
"""

from __future__ import annotations

from collections.abc import Sequence

from ._jobs import current_caller
from ._run import RunEvent, valid_output


class MissingOutput:
    def __init__(self) -> None:
        self.repetitions: set[object] = set()
        """The events of this attempt that equal missing ones."""
        self._counts: dict[str, int] = {}
        """By the canonical JSON of the data."""
        self._is_dismissed = False
        self._excluded: set[object] = set()

    @property
    def is_expected(self) -> bool:
        return not self._is_dismissed and bool(self._counts)

    def add(self, text: str, count: int) -> None:
        if count > 0:
            self._counts[text] = count

    def dismiss(self) -> None:
        """The handler has replaced its output, or may have skipped it on purpose."""
        self._is_dismissed = True

    def exclude_caller(self) -> None:
        """The caller continues from the last wait, so it is no late branch."""
        self._excluded.add(current_caller())

    def take(self, text: str) -> bool:
        """Returns whether this output may come from a late branch. It is then no longer missing."""
        if text not in self._counts or current_caller() in self._excluded:
            return False
        self.add(text, self._counts.pop(text) - 1)
        return True


def offset_after_moves(events: Sequence[RunEvent], wait_offset: int) -> int:
    """Returns the end of the output before a wait. A ``restart`` that voids repetitions moves some behind that wait."""
    valid = {event.offset: event for event in valid_output(events)}
    later = [event for event in valid.values() if event.offset > wait_offset]
    moved = 0
    for event in valid_output(events[:wait_offset]):
        if moved < len(later) and event.offset not in valid and later[moved].data == event.data:
            moved += 1
    return later[moved - 1].offset if moved else wait_offset
