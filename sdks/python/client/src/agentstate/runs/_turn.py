"""A worker's turn on a thread, from the claim of its run to the report that ends the attempt."""

from __future__ import annotations

import asyncio
import inspect
import math
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from .._concurrency.runtimes import result_of
from ..errors import ApiError, ConfigurationError
from ..options import ServeOptions
from ._activity import HAS_CONTEXT, settle_seconds
from ._attempt import LOG, Attempt
from ._jobs import Job, caller, pause
from ._outbox import is_refused_content
from ._trace import continue_trace
from .context import CURRENT, AsyncRunContext, RunContext

DRAIN_SECONDS = 20.0
# Seconds that an interrupted handler has to save its work. After that, the fence refuses its writes.
_STOP_GRACE = 3.0
_HANDOVER_GRACE = 1.0
_LEASE_CHECK_SECONDS = 0.25


class Turn:
    def __init__(self, attempt: Attempt, handler: Callable[[Any], Any], options: ServeOptions) -> None:
        self.attempt = attempt
        self.activity = attempt.activity
        self._is_async = attempt.routes.is_async
        self._lease = attempt.claimed.lease
        self._handler = handler
        self._options = options

    async def take(self) -> None:
        activity, reports = self.activity, self.attempt.reports
        try:
            await self.attempt.load()
            end = {"type": "decline"} if activity.ending else await self._handle()
            if activity.reason == "lost":
                cause = reports.failure or self._lease._held.lost
                raise cause or RuntimeError("the lease has expired, or the handler has released it")
            try:
                await reports.stored(self._is_async, reports.end(end))
            except ApiError as error:
                if not is_refused_content(error):
                    raise
                await reports.stored(self._is_async, reports.end(self._failure(error)))
        except Exception as error:
            # A run that was terminated or has timed out has already ended.
            if activity.reason != "stopped":
                self._report("this worker could not continue it", error)
        finally:
            # The end has released the lease. After an error, a release would let the next claim repeat it at once.
            self._lease._held.expire()
            with suppress(Exception):
                await result_of(self._lease.release())

    async def _handle(self) -> Mapping[str, Any]:
        """Runs the handler, and returns the end of the attempt."""
        activity, is_async, outcome = self.activity, self._is_async, dict[str, Any]()
        job = Job(is_async, self._call(outcome), activity.changed.set)
        try:
            await self._until_settled(job)
        except asyncio.CancelledError:
            # At its end, ``asyncio.run`` cancels all tasks at once.
            activity.interrupt("shutdown")
            if isinstance(outcome.get("error"), asyncio.CancelledError):
                outcome.clear()
        activity.interrupt("ended" if job.ended.is_set else "shutdown")
        job.cancel()
        activity.cancel_effects()
        deadline = time.monotonic() + {"stopped": _STOP_GRACE, "ended": 0}.get(activity.reason or "", _HANDOVER_GRACE)
        while (seconds := deadline - time.monotonic()) > 0 and (activity.scopes or not job.ended.is_set):
            await activity.changed.take(is_async, seconds)
        end = self.attempt.end_of(outcome)
        return self._failure(end) if isinstance(end, BaseException) else end

    async def _call(self, outcome: dict[str, Any]) -> None:
        attempt, activity = self.attempt, self.activity
        CURRENT.set(context := AsyncRunContext(attempt) if self._is_async else RunContext(attempt))
        HAS_CONTEXT.set(True)
        activity.main = caller(self._is_async)
        continue_trace(attempt.claimed.fields["trace"])
        try:
            activity.raise_if_interrupted()
            output = self._handler(context)
            if inspect.iscoroutine(output) and not self._is_async:
                output.close()
                raise ConfigurationError("the handler is a coroutine; use an AsyncClient")
            result = {"output": attempt.captured(await result_of(output))}
            attempt.effects.cancel_abandoned()
        except BaseException as error:
            result = {"error": error}
        if not activity.reason:
            outcome.update(result)
        activity.end("ended")

    async def _until_settled(self, job: Job) -> None:
        """Returns when the handler must be interrupted, or it has ended together with its effects."""
        activity, is_async, deadline, was_busy = self.activity, self._is_async, math.inf, False
        while not activity.reason:
            if job.ended.is_set or activity.is_draining:
                deadline = min(deadline, time.monotonic() + self._options.get("drain_seconds", DRAIN_SECONDS))
                if time.monotonic() >= deadline:
                    return
                if not activity.scopes:
                    if was_busy:
                        # The callers of the last effects may be about to return, or to reach their waits.
                        await pause(is_async, settle_seconds(is_async))
                    return
                was_busy = True
            seconds = min(self.attempt.waits.end_if_idle(), deadline - time.monotonic(), _LEASE_CHECK_SECONDS)
            await activity.changed.take(is_async, seconds)
            if not self._lease.is_held:
                activity.interrupt("lost")

    def _failure(self, error: BaseException) -> Mapping[str, Any]:
        self._report(f"attempt {self.attempt.claimed.run.attempts} failed", error)
        return self.attempt.failure(error)

    def _report(self, problem: str, error: BaseException) -> None:
        id = self.attempt.claimed.run.id
        if on_error := self._options.get("on_error"):
            on_error(error, id)
        else:
            LOG.warning("run %r: %s", id, problem, exc_info=error)
