"""Lets one coroutine serve both clients.

With the blocking client, each wait blocks its thread. The coroutine therefore never suspends, and needs no event loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import sys
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, TypeVar, cast

from .per_loop import PerLoop, within
from .per_process import PerProcess
from .waiters import AsyncWaiter, Waiter
from .waits import Wait

Value = TypeVar("Value")


def complete(work: Coroutine[Any, Any, Value]) -> Value:
    """Runs a coroutine whose calls all block."""
    try:
        work.send(None)
    except StopIteration as end:
        return cast(Value, end.value)
    raise AssertionError("a call of the blocking client was suspended")


async def result_of(value: Awaitable[Value] | Value) -> Value:
    """Returns the result of a call that is either blocking or asynchronous."""
    return cast(Value, await value if hasattr(value, "__await__") else value)


class Blocking:
    """The runtime of ``Client``."""

    Local = PerProcess
    Waiter = Waiter

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)  # noqa: ASYNC251

    async def within(self, seconds: float, work: Coroutine[Any, Any, Value]) -> Value:
        """A thread can't be cancelled, so it relies on the timeouts of its sockets."""
        return await work

    async def during(self, wait: Wait | None, work: Awaitable[Value]) -> Value:
        """A thread can't be cancelled, so the work lets the wait shut down its socket."""
        return await work

    def start(self, work: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Runs work in the background."""
        self.start_after(0.0, work)

    def start_after(self, seconds: float, work: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Runs work in the background, after a delay."""
        timer = threading.Timer(seconds, lambda: complete(work()))
        timer.name, timer.daemon = "agentstate-background", True
        # No thread can start while the interpreter shuts down.
        with contextlib.suppress(RuntimeError):
            timer.start()


class Asyncio:
    """The runtime of ``AsyncClient``."""

    Local = PerLoop
    Waiter = AsyncWaiter
    sleep = staticmethod(asyncio.sleep)
    within = staticmethod(within)

    def __init__(self) -> None:
        self._tasks: PerLoop[set[asyncio.Task[None]]] = PerLoop(set)

    def start(self, work: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Runs work in the background."""
        task, tasks = asyncio.create_task(work()), self._tasks.get()
        tasks.add(task)
        task.add_done_callback(tasks.discard)

    def start_after(self, seconds: float, work: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Runs work in the background, after a delay. Until then it is no task, so the loop can close at any time."""
        asyncio.get_running_loop().call_later(seconds, self.start, work)

    async def during(self, wait: Wait | None, work: Awaitable[Value]) -> Value:
        """Returns the result of the work. If the wait ends first, cancels the work and raises ``TimeoutError``."""
        if wait is None or (task := asyncio.current_task()) is None:
            return await work
        if sys.version_info >= (3, 11):
            earlier = task.cancelling()
        wait.on_end(task.cancel)
        try:
            return await work
        except asyncio.CancelledError:
            if not wait.is_ended:
                raise
            # As in `asyncio.timeout`, a cancellation by the program takes precedence.
            if sys.version_info >= (3, 11) and task.uncancel() > earlier:
                raise
            raise TimeoutError from None
        finally:
            wait.on_end(lambda: None)

    async def close(self) -> None:
        """Cancels the background work of the running loop."""
        tasks = self._tasks.get()
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


Runtime = Blocking | Asyncio
