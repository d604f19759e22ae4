"""Concurrent work with one interface: threads for ``Client``, and tasks for ``AsyncClient``."""

from __future__ import annotations

import asyncio
import contextvars
import threading
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager, suppress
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
    """Iterates over a stream, a watch or a listing of either client."""
    if hasattr(source, "__aiter__"):
        async for item in source:
            yield item
    else:
        for item in source:
            yield item
