"""Workers: they claim tasks and run a handler for each, until they are stopped or cancelled."""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from typing import Any, TypeVar

from .._concurrency.runtimes import complete
from .._input.conditions import check_filter
from .._retries.attempts import backoff, is_transient
from ..errors import ConfigurationError
from ..lease import AsyncClaimed, AsyncLease, Claimed, Lease
from ..models import StoredObject
from ..options import ClaimOptions, Retry, WorkOptions
from .run import TaskNamespace, TaskRun

Value = TypeVar("Value")

# Shorter than the idle timeout of most proxies.
_WAIT = 50.0
# A blocking worker can only stop between two waits.
_STOPPABLE_WAIT = 2.0
_CANCEL_INTERVAL = 0.1
# Seconds that a cancelled worker gives its handler to clean up, and then its last writes to complete.
_GRACE = 2.0
# A younger claim may already have a task. If it were cancelled, that would use up an attempt and block it for a TTL.
_CLAIM_GRACE = 0.5
_OUTAGE = Retry(base_delay=0.5, max_delay=10.0)
# A handler that writes its task without the lease replaces it in every run, which must not be a tight loop.
_REPLACED = Retry(base_delay=0.002, max_delay=1.0)

WorkResult = Mapping[str, Any] | Sequence[Mapping[str, Any]] | None
"""The result of a handler: a merge patch for the task, a list of batch operations, or ``None`` to delete the task."""

_Handler = Callable[[StoredObject, Lease], WorkResult]
_AsyncHandler = Callable[[StoredObject, AsyncLease], Awaitable[WorkResult]]


class _Claims:
    """The options of a worker's claims, and the delays between them. Both clients share it."""

    def __init__(self, options: WorkOptions, seconds: float) -> None:
        self._on_error = options.get("on_error")
        self._failures = 0
        self._replaced = 0
        self.options: ClaimOptions = {"wait": seconds}
        if "filter" in options:
            check_filter(options["filter"])
            self.options["filter"] = options["filter"]
        if "ttl_seconds" in options:
            self.options["ttl_seconds"] = options["ttl_seconds"]
        if "owner" in options:
            self.options["owner"] = options["owner"]

    def pause_after_error(self, error: Exception) -> float:
        """Returns the seconds until the next claim. Raises the error if it would only be repeated."""
        if not is_transient(error):
            raise error
        if self._on_error is not None:
            self._on_error(error, None)
        self._failures += 1
        return backoff(self._failures, _OUTAGE)

    def pause_after(self, runs: Sequence[TaskRun]) -> float:
        """Returns the seconds until the next claim, after the tasks of the last one."""
        self._failures = 0
        self._replaced = self._replaced + 1 if any(run.is_replaced for run in runs) else 0
        return backoff(self._replaced, _REPLACED) if self._replaced else 0.0


def work(ns: TaskNamespace, handler: _Handler, stop: threading.Event | None, options: WorkOptions) -> None:
    """Processes tasks, one at a time, until ``stop`` is set."""
    claims = _Claims(options, _WAIT if stop is None else _STOPPABLE_WAIT)
    stop = stop or threading.Event()
    while not stop.is_set():
        try:
            claimed = ns.claim(**claims.options)
        except Exception as error:
            stop.wait(claims.pause_after_error(error))
            continue
        if not stop.is_set():
            stop.wait(claims.pause_after([_process(ns, handler, one, options) for one in claimed]))
            continue
        for one in claimed:
            complete(TaskRun(ns, one, options).give_back())


def _process(ns: TaskNamespace, handler: _Handler, claimed: Claimed, options: WorkOptions) -> TaskRun:
    run = TaskRun(ns, claimed, options)
    try:
        complete(run.begin())
        result = handler(run.task, claimed.lease)
    except KeyboardInterrupt:
        complete(run.give_back())
        raise
    # A handler that calls ``asyncio.run`` can raise a ``CancelledError``.
    except (Exception, asyncio.CancelledError) as error:
        complete(run.fail(error))
    else:
        complete(run.succeed(result))
    finally:
        claimed.lease.release()
    return run


