"""A worker's turn on a thread, from the claim of its run until its handler is unwound."""

from __future__ import annotations

import asyncio
import inspect
import threading
import time
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from functools import partial
from typing import Any

from ..._concurrency.runtimes import result_of
from ...errors import ApiError, ConfigurationError, RetryLater
from ...models import StoredObject
from ...options import ServeOptions
from .._attempt.attempt import LOG, Attempt, WorkerParts
from .._attempt.driver import Reason
from .._attempt.scopes import HAS_CONTEXT
from .._fallbacks.default_executor import WAIT_LISTENERS
from .._jobs import Flag, Job
from .._protocol.outbox import is_refused_content
from .._protocol.routes import ClaimedRun
from .._replay.messages import Leave
from .._stored_errors import summary_of
from .._tenancy import FINISHED, in_progress
from ..context import CURRENT, AsyncRunContext, RunContext

# The time that the handler of a stopped run has to save its work. After that, the fence refuses its writes.
_STOP_GRACE_SECONDS = 3.0
# The time for ``finally`` blocks: after ``RunInterrupted`` until the cancellation, and after that until the turn ends.
_UNWIND_GRACE_SECONDS = 3.0
_CANCEL_GRACE_SECONDS = 1.0
# A staying handler can take a slot during a claim. The claimed run waits this long, and is then left to other workers.
_SLOT_WAIT_SECONDS = 0.25
_INTERRUPTIONS: dict[str, Reason] = {"wait": "waits", "hand_over": "shutdown"}


