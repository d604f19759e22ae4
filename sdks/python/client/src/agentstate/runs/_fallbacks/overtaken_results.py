"""The order of results for workers of 0.3, which neither write nor read notes.

A result names the last place that another branch has reached while its function ran, and a replay holds the result
back until that place is reached again.
"""

from __future__ import annotations

import itertools
import math
import time
from collections.abc import Callable, Container, Mapping
from typing import Any

from .._jobs import Flag

# As in 0.3, the result is returned anyway this much later than it was.
_MARGIN_SECONDS = 1.0


class OvertakenResults:
    def __init__(self) -> None:
        self._reached: dict[str, None] = {}
        self._awaited: dict[str, Flag] = {}

    def reach(self, place: str) -> None:
        self._reached[place] = None
        if flag := self._awaited.pop(place, None):
            flag.set()

    def observe(self, nested: Container[str]) -> Callable[[], dict[str, Any]]:
        """Call it at the start of a function, and its result at the end."""
        started = time.monotonic()
        reached_before = len(self._reached)

        def hints() -> dict[str, Any]:
            for place in itertools.islice(reversed(self._reached), len(self._reached) - reached_before):
                if place not in nested:
                    return {"after": place, "ms": math.ceil((time.monotonic() - started) * 1_000), "noted": True}
            return {}

        return hints

    def turn_of(self, hints: Mapping[str, Any]) -> tuple[Flag, float] | None:
        """Returns the flag for which a result of a worker of 0.3 must wait, and the limit in seconds."""
        if hints.get("noted") or "after" not in hints or hints["after"] in self._reached:
            return None
        return self._awaited.setdefault(hints["after"], Flag()), hints.get("ms", 0) / 1_000 + _MARGIN_SECONDS
