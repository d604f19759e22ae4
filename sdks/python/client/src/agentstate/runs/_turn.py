"""A worker's turn on a thread, from the claim of its queue to the release of its lease."""

from __future__ import annotations

import asyncio
import inspect
import logging
import time
import traceback
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Any

from .._calls import json_of
from .._concurrency.runtimes import result_of
from .._retries.attempts import backoff
from ..errors import (
    ConfigurationError,
    ConflictError,
    InvalidRequestError,
    PayloadTooLargeError,
    PreconditionFailedError,
)
from ..lease import AsyncClaimed, Claimed
from ..options import Retry, ServeOptions
from ._attempt import Attempt, Reason
from ._format import Operation, StoredRun, queue_state, run_id
from ._jobs import Job
from ._store import Store
from .context import CURRENT, AsyncRunContext, RunContext

# Seconds that an interrupted handler has to save its work. After that, the fence refuses its writes.
_STOP_GRACE = 3.0
_HANDOVER_GRACE = 1.0
_LEASE_CHECK_SECONDS = 0.25
_MAX_RETRY_DELAY = 300.0
_ERROR_CHARACTERS = 16_384
_LOG = logging.getLogger("agentstate")


class Turn:
    def __init__(
        self, store: Store, claimed: Claimed | AsyncClaimed, handler: Callable[[Any], Any], options: ServeOptions
    ) -> None:
        self._store = store.fenced_by(claimed.lease)
        self._queue = claimed.object
        self._lease = claimed.lease
        self._handler = handler
        self._options = options
        self._max_attempts = options.get("max_attempts", 5)
        self._claimed = time.monotonic()
        self._attempt: Attempt | None = None
        self._reason: Reason | None = None
        self.run_id: str = self._queue.body["runs"][0]

    def interrupt(self, reason: Reason) -> None:
        self._reason = self._reason or reason
        if self._attempt:
            self._attempt.interrupt(reason)

    async def take(self) -> None:
        try:
            if self._reason != "shutdown":
                await self._advance()
        except Exception as error:
            # After a release, the next claim would repeat the error at once.
            self._lease._held.expire()
            self._report("this worker could not continue it", error)
        finally:
            # If this fails, the lease expires on its own.
            with suppress(Exception):
                await result_of(self._lease.release())

    async def _advance(self) -> None:
        store, thread = self._store, self._queue.body["thread"]
        stored = await store.read(run_id(self.run_id))
        if stored is None or (run := StoredRun(stored)).thread != thread:
            return await store.dequeue(thread, self.run_id, self._queue)
        if run.is_finished:
            return await store.clean_up(run, self._queue)
        self._attempt = attempt = Attempt(store, run, self._lease)
        try:
            await self._continue(attempt)
        except ConflictError:
            # A client may have stopped the run, and closed its stream.
            if not (run := await store.get(run.id)).is_finished or not self._lease.is_held:
                raise
            await store.clean_up(run)

    async def _continue(self, attempt: Attempt) -> None:
        store = self._store
        await attempt.open()
        if attempt.run.status != "waiting":
            try:
                await self._run(attempt)
            except (PayloadTooLargeError, InvalidRequestError) as error:
                # Otherwise a run without room for its own state would block its thread indefinitely.
                fields: dict[str, Any] = {"status": "failed", "error": str(error), "input": None, "answers": []}
                attempt.run = await store.update(attempt.run, lambda run: [run.change(fields)])
        run = attempt.run
        if run.is_finished:
            # An interrupted handler may have stored a result without its response.
            await store.clean_up(run, self._queue, [*attempt.results] if run.status == "done" else None)
        elif run.status == "waiting":
            await attempt.announce()
            unanswered = {"op": "check", "id": run.stored.id, "if_match": run.stored.commit_seq}
            with suppress(PreconditionFailedError):
                await result_of(store.ns.batch([unanswered, queue_state(run.thread, "waiting")]))

    async def _run(self, attempt: Attempt) -> None:
        attempt.run = await self._store.update(attempt.run, self._start)
        if attempt.run.status != "running":
            return
        fields = await self._handle(attempt)
        if attempt.reason == "lost":
            raise self._lease._held.lost or RuntimeError("the lease has expired, or the handler has released it")
        try:
            attempt.run = await self._store.update(attempt.run, lambda run: self._end(run, fields))
        except (PayloadTooLargeError, InvalidRequestError) as error:
            fields = self._failure(attempt.run, error)
            attempt.run = await self._store.update(attempt.run, lambda run: self._end(run, fields))

    def _start(self, run: StoredRun) -> Sequence[Operation]:
        if run.is_finished:
            return []
        if run.is_stopping:
            return [run.change({"status": "stopped"})]
        failures, fields = run.body["failures"], dict[str, Any]()
        if run.status == "running":
            failures += 1
            fields = {"failures": failures, "error": f"the worker {run.body['worker']} died or lost its lease"}
            if failures >= self._max_attempts:
                return [run.change({**fields, "status": "failed"})]
        started = {"status": "running", "attempts": failures + 1, "worker": self._lease.owner, "interrupted": True}
        return [run.change({**fields, **started})]

    async def _handle(self, attempt: Attempt) -> Mapping[str, Any]:
        """Runs the handler, and returns the new fields of the run."""
        is_async, outcome = self._store.is_async, dict[str, Any]()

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

        if self._reason:
            attempt.interrupt(self._reason)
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
            return {"status": "queued"}
        if "error" in outcome and not attempt.questions:
            return self._failure(attempt.run, outcome["error"])
        await attempt.restart()
        if attempt.questions:
            questions = [{"id": id, "data": data} for id, data in attempt.questions.items()]
            return {"status": "waiting", "questions": questions, "interrupted": False}
        return {"status": "done", "output": outcome["output"], "error": None}

    def _failure(self, run: StoredRun, error: BaseException) -> Mapping[str, Any]:
        failures = run.body["failures"] + 1
        self._report(f"attempt {failures} failed", error)
        text = "".join(traceback.format_exception(error))[-_ERROR_CHARACTERS:]
        return {"status": "queued" if failures < self._max_attempts else "failed", "failures": failures, "error": text}

    def _end(self, run: StoredRun, fields: Mapping[str, Any]) -> Sequence[Operation]:
        if run.is_stopping and fields["status"] != "done":
            return [run.change({"status": "stopped"})]
        if fields["status"] != "queued" or "failures" not in fields:
            return [run.change(fields)]
        retry = Retry(base_delay=self._options.get("retry_delay", 1.0), max_delay=_MAX_RETRY_DELAY)
        delay = time.monotonic() - self._claimed + backoff(fields["failures"], retry)
        # The server's clock decides when a queue is due, so this doesn't use the clock of the worker.
        due = datetime.fromisoformat(self._queue.ts.replace("Z", "+00:00")) + timedelta(seconds=delay)
        return [run.change(fields), queue_state(run.thread, "ready", due.isoformat())]

    def _report(self, problem: str, error: BaseException) -> None:
        if on_error := self._options.get("on_error"):
            on_error(error, self.run_id)
        else:
            _LOG.warning("run %r: %s", self.run_id, problem, exc_info=error)
