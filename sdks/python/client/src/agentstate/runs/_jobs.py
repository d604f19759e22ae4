"""Concurrent work with one interface: threads for ``Client``, and tasks for ``AsyncClient``."""

from __future__ import annotations

import asyncio
import contextvars
import threading
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Any

from .._concurrency.per_loop import within
from .._concurrency.runtimes import complete

# The event loop keeps only weak references to its tasks.
_TASKS: set[asyncio.Task[None]] = set()


class Flag:
    """An event of threads or of tasks."""

    def __init__(self, is_async: bool) -> None:
        self.event = asyncio.Event() if is_async else threading.Event()

    def set(self) -> None:
        self.event.set()

    async def wait(self, seconds: float | None = None) -> bool:
        """Returns whether the flag was set in time."""
        if isinstance(self.event, threading.Event):
            return self.event.wait(seconds)
        if not self.event.is_set():
            with suppress(TimeoutError):
                await (self.event.wait() if seconds is None else within(seconds, self.event.wait()))
        return self.event.is_set()


class Job:
    """Work in the background, which handles its own errors."""

    def __init__(
        self, is_async: bool, work: Coroutine[Any, Any, None], on_end: Callable[[], None] = lambda: None
    ) -> None:
        self.ended = Flag(is_async)
        self._task = asyncio.create_task(work) if is_async else None

        def end(_: object = None) -> None:
            self.ended.set()
            on_end()

        def run() -> None:
            try:
                complete(work)
            finally:
                end()

        if self._task:
            _TASKS.add(self._task)
            self._task.add_done_callback(_TASKS.discard)
            self._task.add_done_callback(end)
        else:
            context = contextvars.copy_context()
            threading.Thread(target=context.run, args=[run], name="agentstate-runs", daemon=True).start()

    def cancel(self) -> None:
        """Has no effect on a thread."""
        if self._task:
            self._task.cancel()


class Timers:
    """Calls functions in an event loop or, without one, in threads. Any thread can use it."""

    def __init__(self, loop: asyncio.AbstractEventLoop | None) -> None:
        self._loop = loop
        self._thread = threading.get_ident()

    def call_soon(self, function: Callable[[], object]) -> None:
        """Without a loop, it calls the function at once."""
        if self._loop is None:
            function()
        elif threading.get_ident() == self._thread:
            self._loop.call_soon(function)
        else:
            self._loop.call_soon_threadsafe(function)

    def call_later(self, seconds: float, function: Callable[[], None]) -> None:
        if self._loop is None:
            timer = threading.Timer(seconds, function)
            timer.name, timer.daemon = "agentstate-runs", True
            timer.start()
        else:
            self.call_soon(partial(self._loop.call_later, seconds, function))


@asynccontextmanager
async def holding(lock: asyncio.Lock | threading.Lock) -> AsyncIterator[None]:
    acquired = lock.acquire()
    if not isinstance(acquired, bool):
        await acquired
    try:
        yield
    finally:
        lock.release()


async def each(source: Any) -> AsyncGenerator[Any, None]:
    """Iterates over a watch of either client."""
    if hasattr(source, "__aiter__"):
        async for item in source:
            yield item
    else:
        for item in source:
            yield item
