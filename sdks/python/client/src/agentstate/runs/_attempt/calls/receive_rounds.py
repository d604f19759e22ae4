"""Each wait and take of ``receive`` is a round, whose name is unique among the sleeps of its run.

The calls with the same name and topic use one list of rounds in its order. A round that has lost a race stays the next
one. So every attempt gets each stored take once and in order, even if its races have other winners.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from ..journal import Journal, place_of
from .sleep_rounds import SleepRounds, name_of_round


class Series(NamedTuple):
    """The calls of ``receive`` that share a list of rounds."""

    scope: str
    """The step and the task of the caller. Unlike a lane, it is the same in each try of that step."""
    name: str
    topic: str | None

    @staticmethod
    def of(note: Mapping[str, Any]) -> Series:
        return Series(note["scope"], note["name"], note.get("topic"))

    def note(self, type: str, **fields: object) -> Mapping[str, Any]:
        topic = {} if self.topic is None else {"topic": self.topic}
        return {"type": type, "scope": self.scope, "name": self.name, **topic, **fields}


@dataclass
class _Cursor:
    """The position of a lane in a list of rounds."""

    count: int = 0
    closed: deque[str] = field(default_factory=deque)


class ReceiveRounds:
    """Its callers hold the lock."""

    def __init__(self, journal: Journal, sleeps: SleepRounds) -> None:
        self._journal = journal
        self._sleeps = sleeps
        self._lists: dict[Series, list[str]] = {}
        self._cursors: dict[tuple[str, Series], _Cursor] = {}
        self._highest_rounds: dict[str, int] = {}
        self._continued = {note["name"] for note in journal.notes_of("empty")}
        """The rounds after whose empty take a call has waited again."""
        self._outdated = {note["name"] for note in journal.notes_of("outdated")}
        self._timeouts: dict[str, float | None] = {}
        """The timeout with which each round has begun to wait in this attempt."""
        for note in journal.notes_of("receive"):
            self._add(Series.of(note), note["round"])

    def begin(self, lane: str, series: Series, seconds: float | None) -> str:
        """Returns the name of the next round."""
        cursor = self._cursors.setdefault((lane, series), _Cursor())
        while cursor.closed and self._is_outdated(cursor.closed[0], seconds):
            cursor.closed.popleft()
        name = cursor.closed.popleft() if cursor.closed else self._next_round(cursor, series)
        if seconds != 0:
            self._timeouts.setdefault(name, seconds)
        return name

    def _is_outdated(self, round_name: str, seconds: float | None) -> bool:
        """A closed round keeps its deadline, so a call with another timeout leaves it. A replay repeats that choice."""
        has_outcome = any(place_of(kind, round_name) in self._journal.results for kind in ("sleep", "messages"))
        has_other_timeout = seconds != 0 and self._timeouts.get(round_name, seconds) != seconds
        if has_other_timeout and not has_outcome and round_name not in self._outdated:
            self._outdated.add(round_name)
            self._journal.add_note({"type": "outdated", "name": round_name})
        return round_name in self._outdated

    def _next_round(self, cursor: _Cursor, series: Series) -> str:
        cursor.count += 1
        known = self._lists.get(series, ())
        return known[cursor.count - 1] if cursor.count <= len(known) else self._create(series)

    def close(self, lane: str, series: Series, round_name: str) -> None:
        """Leaves a round to the next call, because the handler has not got its outcome."""
        self._cursors[lane, series].closed.append(round_name)

    def continues_after(self, round_name: str, has_time: bool) -> bool:
        """Whether a call needs another round after an empty take. A replay repeats that, even without time left."""
        if has_time and round_name not in self._continued:
            self._continued.add(round_name)
            self._journal.add_note({"type": "empty", "name": round_name})
        return round_name in self._continued

    def _create(self, series: Series) -> str:
        round = self._highest_rounds.get(series.name, 0) + 1
        while self._is_used(name_of_round(series.name, round)):
            round += 1
        self._journal.add_note(series.note("receive", round=round))
        return self._add(series, round)

    def _is_used(self, round_name: str) -> bool:
        """A retry from a step deletes the notes, so only the stored steps show the rounds inside them."""
        return self._sleeps.has(round_name) or place_of("sleep", round_name) in self._journal.skipped

    def _add(self, series: Series, round: int) -> str:
        round_name = name_of_round(series.name, round)
        self._lists.setdefault(series, []).append(round_name)
        self._highest_rounds[series.name] = round
        self._sleeps.reserve(round_name)
        return round_name
