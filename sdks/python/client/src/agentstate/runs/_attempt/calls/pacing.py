"""A timer of the handler can overtake a step unnoticed, if it cancels nothing, and only plain work follows it.

A replay returns that step at once, so the race has another winner. That looks like a deploy: a new effect comes before
the stored ones. To distinguish the two, the replay starts over, and the step takes as long as it did.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextvars import ContextVar
from typing import Any

from ..journal import Journal, hints_of, place_of
from ..scopes import HAS_CONTEXT

# Limits the delay that a deploy causes.
_LONGEST_PACE_MS = 60_000
_AWAITED = ContextVar[object]("agentstate.awaited_step", default=None)


class Pacing:
    """Its callers hold the lock."""

    def __init__(self, journal: Journal) -> None:
        self._journal = journal
        self._durations: dict[str, int] = {}
        """By name: those of the steps that a timer may have overtaken."""
        self._paces: dict[str, int] = {}
        """The durations that a replay repeats."""
        self._suspect: str | None = None
        """The last step with a duration that this replay has called."""
        self._unreached_step: str | None = None
        """The handler's last stored step, until this replay calls it."""
        self._returned: Mapping[str, Any] | None = None
        """The last new result and its duration, until the next step."""

    def begin(self) -> None:
        for result in sorted(self._journal.results.values(), key=lambda result: result.get("order", 0)):
            if not result.get("kind") and not result.get("discarded") and not hints_of(result).get("inner"):
                self._unreached_step = result["name"]
        steps = (hints_of(result).get("follows") for result in self._journal.results.values())
        self._durations = {step["name"]: step["ms"] for step in steps if step}
        self._paces = {note["name"]: note["ms"] for note in self._journal.notes if note["type"] == "pace"}

    def add_result(self, name: str, ms: int) -> None:
        self._returned = {"name": name, "ms": ms}
        # A pool uses each thread, and its context, for many branches.
        if HAS_CONTEXT.get():
            _AWAITED.set(self._returned)

    def take_unheeded(self) -> Mapping[str, Any]:
        """Returns the hints for a step. They name the previous one, unless the caller has waited for that."""
        previous = self._returned
        self._returned = None
        return {"follows": previous} if previous and previous is not _AWAITED.get() else {}

    def reach(self, name: str) -> int:
        """The handler calls a step. Returns its delay in milliseconds."""
        if name == self._unreached_step:
            self._unreached_step = None
        if name in self._durations:
            self._suspect = name
        return self._paces.get(name, 0)

    def must_start_over(self, name: str) -> bool:
        """The function of this step is about to be called. Returns whether the replay must start over instead."""
        if self._suspect is None or self._unreached_step is None:
            return False
        if any(note["call"] == place_of("once", name) for note in self._journal.order_notes):
            return False
        # If the delay has not changed the path, a deploy has.
        ms = 0 if self._paces.get(self._suspect) else min(self._durations[self._suspect], _LONGEST_PACE_MS)
        self._journal.add_note({"type": "pace", "name": self._suspect, "ms": ms})
        if ms == 0:
            self._suspect = None
        return ms > 0
