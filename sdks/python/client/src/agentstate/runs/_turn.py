"""A worker's turn on a thread, from the claim of its run to the report that ends the attempt."""

from __future__ import annotations

import asyncio
import inspect
import logging
import traceback
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from .._calls import json_of
from .._concurrency.runtimes import result_of
from ..errors import ApiError, ConfigurationError, RunFailed
from ..options import ServeOptions
from ._attempt import Attempt
from ._jobs import Job
from ._outbox import is_refused_content
from .context import CURRENT, AsyncRunContext, RunContext

# Seconds that an interrupted handler has to save its work. After that, the fence refuses its writes.
_STOP_GRACE = 3.0
_HANDOVER_GRACE = 1.0
_LEASE_CHECK_SECONDS = 0.25
_ERROR_CHARACTERS = 16_384
_LOG = logging.getLogger("agentstate")


class Turn:
    def __init__(self, attempt: Attempt, handler: Callable[[Any], Any], options: ServeOptions) -> None:
        self.attempt = attempt
        self._lease = attempt.claimed.lease
        self._handler = handler
        self._options = options

    async def take(self) -> None:
        attempt, reports = self.attempt, self.attempt.reports
        try:
            await attempt.load()
            end = {"type": "decline"} if attempt.reason else await self._handle()
            if attempt.reason == "lost":
                cause = reports.failure or self._lease._held.lost
                raise cause or RuntimeError("the lease has expired, or the handler has released it")
            try:
                await reports.stored(reports.end(end))
            except ApiError as error:
                if not is_refused_content(error):
                    raise
                await reports.stored(reports.end(self._failure(error)))
        except Exception as error:
            # A run whose thread was terminated has already ended.
            if attempt.reason != "stopped":
                self._report("this worker could not continue it", error)
        finally:
            # The end has released the lease. After an error, a release would let the next claim repeat it at once.
            self._lease._held.expire()
            with suppress(Exception):
                await result_of(self._lease.release())

    async def _handle(self) -> Mapping[str, Any]:
        """Runs the handler, and returns the end of the attempt."""
        attempt, outcome = self.attempt, dict[str, Any]()
        is_async = attempt.routes.is_async

        async def call() -> None:
            CURRENT.set(context := AsyncRunContext(attempt) if is_async else RunContext(attempt))
            try:
                attempt.raise_if_interrupted()
                output = self._handler(context)
                if inspect.iscoroutine(output) and not is_async:
                    output.close()
                    raise ConfigurationError("the handler is a coroutine; use an AsyncClient")
                output = await result_of(output)
                json_of(output)
                # A handler that catches its cancellation may have stopped halfway.
                if not attempt.reason:
                    outcome["output"] = output
            except BaseException as error:
                outcome["error"] = error

        job = Job(is_async, call(), attempt.over.set)
        try:
            while not await attempt.over.wait(_LEASE_CHECK_SECONDS):
                if not self._lease.is_held:
                    attempt.interrupt("lost")
        except asyncio.CancelledError:
            # At its end, ``asyncio.run`` cancels all tasks at once.
            attempt.interrupt("shutdown")
        job.cancel()
        await job.ended.wait(_STOP_GRACE if attempt.reason == "stopped" else _HANDOVER_GRACE)
        attempt.interrupt("ended")
        if attempt.reason != "ended" and "output" not in outcome:
            return {"type": "hand_over"}
        if "error" in outcome and not attempt.questions:
            return self._failure(outcome["error"])
        attempt.restart()
        if attempt.questions:
            return {"type": "wait", "questions": [{"id": id, "data": data} for id, data in attempt.questions.items()]}
        return {"type": "done", "output": outcome["output"]}

    def _failure(self, error: BaseException) -> Mapping[str, Any]:
        self._report(f"attempt {self.attempt.claimed.run.attempts} failed", error)
        # The server counts UTF-16 code units and keeps the beginning, but a traceback ends with its message.
        text = "".join(traceback.format_exception(error)).encode("utf-16-le", "replace")[-2 * _ERROR_CHARACTERS :]
        # A full namespace would refuse the same write again, after its work was repeated.
        is_full = self.attempt.has_lost_result or (isinstance(error, ApiError) and error.code == "quota_exceeded")
        is_final = is_full or isinstance(error, RunFailed)
        return {"type": "fail" if is_final else "retry", "error": text.decode("utf-16-le", "ignore")}

    def _report(self, problem: str, error: BaseException) -> None:
        id = self.attempt.claimed.run.id
        if on_error := self._options.get("on_error"):
            on_error(error, id)
        else:
            _LOG.warning("run %r: %s", id, problem, exc_info=error)
