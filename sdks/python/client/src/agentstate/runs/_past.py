"""The results and ended waits of a run's earlier attempts, and how far this attempt has replayed them."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from ._activity import Activity, effects_of
from ._outbox import Reports
from ._routes import ClaimedRun


def place_of(kind: str, name: str, call: str | None = None) -> str:
    """Names a result or a wait. Names have no line breaks."""
    return f"{kind} {name}" if call is None else f"{kind} {name}\n{call}"


class Past:
    def __init__(self, claimed: ClaimedRun, activity: Activity, reports: Reports) -> None:
        self.results: dict[str, Mapping[str, Any]] = {}
        self._answers = {place_of("question", answer.id) for answer in claimed.run.answers}
        self.unreached = set(self._answers)
        self._activity = activity
        self._reports = reports
        self._has_news = False
        # The first attempt has no failure to forgive.
        self._has_reported_progress = claimed.run.attempts == 1

    def load(self, result: Mapping[str, Any]) -> None:
        kind = result.get("kind", "once")
        self.results[place := place_of(kind, result["name"], result.get("call"))] = result
        if kind != "error":
            self.unreached.add(place)

    def reach(self, place: str) -> None:
        self.unreached.discard(place)
        for effect in effects_of(self._activity.scope):
            effect.nested[place] = None
        self._check_progress()

    def note_news(self) -> None:
        """The attempt has stored a result, or begun a wait."""
        self._has_news = True
        self._check_progress()

    def progress(self) -> None:
        with self._reports.lock:
            if not self._has_reported_progress and not self._activity.reason:
                self._has_reported_progress = True
                with suppress(Exception):
                    self._reports.progress()

    def _check_progress(self) -> None:
        """A handler that names its steps differently in each attempt doesn't progress, or it would never fail."""
        if self._has_news and self.unreached <= self._answers:
            self.progress()
