"""A task can be cancelled while its ``receive`` takes messages. The next call with that topic inherits the take.

Both facts have a note, because a replay cancels the first call before its take, and may skip either call.
"""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from typing import Literal, NamedTuple

from ..journal import Journal, place_of
from .receive_rounds import Series


class Visit(NamedTuple):
    """One round of one call. It is the same in every attempt, and in each try of a step."""

    series: Series
    number: int


class LeftTakes:
    """Its callers hold the lock."""

    def __init__(self, journal: Journal) -> None:
        self._journal = journal
        self._counts = Counter[tuple[str, Series]]()
        self._left_by = self._noted("left")
        self._inherited_by = self._noted("inherited")
        self._last_heirs = {take: visit for visit, take in self._inherited_by.items()}
        self._available: dict[str, str | None] = {}
        """The topics of the takes that wait for an heir, by their names."""
        self._unreached = {
            take: visit.series.topic for visit, take in self._left_by.items() if take not in self._last_heirs
        }
        """Those that earlier attempts have left without an heir, until this one passes their calls."""
        self._returned: set[str] = set()
        """The left takes whose first call was not cancelled again, and has returned them."""

    @property
    def names(self) -> list[str]:
        """The takes that wait for an heir."""
        skipped = self._journal.skipped
        for take in [take for take in self._unreached if place_of("sleep", take) in skipped]:
            topic = self._unreached.pop(take)
            if not self.was_returned(take):
                self._available[take] = topic
        return [*self._available]

    def visit(self, lane: str, series: Series) -> Visit:
        self._counts[lane, series] += 1
        return Visit(series, self._counts[lane, series])

    def inherit(self, visit: Visit) -> str | None:
        """Returns the take that replaces the next round."""
        take = self._inherited_by.get(visit)
        if take is None or self.was_returned(take):
            take = next((take for take in self.names if self._available[take] == visit.series.topic), None)
            if take is None:
                return None
            self._inherited_by[visit] = take
            self._last_heirs[take] = visit
            self._note("inherited", visit, take)
        self._available.pop(take, None)
        return take

    def was_left(self, visit: Visit, take: str) -> bool:
        return self._left_by.get(visit) == take

    def leave(self, visit: Visit, take: str) -> None:
        if not self.was_left(visit, take):
            self._left_by[visit] = take
            self._note("left", visit, take)
        self._unreached.pop(take, None)
        if self._last_heirs.get(take, visit) == visit:
            self._available[take] = visit.series.topic

    def end(self, visit: Visit, take: str) -> None:
        """A call returns the messages of a take."""
        if self.was_left(visit, take):
            self._returned.add(take)
            self._unreached.pop(take, None)

    def was_returned(self, take: str) -> bool:
        return take in self._returned or place_of("messages", take) in self._journal.skipped

    def _noted(self, type: Literal["left", "inherited"]) -> dict[Visit, str]:
        return {Visit(Series.of(note), note["count"]): note["take"] for note in self._journal.notes_of(type)}

    def _note(self, type: Literal["left", "inherited"], visit: Visit, take: str) -> None:
        """The note must be stored before the result of a step around the call. If reports fail, there is none."""
        self._journal.add_note(visit.series.note(type, count=visit.number, take=take))
        with suppress(Exception):
            self._journal.save()
