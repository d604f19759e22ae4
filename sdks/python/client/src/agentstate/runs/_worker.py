"""A worker of runs: one waiting claim for its free slots, and one watch for requests to stop a run."""

from __future__ import annotations

import math
import os
import socket
import time
from collections.abc import Awaitable, Callable
from contextlib import aclosing
from typing import Any

from .._calls import ttl_of
from .._concurrency.alarms import Alarms
from .._concurrency.runtimes import result_of
from .._retries.attempts import backoff, is_transient
from ..errors import ConfigurationError
from ..options import Retry, ServeOptions
from ._attempt import Attempt
from ._jobs import Flag, Job, each
from ._lease_loop import LeaseLoop
from ._outbox import Outbox
from ._routes import ClaimedRun, Routes
from ._run import checked_seconds, child_fields
from ._turn import DRAIN_SECONDS, Turn

_CLAIM_LIMIT = 100
# A younger claim may already have a thread. If it were cancelled, that would block the thread for a TTL.
_CLAIM_GRACE = 0.5
_SHUTDOWN_SECONDS = 5.0
_DRAIN_CHECK_SECONDS = 0.05
_MAX_RETRY_DELAY = 300.0
_OUTAGE = Retry(base_delay=0.5, max_delay=10.0)


class Worker:
    def __init__(self, routes: Routes, handler: Callable[[Any], Any], concurrency: int, options: ServeOptions) -> None:
        for name, value in ("concurrency", concurrency), ("max_attempts", options.get("max_attempts", 1)):
            if type(value) is not int or value < 1:
                raise ConfigurationError(f"{name} is {value!r}; use a whole number of 1 or more")
        if not callable(handler):
            raise ConfigurationError(f"the handler is {handler!r}; pass a function")
        child_fields({"agent": options.get("agent"), "timeout_seconds": options.get("timeout_seconds")})
        self._drain_seconds = checked_seconds("drain_seconds", options.get("drain_seconds", DRAIN_SECONDS)) or 0
        self._routes = routes
        self._is_async = routes.is_async
        self._handler = handler
        self._concurrency = concurrency
        self._options = options
        self._turns: dict[Turn, Flag] = {}
        """Each flag is set when its turn has ended."""
        self._has_room = Flag()
        self._ending = Flag()
        self._drained = Flag()
        """Set when the running effects of a stopped worker have finished."""
        self._outbox = Outbox(routes, self._drained)
        self._stopped_during_claim: set[str] = set()
        """The keys of runs. The request to stop one can overtake the response to its claim."""
        self._claim_started = 0.0
        self._error: Exception | None = None
        self._watch: Any = None
        self._is_watching = False
        self._alarms = Alarms()
        self._lease_loop = LeaseLoop() if routes.is_async and not routes.transport.is_borrowed else None

    async def serve(self, is_stopped: Callable[[], bool] | None = None) -> None:
        """Serves until it is cancelled, or ``is_stopped`` returns true."""
        watching = Job(self._is_async, self._repeat(self._follow_stops, self._drained))
        claiming = Job(self._is_async, self._repeat(self._claim, self._ending))
        try:
            while not (is_stopped and is_stopped()) and not await self._ending.wait(
                self._is_async, 0.1 if is_stopped else None
            ):
                pass
        finally:
            await self._shut_down(watching, claiming)
        if self._error:
            raise self._error

    async def _shut_down(self, watching: Job, claiming: Job) -> None:
        self._ending.set()
        self._has_room.set()
        had_turns = bool(self._turns)
        deadline = time.monotonic() + self._drain_seconds
        for turn in [*self._turns]:
            turn.activity.drain()
        try:
            await claiming.ended.wait(self._is_async, max(0.0, self._claim_started + _CLAIM_GRACE - time.monotonic()))
            claiming.cancel()
            for turn, ended in self._turns.copy().items():
                while not turn.activity.reason and not ended.is_set and time.monotonic() < deadline:
                    await ended.wait(self._is_async, _DRAIN_CHECK_SECONDS)
            self._interrupt_turns()
            deadline = time.monotonic() + _SHUTDOWN_SECONDS
            await self._turns_ended(deadline)
            # A blocking claim can't be cancelled. It may get a thread that was just released, and must pass it on.
            await claiming.ended.wait(self._is_async, _CLAIM_GRACE if had_turns or self._is_async else 0)
            await self._turns_ended(deadline)
        finally:
            self._interrupt_turns()
            watching.cancel()
            claiming.cancel()
            if self._lease_loop:
                await self._lease_loop.close(_CLAIM_GRACE)
        if self._is_async:
            await watching.ended.wait(self._is_async, _CLAIM_GRACE)
        elif self._watch:
            self._watch.close()

    def _interrupt_turns(self) -> None:
        self._drained.set()
        for turn in [*self._turns]:
            turn.activity.interrupt("shutdown")

    async def _turns_ended(self, deadline: float) -> None:
        for ended in self._turns.copy().values():
            await ended.wait(self._is_async, max(0.0, deadline - time.monotonic()))

    async def _repeat(self, work: Callable[[], Awaitable[None]], until: Flag) -> None:
        """Continues after an outage of the server. Any other error ends the worker."""
        failures = 0
        while not until.is_set:
            try:
                await work()
                failures = 0
            except Exception as error:
                if not is_transient(error):
                    self._error = None if self._ending.is_set else error
                    return self._ending.set()
                if on_error := self._options.get("on_error"):
                    on_error(error, None)
                await until.wait(self._is_async, backoff(failures := failures + 1, _OUTAGE))

    async def _claim(self) -> None:
        self._has_room.is_set = False
        if self._ending.is_set:
            return
        if (room := self._concurrency - len(self._turns)) <= 0 or not self._is_watching:
            await self._has_room.wait(self._is_async)
            return
        self._claim_started = time.monotonic()
        self._stopped_during_claim.clear()
        options, delay = self._options, self._options.get("retry_delay")
        claim = {
            "owner": options.get("owner") or f"{socket.gethostname()}-{os.getpid()}",
            "limit": min(room, _CLAIM_LIMIT),
            "ttl": ttl_of({"ttl_seconds": options.get("ttl_seconds", 15)}),
            "agent": options.get("agent"),
            "timeout_seconds": options.get("timeout_seconds"),
            "max_attempts": options.get("max_attempts"),
            "retry_delay_ms": None if delay is None else math.ceil(max(0.0, min(delay, _MAX_RETRY_DELAY)) * 1_000),
        }
        claiming = self._routes.claim(claim, self._alarms)
        for claimed in await (self._lease_loop.run(claiming) if self._lease_loop else claiming):
            self._start(claimed)

    def _start(self, claimed: ClaimedRun) -> None:
        turn = Turn(Attempt(claimed, self._outbox), self._handler, self._options)

        def on_end() -> None:
            self._turns.pop(turn).set()
            self._has_room.set()

        self._turns[turn] = Flag()
        if self._ending.is_set or claimed.is_in_doubt:
            turn.activity.interrupt("shutdown")
        if claimed.key in self._stopped_during_claim:
            turn.activity.interrupt("stopped")
        Job(self._is_async, turn.take(), on_end)

    async def _follow_stops(self) -> None:
        """Claims begin after the first event. A claim never returns a run that was stopped before it."""
        watch = self._routes.ns.watch(type="runs.run", tags={"stopping": "true"}, bookmarks=True, resync="continue")
        self._watch = watch
        try:
            if self._drained.is_set:
                return
            async with aclosing(each(watch)) as events:
                async for event in events:
                    if not self._is_watching:
                        self._is_watching = True
                        self._has_room.set()
                    if event.type == "PUT" and isinstance(event.body, dict):
                        self._stop(str(event.body.get("key")))
        finally:
            await result_of(watch.aclose() if self._is_async else watch.close())

    def _stop(self, key: str) -> None:
        if len(self._turns) < self._concurrency:
            self._stopped_during_claim.add(key)
        for turn in [*self._turns]:
            if turn.attempt.claimed.key == key:
                turn.activity.interrupt("stopped")
