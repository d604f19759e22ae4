"""The watches of a worker: for requests to stop a run, and for the answers, timers and children of its runs."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import aclosing
from functools import partial
from typing import Any

from ..._calls import random_name
from ..._concurrency.runtimes import result_of
from ...models import StoredObject
from .._jobs import each
from .._protocol.routes import Outcomes, Routes
from .obstacles import Activity, Obstacles

STOPS: dict[str, Any] = {"type": "runs.run", "tags": {"stopping": "true"}}
"""The filter for the runs whose handlers must end."""


def outcomes_of(stored: StoredObject) -> tuple[str, Outcomes]:
    """Takes a run or a result. Returns the key of the run, and the outcomes in the object."""
    body = stored.body
    if stored.type == "runs.result":
        return stored.id.split("/")[2], Outcomes(results=[body])
    # An SDK of 0.2 leaves the author in the object.
    signed = [{"by": stored.by, **answer} for answer in body.get("answers", ())]
    return str(body.get("key")), Outcomes(questions=[*signed, *body.get("unanswered", ())])


class Watches:
    """Its callbacks get the key of a run, and the changed object or its commit position."""

    def __init__(self, routes: Routes, obstacles: Obstacles) -> None:
        self.listener = random_name()
        """The server tags the outcomes with this name of the claim."""
        self._routes = routes
        self._obstacles = obstacles
        self._open: set[Any] = set()
        self._is_closed = False

    async def follow_stops(self, on_event: Callable[[], None], on_stop: Callable[[str, StoredObject], None]) -> None:
        def receive(event: Any) -> None:
            on_event()
            if event.type == "PUT" and isinstance(event.body, dict):
                on_stop(str(event.body.get("key")), event.object)

        await self._follow("stops", receive, **STOPS, bookmarks=True)

    async def follow_outcomes(self, on_outcomes: Callable[[str, int, Outcomes], None]) -> None:
        """Begins with the stored outcomes, so it can start late and start again."""

        def receive(event: Any) -> None:
            if event.type == "PUT" and isinstance(event.body, dict):
                key, outcomes = outcomes_of(event.object)
                on_outcomes(key, event.object.commit_seq, outcomes)

        await self._follow("outcomes", receive, prefix="runs/", tags={"listener": self.listener}, initial=True)

    def close(self) -> None:
        """Ends the watches of ``Client``, whose threads can't be cancelled."""
        self._is_closed = True
        for watch in () if self._routes.is_async else self._open.copy():
            watch.close()

    async def _follow(self, activity: Activity, receive: Callable[[Any], None], **options: Any) -> None:
        watch = self._routes.ns.watch(resync="continue", **options)
        watch._core.on_failure = partial(self._obstacles.warn, activity)
        self._open.add(watch)
        try:
            if not self._is_closed:
                async with aclosing(each(watch)) as events:
                    async for event in events:
                        receive(event)
        finally:
            self._open.discard(watch)
            await result_of(watch.aclose() if self._routes.is_async else watch.close())