class Turn:
    def __init__(
        self, claimed: ClaimedRun, worker: WorkerParts, handler: Callable[[Any], Any], options: ServeOptions
    ) -> None:
        """The caller holds the lock."""
        self.attempt = Attempt(claimed, worker, self._report)
        self.driver = self.attempt.driver
        self.drained = Flag()
        """Set when the attempt starts and awaits no more work."""
        self.ended = Flag()
        self.is_draining = False
        self.worker = worker
        self._is_async = worker.outbox.routes.is_async
        self._lease = claimed.lease
        self._handler = handler
        self._options = options
        self._job: Job | None = None
        self._has_slot = Flag()
        if claimed.is_suspect:
            worker.slots.suspect = self.driver
        worker.slots.admit(self.driver, self._has_slot.set)
        self._lease._held.on_end = self._on_lease_end

    def stop(self, run: StoredObject) -> None:
        """A child that a retry can continue first gets time for its running effect, until that result is stored."""
        body = run.body if isinstance(run.body, dict) else {}
        if body.get("status") == "failed":
            self.attempt.spans.fail_run(str(body.get("error")))
        interrupt = partial(self.driver.interrupt, "stopped")
        if body.get("kept") is True and any(scope.effect for scope in self.driver.scopes.running):
            self.worker.outbox.timers.call_later(_STOP_GRACE_SECONDS, interrupt)
        else:
            interrupt()

    def drain(self) -> None:
        """Lets the work under way finish, and then closes the attempt."""
        self.is_draining = True
        if self._job:
            self.driver.send(Leave())
        else:
            self.driver.interrupt("shutdown")

    async def take(self) -> None:
        attempt = self.attempt
        driver = self.driver
        end: Mapping[str, Any] = {"type": "decline"}
        outcome = "lost"
        try:
            if not driver.is_closed and await self._has_slot.wait(self._is_async, _SLOT_WAIT_SECONDS):
                await attempt.load()
                end = end if driver.is_closed else await self._handle()
            self.drained.set()
            if driver.reason == "lost":
                cause = attempt.reports.failure or self._lease._held.lost
                raise cause or RuntimeError("the lease has expired, or the handler has released it")
            if end["type"] in ("done", "fail"):
                # Before the report, because a write can be refused before the response to that report arrives.
                FINISHED.add(self._lease)
            outcome = (await self._report_end(end))["type"]
        except Exception as error:
            FINISHED.discard(self._lease)
            # A run that was terminated or has timed out has already ended.
            if driver.reason != "stopped":
                self._report("this worker could not continue it", error)
        finally:
            attempt.spans.end("stopped" if driver.reason == "stopped" else outcome)
            await self._leave(_INTERRUPTIONS.get(end["type"], "ended"))

    async def _report_end(self, end: Mapping[str, Any]) -> Mapping[str, Any]:
        """Returns the end that the server has accepted."""
        try:
            await self.attempt.report(end)
        except ApiError as error:
            if not is_refused_content(error):
                raise
            end = self._failure(error)
            await self.attempt.report(end)
        return end

    async def _handle(self) -> Mapping[str, Any]:
        """Runs the handler, and returns the end of the attempt."""
        driver = self.driver
        self.attempt.spans.begin()
        with self.attempt.lock:
            self._job = Job(self._is_async, self._call())
        try:
            await driver.closed.wait(self._is_async)
        except asyncio.CancelledError:
            # At its end, ``asyncio.run`` cancels all tasks at once.
            driver.interrupt("shutdown")
        closing = driver.closing
        is_final = closing.as_ not in ("suspension", "handover") if closing else driver.reason == "stopped"
        self.attempt.unread.report_all(is_final)
        if not closing:
            self._cancel()
            driver.interrupt_calls()
            await self._unwinds(_STOP_GRACE_SECONDS if driver.reason == "stopped" else _CANCEL_GRACE_SECONDS)
            return {"type": "hand_over"}
        working = driver.interrupt_strays("waits" if closing.as_ == "suspension" else "ended")
        await self._are_set((scope.ended for scope in working), self.worker.settings.drain_seconds)
        with self.attempt.lock:
            end = self.attempt.end_of(closing)
        if closing.delay_ms is not None and self.attempt.error is not None:
            self._report("its waits stay open, and it is replayed after this error", self.attempt.error)
        return self._failure(end) if isinstance(end, BaseException) else end

    async def _call(self) -> None:
        attempt = self.attempt
        CURRENT.set(context := AsyncRunContext(attempt) if self._is_async else RunContext(attempt))
        HAS_CONTEXT.set(True)
        WAIT_LISTENERS.set(attempt.waits.listeners)
        self.driver.main_thread = threading.get_ident()
        try:
            attempt.spans.enter()
            self.driver.raise_if_interrupted()
            with in_progress(context):
                output = self._handler(context)
                if inspect.iscoroutine(output) and not self._is_async:
                    output.close()
                    raise ConfigurationError("the handler is a coroutine; use an AsyncClient")
                result = attempt.captured(await result_of(output))
            if attempt.unawaited:
                # A task that the handler has just created for a call begins in the next iteration.
                await asyncio.sleep(0)
        except BaseException as error:
            attempt.finish(None, error)
        else:
            attempt.finish(result, None)

    async def _leave(self, reason: Reason) -> None:
        self.drained.set()
        with self.attempt.lock:
            self.driver.interrupt(reason)
            self.attempt.stay.clear_timers()
            self.worker.slots.release(self.driver)
        # The end has released the lease. After an error, a release would let the next claim repeat it at once.
        self._lease._held.expire()
        self._lease._held.on_end = lambda: None
        with suppress(Exception):
            await result_of(self._lease.release())
        if self.driver.closing:
            await self._unwind()

    async def _unwind(self) -> None:
        """A cancellation would cut off the ``finally`` blocks of code that has got ``RunInterrupted``, so it waits."""
        calls = self.driver.interrupt_calls()
        interrupted = {scope for call in calls for scope in call.scopes}
        for scope in self.driver.scopes.running:
            if scope not in interrupted:
                scope.cancel()
        if (calls or self.driver.has_raised) and await self._unwinds(_UNWIND_GRACE_SECONDS):
            return
        if self.driver.reason == "waits" and not await self._unwinds(0):
            self.attempt.warn(
                "it was suspended while its handler worked; "
                "keep slow work within once or hold, or raise suspend_after_seconds"
            )
        self._cancel()
        await self._unwinds(_CANCEL_GRACE_SECONDS)

    def _cancel(self) -> None:
        if self._job:
            self._job.cancel()
        for scope in self.driver.scopes.running:
            scope.cancel()

    async def _unwinds(self, seconds: float) -> bool:
        """Returns whether the handler and its functions end in time."""
        assert self._job
        return await self._are_set([self._job.ended, *(scope.ended for scope in self.driver.scopes.running)], seconds)

    async def _are_set(self, flags: Iterable[Flag], seconds: float) -> bool:
        deadline = time.monotonic() + seconds
        return all([await flag.wait(self._is_async, max(0.0, deadline - time.monotonic())) for flag in flags])

    def _on_lease_end(self) -> None:
        """The end of a closed attempt releases the lease, so a renewal can fail before its response arrives."""
        if not self.driver.is_closed:
            self.driver.interrupt("lost")

    def _failure(self, error: BaseException) -> Mapping[str, Any]:
        self._report(f"attempt {self.attempt.claimed.run.attempts} failed", error)
        self.attempt.spans.fail(error)
        return self.attempt.failure(error)

    def _report(self, problem: str, error: BaseException) -> None:
        run = self.attempt.claimed.run
        if on_error := self._options.get("on_error"):
            on_error(error, run.id)
        elif isinstance(error, RetryLater):
            # The handler has requested this, so a traceback would suggest a bug.
            cause = "" if error.__cause__ is None else f" ({summary_of(error.__cause__)})"
            LOG.warning("run %r in %r: %s: %s%s", run.id, run.namespace, problem, error, cause)
        else:
            LOG.warning("run %r in %r: %s", run.id, run.namespace, problem, exc_info=error)
