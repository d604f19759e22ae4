"""Estimates when the sleeps of an attempt end. Only the server ends them, so no result depends on these times."""

from __future__ import annotations

import time

# A sleep begins between its request and the response. After a slow request, an estimate is at most this early.
_EARLY_SECONDS = 0.01


class SleepEnds:
    def __init__(self) -> None:
        self._ends: dict[str, float] = {}
        """By the places of the sleeps, on the clock of ``time.monotonic()``."""
        self._known: set[str] = set()
        """A sleep that starts again keeps the end of its first start."""

    def add(self, place: str, sent_at: float, seconds: float) -> None:
        """The server has just confirmed the start of a sleep."""
        if place not in self._known:
            self._known.add(place)
            self._ends[place] = max(sent_at, time.monotonic() - _EARLY_SECONDS) + seconds

    def forget(self, place: str) -> None:
        self._known.add(place)
        self._ends.pop(place, None)

    def forget_first(self) -> None:
        """Each estimate is used once."""
        if self._ends:
            self.forget(min(self._ends, key=self._ends.__getitem__))

    @property
    def remaining_seconds(self) -> float | None:
        """The time until the first end."""
        return max(0, min(self._ends.values()) - time.monotonic()) if self._ends else None
