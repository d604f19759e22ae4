"""The effects and children of earlier attempts that this one has not called yet.

While a required one is left, the handler may be on another path than before, so nothing new starts.
"""

from __future__ import annotations

from .messages import CallEvent, Note, Step


class StoredSteps:
    def __init__(self) -> None:
        self._required: dict[str, Step] = {}
        self._optional: dict[str, Step] = {}

    def add(self, step: Step) -> None:
        (self._required if step.is_required else self._optional)[step.place] = step

    def reach(self, place: str) -> None:
        self._required.pop(place, None)
        self._optional.pop(place, None)

    def excuse(self, place: str) -> None:
        """The handler has left out a step. It may continue, unless that has changed its path."""
        if self._optional.pop(place, None) is None and place in self._required:
            return
        self._required |= self._optional
        self._optional.clear()

    def required_before(self, call: CallEvent) -> Note | None:
        """Returns a step for which the start of a call must wait."""
        for step in self._required.values() if call.is_new else ():
            if step.task in (None, call.task):
                return {"type": "call", "lane": call.lane, "call": step.place, "required": {"ms": step.called_ms or 0}}
        return None
