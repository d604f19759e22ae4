"""A worker of runs: one waiting claim for its free slots, and watches or news for stops and outcomes."""

from __future__ import annotations

import asyncio
import math
import os
import socket
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from functools import cache, partial
from typing import Any

from ..._calls import ttl_of
from ..._concurrency.runtimes import result_of
from ..._concurrency.waits import Wait
from ..._retries.attempts import backoff, is_transient
from ...errors import CompactedError, ConfigurationError, ConflictError
from ...lease import AsyncLease
from ...models import StoredObject
from ...options import Retry, ServeOptions
from .._attempt.attempt import LOG, WorkerParts
from .._attempt.calls.tries import checked_policy
from .._attempt.driver import DriverSettings
from .._fallbacks.default_executor import exempt_waiting_threads, has_special_threads
from .._jobs import Flag, Job, Timers
from .._protocol.gate import Gate
from .._protocol.outbox import Outbox
from .._protocol.routes import ClaimedRun, Outcomes, Routes
from .._run import checked_name, checked_seconds, in_seconds, child_fields
from .._slots import Slots
from .lease_loop import LeaseLoop
from .news import News
from .obstacles import Activity, Obstacles
from .turn import Turn
from .watches import Watches

_CLAIM_LIMIT = 100
# A younger claim may already have a thread. If it were cancelled, that would block the thread for a TTL.
_CLAIM_GRACE = 0.5
_SHUTDOWN_SECONDS = 5.0
_DRAIN_SECONDS = 20.0
_SUSPEND_AFTER_SECONDS = 60.0
_MAX_STAYING = 250
_MAX_RETRY_DELAY = 300.0
_OUTAGE = Retry(base_delay=0.5, max_delay=10.0)
_MAX_AGENTS = 64
# In a pool, across all namespaces.
_REPORTS_IN_FLIGHT = 8
_RENEWALS_IN_FLIGHT = 6

_Handler = Callable[[Any], Any]


def _handlers_by_agent(given: _Handler | Mapping[Any, _Handler], options: ServeOptions) -> dict[str | None, _Handler]:
    if isinstance(given, Mapping) and options.get("agent") is not None:
        raise ConfigurationError("a mapping of handlers names its agents; remove the option agent")
    handlers = dict(given) if isinstance(given, Mapping) else {options.get("agent"): given}
    if not 1 <= len(handlers) <= _MAX_AGENTS:
        raise ConfigurationError(f"the mapping has {len(handlers)} handlers; use 1 to {_MAX_AGENTS}")
    for agent, handler in handlers.items():
        if agent is not None:
            checked_name("agent", agent)
        if not callable(handler):
            raise ConfigurationError(f"the handler is {handler!r}; pass a function")
    return handlers


def _suspend_after_seconds(options: ServeOptions) -> float | None:
    variable = "AGENTSTATE_SUSPEND_AFTER_SECONDS"
    seconds = checked_seconds("suspend_after_seconds", options.get("suspend_after_seconds"))
    if seconds is None and (text := os.environ.get(variable, "").strip()):
        try:
            seconds = checked_seconds(variable, float(text))
        except ValueError:
            raise ConfigurationError(f"{variable} is {text!r}; use 0 seconds to 100 years") from None
    return seconds


def _version_of(options: ServeOptions) -> str | None:
    version = options.get("version")
    if version is None:
        version = os.environ.get("AGENTSTATE_WORKER_VERSION", "").strip() or None
    return None if version is None else checked_name("version", version)


