"""The effects and children of earlier attempts.

A worker with a ``version`` requires those that this version has stored: the code is the same, so a new call before them
means that the handler has taken another path.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from ..._replay.messages import Skip, Step
from ..._run import RunTask
from ..journal import Result, hints_of, place_of
from ..parts import Parts


def _is_stored_effect(result: Result) -> bool:
    if result.get("kind") == "error":
        return "value" in result and not hints_of(result).get("tentative")
    return "kind" not in result and not result.get("discarded")


class EarlierSteps:
    """Its callers hold the lock."""

    def __init__(self, parts: Parts, version: str | None) -> None:
        self.version = version
        self._parts = parts
        self._started: set[str] = set()
        """The places of the stored effects, of the effects around those, and of the children that were sent."""
        self._inner: dict[str, list[str]] = {}
        """By the names of effects: the places of the steps that were stored inside them."""

    def begin(self) -> None:
        journal = self._parts.journal
        for result in sorted(journal.results.values(), key=lambda result: result.get("order", 0)):
            place = place_of("child" if result.get("kind") == "child" else "once", result["name"])
            if result.get("kind") == "child":
                self._started.add(place)
            if _is_stored_effect(result):
                self._add(place, hints_of(result))
        waits = self._parts.claimed.run.waits_for
        self._started |= {place_of("child", wait.name or "") for wait in waits if wait.type == "child"}
        for note in journal.notes_of("child"):
            self._add(place_of("child", note["name"]), note)

    def is_new(self, place: str) -> bool:
        return place not in self._started

    def hints(self, task: RunTask | None) -> dict[str, Any]:
        """Returns the hints for a step that the handler calls now. A framework skips those behind its checkpoint."""
        driver = self._parts.driver
        if self.version is None or (self._parts.callers.is_resumed and task is None):
            return {}
        within = [effect.name for effect in driver.scopes.possible_effects]
        return {
            "version": self.version,
            "called_ms": driver.elapsed_ms,
            **({"task": task.id} if task else {}),
            **({"within": within} if within else {}),
        }

    def require_again(self, nested: Iterable[str]) -> None:
        """Another try of an effect begins. Like a replay, it must reach the steps that earlier tries have stored."""
        journal = self._parts.journal
        if self.version is None:
            return
        children = {place_of("child", note["name"]): note for note in journal.notes_of("child")}
        for place in nested:
            # An earlier try has made this call, so it is no other path, even if it has only failed.
            self._started.add(place)
            result = journal.results.get(place)
            if hints := hints_of(result) if result and _is_stored_effect(result) else children.get(place):
                self._add(place, hints)

    def leave(self, name: str) -> None:
        """The function of an effect is over, or is not called again. So the handler won't reach the steps inside it."""
        for place in self._inner.pop(name, ()):
            self._parts.driver.send(Skip(place))

    def _add(self, place: str, hints: Mapping[str, Any]) -> None:
        self._started.add(place)
        for name in hints.get("within", ()):
            self._started.add(place_of("once", name))
            self._inner.setdefault(name, []).append(place)
        is_required = self.version is not None and hints.get("version") == self.version
        self._parts.driver.send(Step(place, is_required, hints.get("task"), hints.get("called_ms")))