async def work_async(ns: TaskNamespace, handler: _AsyncHandler, concurrency: int, options: WorkOptions) -> None:
    """Processes tasks until it is cancelled."""
    if concurrency < 1:
        raise ConfigurationError(f"concurrency is {concurrency}; use 1 or more")
    workers = [asyncio.ensure_future(_run_async(ns, handler, options)) for _ in range(concurrency)]
    try:
        # Unlike ``gather``, this doesn't cancel the workers. A second cancellation would interrupt their last writes.
        done, _ = await asyncio.wait(workers, return_when=asyncio.FIRST_COMPLETED)
        done.pop().result()
    finally:
        for worker in workers:
            worker.cancel()
        await asyncio.gather(*workers, return_exceptions=True)


async def _run_async(ns: TaskNamespace, handler: _AsyncHandler, options: WorkOptions) -> None:
    """Requests and handlers run in tasks of their own, so that they can neither swallow nor cause its cancellation."""
    claims = _Claims(options, _WAIT)
    while True:
        claiming = asyncio.ensure_future(ns.claim(**claims.options))
        try:
            claimed = await _result(claiming, _CLAIM_GRACE, time.monotonic())
        except asyncio.CancelledError:
            if claiming.done() and not claiming.cancelled() and claiming.exception() is None:
                for one in claiming.result():
                    await _last_writes(TaskRun(ns, one, options).give_back())
            raise
        except Exception as error:
            await asyncio.sleep(claims.pause_after_error(error))
        else:
            runs = [await _process_async(ns, handler, one, options) for one in claimed]
            await asyncio.sleep(claims.pause_after(runs))


async def _process_async(
    ns: TaskNamespace, handler: _AsyncHandler, claimed: AsyncClaimed, options: WorkOptions
) -> TaskRun:
    run, lease = TaskRun(ns, claimed, options), claimed.lease

    async def handle() -> WorkResult:
        await run.begin()
        return await handler(run.task, lease)

    running = asyncio.ensure_future(handle())
    lost = asyncio.ensure_future(lease.wait_lost())
    try:
        await asyncio.wait({running, lost}, return_when=asyncio.FIRST_COMPLETED)
    except asyncio.CancelledError:
        # The result of a handler that catches its cancellation doesn't count: it may have stopped halfway.
        has_outcome = running.done() and not running.cancelled()
        try:
            await _cancel(running, _GRACE)
        finally:
            await _last_writes(_outcome(run, running) if has_outcome else run.give_back())
        raise
    finally:
        lost.cancel()
    try:
        await _cancel(running, _GRACE)
    finally:
        ending = _outcome(run, running) if lease.is_held else run.fail(_reason(lease))
        await _result(asyncio.ensure_future(ending), _GRACE)
    return run


def _outcome(run: TaskRun, running: asyncio.Future[WorkResult]) -> Coroutine[Any, Any, None]:
    if not running.done() or running.cancelled():
        return run.fail(RuntimeError("the handler was cancelled"))
    error = running.exception()
    return run.succeed(running.result()) if error is None else run.fail(error)


def _reason(lease: AsyncLease) -> BaseException:
    return lease._held.lost or RuntimeError("the handler has released the lease")


async def _result(task: asyncio.Future[Value], grace: float, since: float | None = None) -> Value:
    """Waits for a request. If the caller is cancelled, the request has ``grace`` seconds from ``since`` or then."""
    try:
        await asyncio.wait({task})
    except asyncio.CancelledError:
        await _end(task, grace if since is None else since + grace - time.monotonic())
        raise
    return task.result()


async def _last_writes(writes: Coroutine[Any, Any, None]) -> None:
    await _end(asyncio.ensure_future(writes), _GRACE)


async def _end(task: asyncio.Future[Any], grace: float) -> None:
    try:
        if grace > 0:
            await asyncio.wait({task}, timeout=grace)
    finally:
        await _cancel(task, _CANCEL_INTERVAL)


async def _cancel(task: asyncio.Future[Any], interval: float) -> None:
    """Cancels a task until it ends. Before Python 3.12, ``asyncio.wait_for`` can swallow a cancellation."""
    while task.cancel():
        await asyncio.wait({task}, timeout=interval)
    if not task.cancelled():
        task.exception()  # Otherwise asyncio logs it as unhandled.
