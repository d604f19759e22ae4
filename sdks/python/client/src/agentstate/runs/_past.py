"""The results and ended waits of a run's earlier attempts, and how far this attempt has replayed them."""

from __future__ import annotations

import asyncio
import heapq
import itertools
import time
from collections.abc import Container, Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any

from ._activity import Activity, effects_of
from ._jobs import pause
from ._outbox import Reports
from ._routes import ClaimedRun

# A function that has lost a race is held back this much longer than it took.
RACE_MARGIN_SECONDS = 1.0
_POLL_SECONDS = 0.002
# The iterations of the event loop in which the handler reacts to one outcome before it gets the next.
_REACTION_STEPS = 10


def place_of(kind: str, name: str, call: str | None = None) -> str:
    """Names a result or a wait. Names have no line breaks."""
    return f"{kind} {name}" if call is None else f"{kind} {name}\n{call}"


class Past:
    def __init__(
        self, claimed: ClaimedRun, activity: Activity, reports: Reports, loop: asyncio.AbstractEventLoop | None
    ) -> None:
        self.results: dict[str, Mapping[str, Any]] = {}
        self.unreached = {place_of("question", answer.id) for answer in claimed.run.answers}
        self.reached: dict[str, None] = {}
        self._latest = (-1, "")
        self._loop = loop
        self._turns: list[tuple[float, int, asyncio.Future[None]]] = []
        self._arrivals = itertools.count()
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
            self._latest = max(self._latest, (result.get("order", 0), place))

    def reach(self, place: str) -> None:
        self.unreached.discard(place)
        with self._reports.lock:
            self.reached[place] = None
        for effect in effects_of(self._activity.scope):
            effect.nested[place] = None
        self._check_progress()

    def last_reached(self, since: int, nested: Container[str]) -> str | None:
        with self._reports.lock:
            later = itertools.islice(reversed(self.reached), len(self.reached) - since)
            return next((place for place in later if place not in nested), None)

    async def turn_of(self, is_async: bool, outcome: Mapping[str, Any]) -> None:
        """Returns when the handler may get a stored outcome. They keep their order, so a race has the same winner."""
        activity, notes = self._activity, outcome.get("replay") or {}
        latest = time.monotonic() + notes.get("ms", 0) / 1_000 + RACE_MARGIN_SECONDS

        def is_early() -> bool:
            return "after" in notes and notes["after"] not in self.reached

        with self.replaying():
            while is_early() and time.monotonic() < latest and not (activity.ending and not self._turns):
                await pause(is_async, _POLL_SECONDS)
            if is_async and (loop := asyncio.get_running_loop()) is self._loop:
                heapq.heappush(
                    self._turns, (outcome.get("order", 0), next(self._arrivals), turn := loop.create_future())
                )
                if len(self._turns) == 1:
                    loop.call_soon(self._next_turn, loop, 0)
                await turn
        if is_early() and activity.ending:
            await activity.refuse(is_async)

    @contextmanager
    def replaying(self) -> Iterator[None]:
        with self._reports.lock:
            self._activity.replays += 1
        try:
            yield
        finally:
            with self._reports.lock:
                self._activity.replays -= 1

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
        if self._has_news and self._latest[1] not in self.unreached:
            self.progress()

    def _next_turn(self, loop: asyncio.AbstractEventLoop, steps: int) -> None:
        if not steps and not (turn := heapq.heappop(self._turns)[2]).done():
            turn.set_result(None)
        if self._turns:
            loop.call_soon(self._next_turn, loop, (steps or _REACTION_STEPS) - 1)