class Worker:
    def __init__(
        self, routes: Routes, handler: _Handler | Mapping[Any, _Handler], concurrency: int, options: ServeOptions
    ) -> None:
        max_staying = options.get("max_staying", _MAX_STAYING)
        counts = {
            "concurrency": concurrency,
            "max_attempts": options.get("max_attempts", 1),
            "max_staying": max_staying,
        }
        for name, value in counts.items():
            if type(value) is not int or value < 1:
                raise ConfigurationError(f"{name} is {value!r}; use a whole number of 1 or more")
        child_fields({"agent": options.get("agent")})
        self._timeout_seconds = checked_seconds("timeout_seconds", options.get("timeout_seconds"), 0.001)
        self._version = _version_of(options)
        self._retry = checked_policy(options.get("retry"))
        drain_seconds = checked_seconds("drain_seconds", options.get("drain_seconds", _DRAIN_SECONDS)) or 0
        stay_seconds = _suspend_after_seconds(options)
        self._settings = DriverSettings(
            suspend_after_seconds=_SUSPEND_AFTER_SECONDS if stay_seconds is None else stay_seconds,
            replays_displaced=stay_seconds is None,
            drain_seconds=drain_seconds,
            is_loop_ending=self._is_loop_ending,
        )
        self._routes = routes
        self._is_async = routes.is_async
        self._handlers = _handlers_by_agent(handler, options)
        self._options = options
        self._lock = threading.RLock()
        self._timers = Timers(asyncio.get_running_loop() if routes.is_async else None)
        self._turns: dict[str, set[Turn]] = {}
        """By namespace. Only its turns refer to the objects of a namespace, so those end with the last one."""
        self._has_room = Flag()
        self._has_waits = Flag()
        self._ending = Flag()
        self._drained = Flag()
        """Set when the running effects of a stopped worker have finished."""
        self._report_gate = Gate(routes.is_async, _REPORTS_IN_FLIGHT) if routes.is_pattern else None
        self._renewal_gate = Gate(routes.is_async, _RENEWALS_IN_FLIGHT) if routes.is_pattern else None
        self._slots = Slots(concurrency, max_staying, self._has_room.set)
        self._news_during_claim: list[tuple[str, int, Callable[[Turn], None]]] | None = None
        """With the keys of their runs and their commit positions. They can overtake the response to the claim."""
        self._claim_started = 0.0
        self._claim_abort = Wait()
        self._has_no_claim = Flag()
        self._error: Exception | None = None
        self._obstacles = Obstacles(routes.ns.name, self._ending)
        self._watches = Watches(routes, self._obstacles)
        self._news: News | None = None
        if routes.is_pattern:
            self._news = News(routes, self._watches.listener, self._lock, self._turns, self._obstacles)
        # News report their own gaps, so a pool can claim at once.
        self._is_watching = routes.is_pattern
        self._sentinel = asyncio.Future[None]() if routes.is_async else None
        """A task waits for it, so it is cancelled before any task can react to the cancellation of all."""
        self._lease_loop = LeaseLoop() if routes.is_async else None
        self._creates_clients = cache(routes.transport.creates_clients)

    async def serve(self, is_stopped: Callable[[], bool] | None = None) -> None:
        """Serves until it is cancelled, or ``is_stopped`` returns true."""
        if self._is_async and not has_special_threads():
            exempt_waiting_threads()
        sources: dict[Activity, Callable[[], Awaitable[None]]] = (
            {"news": partial(self._news.receive, self._off_loop)}
            if self._news
            else {"stops": self._follow_stops, "outcomes": self._listen}
        )
        watching = [Job(self._is_async, self._repeat(*source, self._drained)) for source in sources.items()]
        if self._sentinel:
            watching.append(Job(True, result_of(self._sentinel)))
        claiming = Job(self._is_async, self._repeat("claims", self._claim, self._ending), self._has_no_claim.set)
        try:
            while not (is_stopped and is_stopped()) and not await self._ending.wait(
                self._is_async, 0.1 if is_stopped else None
            ):
                pass
        finally:
            try:
                await self._drain(claiming)
            finally:
                await self._close([*watching, claiming])
        if self._error:
            raise self._error

    def _all_turns(self) -> list[Turn]:
        with self._lock:
            return [turn for turns in self._turns.values() for turn in turns]

    def _is_loop_ending(self) -> bool:
        return self._sentinel is not None and self._sentinel.cancelled()

    async def _claims_ended(self) -> None:
        if self._ending.is_set or self._is_loop_ending():
            await self._has_no_claim.wait(self._is_async, 2 * _CLAIM_GRACE)

    async def _drain(self, claiming: Job) -> None:
        self._ending.set()
        self._has_room.set()
        with self._lock:
            self._slots.end_claim()
            turns = self._all_turns()
            for turn in turns:
                turn.drain()
        await claiming.ended.wait(self._is_async, max(0.0, self._claim_started + _CLAIM_GRACE - time.monotonic()))
        claiming.cancel()
        self._claim_abort.end()
        deadline = time.monotonic() + self._settings.drain_seconds
        for turn in turns:
            await turn.drained.wait(self._is_async, max(0.0, deadline - time.monotonic()))
        self._drained.set()
        deadline = time.monotonic() + _SHUTDOWN_SECONDS
        await self._turns_ended(deadline)
        # The claim may have got a run just before its end, and must pass it on.
        await claiming.ended.wait(self._is_async, _CLAIM_GRACE if turns or self._is_async else 0)
        await self._turns_ended(deadline)

    async def _close(self, jobs: list[Job]) -> None:
        self._drained.set()
        self._has_waits.set()
        for turn in self._all_turns():
            turn.driver.interrupt("shutdown")
        jobs += self._news.close() if self._news else []
        for job in jobs:
            job.cancel()
        self._watches.close()
        try:
            for job in jobs if self._is_async else ():
                await job.ended.wait(True, _CLAIM_GRACE)
        finally:
            if self._lease_loop:
                await self._lease_loop.close(_CLAIM_GRACE)

    async def _turns_ended(self, deadline: float) -> None:
        for turn in self._all_turns():
            await turn.ended.wait(self._is_async, max(0.0, deadline - time.monotonic()))

    async def _repeat(self, activity: Activity, work: Callable[[], Awaitable[None]], until: Flag) -> None:
        """Continues after an outage of the server. Any other error ends the worker, unless a tenant has caused it."""
        failures = 0
        while not until.is_set:
            try:
                await work()
                failures = 0
            except Exception as error:
                is_of_tenant = self._routes.is_pattern and isinstance(error, (CompactedError, ConflictError))
                if not is_transient(error) and not is_of_tenant:
                    if not self._ending.is_set:
                        self._error = error
                    return self._ending.set()
                self._obstacles.warn(activity, error)
                if on_error := self._options.get("on_error"):
                    on_error(error, None)
                await until.wait(self._is_async, backoff(failures := failures + 1, _OUTAGE))

    async def _claim(self) -> None:
        self._has_room.is_set = False
        if self._ending.is_set:
            return
        with self._lock:
            room = self._slots.free
            if room <= 0 and self._routes.is_pattern and not self._ending.is_set:
                self._slots.reserve_for_claim()
            may_wait = room > 0 and self._slots.begin_claim()
        if room <= 0 or not self._is_watching:
            await self._has_room.wait(self._is_async)
            return
        namespaces: set[str] = set()
        try:
            namespaces = await self._claim_runs(room, may_wait)
        finally:
            with self._lock:
                self._slots.end_claim(turn.driver for name in namespaces for turn in self._turns.get(name, ()))

    async def _claim_runs(self, room: int, may_wait: bool) -> set[str]:
        """Starts the claimed runs, and returns their namespaces."""
        self._claim_started = time.monotonic()
        self._news_during_claim = []
        if self._news:
            self._news.begin_claim()
        agents = [*self._handlers]
        options, delay = self._options, in_seconds(self._options.get("retry_delay"))
        claim = {
            "owner": options.get("owner") or f"{socket.gethostname()}-{os.getpid()}",
            "limit": min(room, _CLAIM_LIMIT),
            "ttl": ttl_of({"ttl_seconds": in_seconds(options.get("ttl_seconds", 15)) or 0}),
            # A server of 0.3 refuses ``agents``.
            **({"agent": agents[0]} if len(agents) == 1 else {"agents": agents}),
            "timeout_seconds": self._timeout_seconds,
            **({} if may_wait else {"wait_seconds": 0}),
            "max_attempts": options.get("max_attempts"),
            "retry_delay_ms": None if delay is None else math.ceil(max(0.0, min(delay, _MAX_RETRY_DELAY)) * 1_000),
        }
        abort = None if self._is_async else self._claim_abort
        warn = partial(self._obstacles.warn, "claims")
        takes_suspect = self._slots.suspect is None
        claiming = self._routes.claim(claim, self._watches.listener, takes_suspect, self._timers.alarms, abort, warn)
        runs = await self._off_loop(claiming)
        namespaces = {claimed.run.namespace for claimed in runs}
        with self._lock:
            for claimed in runs:
                self._start(claimed)
            self._news_during_claim = None
            if self._news:
                self._news.end_claim(namespaces)
        return namespaces

    async def _off_loop(self, work: Coroutine[Any, Any, Any]) -> Any:
        return await (
            self._lease_loop.run(work) if self._lease_loop and not self._routes.transport.has_custom_http else work
        )

    def _parts_of(self, namespace: str) -> WorkerParts:
        if turns := self._turns.get(namespace):
            return next(iter(turns)).worker
        outbox = Outbox(self._routes.of(namespace), self._drained, self._lock, self._timers, self._report_gate)
        pattern = self._routes.ns.name if self._routes.is_pattern else None
        return WorkerParts(
            outbox=outbox,
            pattern=pattern,
            slots=self._slots,
            settings=self._settings,
            version=self._version,
            retry=self._retry,
            listen=self._has_waits.set,
            claims_ended=self._claims_ended,
        )

    def _start(self, claimed: ClaimedRun) -> None:
        namespace = claimed.run.namespace
        turn = Turn(claimed, self._parts_of(namespace), self._handlers[claimed.run.agent], self._options)

        def on_end() -> None:
            with self._lock:
                self._slots.acquit(turn.driver)
                self._turns[namespace].remove(turn)
                if not self._turns[namespace]:
                    del self._turns[namespace]
            turn.drained.set()
            turn.ended.set()

        self._turns.setdefault(namespace, set()).add(turn)
        if self._renewal_gate:
            claimed.lease._held.around_renewal = self._renewal_gate.place
        if self._lease_loop and self._routes.transport.has_custom_http and isinstance(claimed.lease, AsyncLease):
            self._lease_loop.stand_by(claimed.lease, self._creates_clients)
        if self._ending.is_set or claimed.is_in_doubt:
            turn.driver.interrupt("shutdown")
        for key, commit_seq, apply in self._news_during_claim or ():
            if claimed.is_affected_by(key, commit_seq):
                apply(turn)
        Job(self._is_async, turn.take(), on_end)

    def _notify(self, key: str, commit_seq: int, apply: Callable[[Turn], None]) -> None:
        with self._lock:
            if self._news_during_claim is not None:
                self._news_during_claim.append((key, commit_seq, apply))
            for turn in self._all_turns():
                if turn.attempt.claimed.is_affected_by(key, commit_seq):
                    apply(turn)

    async def _follow_stops(self) -> None:
        """Claims begin after the first event. A claim never returns a run that was stopped before it."""

        def on_event() -> None:
            if not self._is_watching:
                self._is_watching = True
                self._has_room.set()

        def on_stop(key: str, run: StoredObject) -> None:
            self._timers.call_soon(partial(self._notify, key, run.commit_seq, lambda turn: turn.stop(run)))

        await self._off_loop(self._watches.follow_stops(on_event, on_stop))

    async def _listen(self) -> None:
        """Without this watch, a run continues only after its suspension. The next wait starts the watch again."""

        def on_outcomes(key: str, commit_seq: int, outcomes: Outcomes) -> None:
            self._timers.call_soon(partial(self._notify, key, commit_seq, lambda turn: turn.attempt.receive(outcomes)))

        await self._has_waits.wait(self._is_async)
        try:
            if not self._drained.is_set:
                await self._off_loop(self._watches.follow_outcomes(on_outcomes))
        except Exception as error:
            if is_transient(error) or self._ending.is_set:
                raise
            self._has_waits.is_set = False
            if on_error := self._options.get("on_error"):
                on_error(error, None)
            else:
                problem = "the watch of outcomes has failed; runs continue after their suspension"
                LOG.warning("worker of %r: %s", self._routes.ns.name, problem, exc_info=error)
