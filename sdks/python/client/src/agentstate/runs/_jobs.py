"""Concurrent work with one interface: threads for ``Client``, and tasks for ``AsyncClient``."""

from __future__ import annotations

import asyncio
import contextvars
import threading
from collections.abc import AsyncGenerator, Callable, Coroutine
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from typing import Any

from .._concurrency.alarms import Alarms
from .._concurrency.per_loop import has_running_loop
from .._concurrency.runtimes import complete, result_of

# The event loop keeps only weak references to its tasks.
_TASKS: set[asyncio.Task[Any]] = set()
_FLAGS = threading.Lock()


class Flag:
    """An event that threads and the tasks of any loop can set and wait for."""

    __slots__ = ("_waiters", "is_set")

    def __init__(self) -> None:
        self.is_set = False
        self._waiters: list[Callable[[], object]] = []

    def set(self) -> None:
        with _FLAGS:
            self.is_set, waiters, self._waiters = True, self._waiters, []
        for wake in waiters:
            wake()

    async def wait(self, is_async: bool, seconds: float | None = None) -> bool:
        """Returns whether the flag was set in time."""
        if self.is_set:
            return True
        waiter: Any = _TaskWaiter() if is_async else threading.Event()
        with _FLAGS:
            self._waiters.append(wake := waiter.set)
        try:
            if not self.is_set:
                await result_of(waiter.wait(seconds))
        finally:
            with _FLAGS, suppress(ValueError):
                self._waiters.remove(wake)
        return self.is_set


class _TaskWaiter:
    def __init__(self) -> None:
        self._loop, self._thread = asyncio.get_running_loop(), threading.get_ident()
        self._future = self._loop.create_future()

    def set(self) -> None:
        if threading.get_ident() != self._thread:
            # The loop may have been closed.
            with suppress(RuntimeError):
                self._loop.call_soon_threadsafe(self.set)
        elif not self._future.done():
            self._future.set_result(None)

    async def wait(self, seconds: float | None) -> None:
        timer = None if seconds is None else self._loop.call_later(seconds, self.set)
        try:
            await self._future
        finally:
            if timer:
                timer.cancel()


def current_caller() -> object:
    """Returns the running task, or else the thread."""
    return asyncio.current_task() if has_running_loop() else threading.current_thread()


def start_task(work: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
    """Starts a task whose error may have no reader."""
    _TASKS.add(task := asyncio.create_task(work))
    for callback in (_TASKS.discard, lambda _: task.cancelled() or task.exception()):
        task.add_done_callback(callback)
    return task


def start_thread(function: Callable[[], None]) -> None:
    context = contextvars.copy_context()
    threading.Thread(target=context.run, args=[function], name="agentstate-runs", daemon=True).start()


async def in_thread(function: Callable[[], Any]) -> Any:
    """Unlike an executor, it has no limit of threads, and a hung function doesn't block the exit of the program."""
    future = Future[Any]()
    ended = Flag()

    def run() -> None:
        try:
            future.set_result(function())
        except BaseException as error:
            future.set_exception(error)
        ended.set()

    start_thread(run)
    await ended.wait(True)
    return future.result()


class Job:
    """Work in the background, which handles its own errors."""

    def __init__(
        self, is_async: bool, work: Coroutine[Any, Any, None], on_end: Callable[[], None] = lambda: None
    ) -> None:
        self.ended = Flag()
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
            start_thread(run)

    def cancel(self) -> None:
        """Has no effect on a thread."""
        if self._task:
            self._task.cancel()


class Timers:
    """Calls functions in an event loop or, without one, in threads. Any thread can use it."""

    def __init__(self, loop: asyncio.AbstractEventLoop | None) -> None:
        self.loop = loop
        self.alarms = Alarms()
        self._thread = threading.get_ident()

    def call_soon(self, function: Callable[[], object]) -> None:
        """Without a loop, it calls the function at once."""
        if self.loop is None:
            function()
        elif self.loop.is_closed():
            return
        elif threading.get_ident() == self._thread:
            self.loop.call_soon(function)
        else:
            self.loop.call_soon_threadsafe(function)

    def call_later(self, seconds: float, function: Callable[[], None]) -> Callable[[], None]:
        """Returns a function that cancels the call, unless that is already due."""
        if (loop := self.loop) is None:
            return self.alarms.set(seconds, function)
        handles: list[asyncio.TimerHandle] = []
        self.call_soon(lambda: handles.append(loop.call_later(seconds, function)))
        return partial(self.call_soon, lambda: handles[0].cancel())


class Alarm:
    """A timer that can be set again. Its callers and its function hold the lock."""

    def __init__(self, timers: Timers, lock: threading.RLock, function: Callable[[], None]) -> None:
        self._timers = timers
        self._lock = lock
        self._function = function
        self._cancel: Callable[[], None] | None = None

    @property
    def is_set(self) -> bool:
        return self._cancel is not None

    def set(self, seconds: float) -> None:
        def ring() -> None:
            with self._lock:
                if self._cancel is cancel:
                    self._cancel = None
                    self._function()

        self.clear()
        cancel = self._cancel = self._timers.call_later(seconds, ring)

    def clear(self) -> None:
        if self._cancel:
            self._cancel()
            self._cancel = None


async def each(source: Any) -> AsyncGenerator[Any, None]:
    """Iterates over a watch of either client."""
    if hasattr(source, "__aiter__"):
        async for item in source:
            yield item
    else:
        for item in source:
            yield item
