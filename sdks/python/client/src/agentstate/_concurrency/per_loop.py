"""Values and tasks that belong to one event loop of one process."""

from __future__ import annotations

import asyncio
import contextlib
import sys
from collections.abc import Callable, Coroutine
from typing import Any, Generic, TypeVar

from .per_process import PerProcess, current_process

Value = TypeVar("Value")


class PerLoop(Generic[Value]):
    """Creates a value for each event loop, on its first use there."""

    def __init__(self, create: Callable[[], Value]) -> None:
        self._create = create
        self._values: PerProcess[dict[asyncio.AbstractEventLoop, Value]] = PerProcess(dict)

    def get(self) -> Value:
        """Returns the value of the running loop."""
        loop, values = asyncio.get_running_loop(), self._values.get()
        if loop not in values:
            for other in list(values):
                if other.is_closed():
                    values.pop(other, None)
            values[loop] = self._create()
        return values[loop]

    def all(self) -> dict[asyncio.AbstractEventLoop, Value]:
        """Returns the values of this process by their loops."""
        return dict(self._values.get())


class Signal:
    """An event that tasks of any loop can wait for. ``asyncio.Event`` is bound to the first loop that waits."""

    def __init__(self) -> None:
        self._is_set = False
        self._waiters: list[tuple[asyncio.AbstractEventLoop, asyncio.Event]] = []

    def set(self) -> None:
        """Ends all current waits in their order, and all later ones."""
        self._is_set = True
        for loop, event in list(self._waiters):
            with contextlib.suppress(RuntimeError):  # The loop is closed.
                loop.call_soon_threadsafe(event.set)

    async def wait(self) -> None:
        """Waits until the signal is set."""
        waiter = asyncio.get_running_loop(), asyncio.Event()
        self._waiters.append(waiter)
        try:
            if not self._is_set:
                await waiter[1].wait()
        finally:
            self._waiters.remove(waiter)


class Background:
    """A task that outlives the call that started it, and possibly its loop."""

    def __init__(self, work: Coroutine[Any, Any, None], name: str) -> None:
        self._process = current_process()
        self._task = asyncio.create_task(work, name=name)

    @property
    def is_stranded(self) -> bool:
        """Whether the task can't finish its work: its loop has ended, or belongs to the parent process."""
        if self._task.done():
            return self._task.cancelled()
        return self._process != current_process() or self._task.get_loop().is_closed()

    async def stop(self) -> None:
        """Cancels the task, and waits for its end if it runs in this loop."""
        if self._task.done() or self.is_stranded:
            return
        loop = self._task.get_loop()
        if loop is not asyncio.get_running_loop():
            with contextlib.suppress(RuntimeError):  # The loop was closed just now.
                loop.call_soon_threadsafe(self._task.cancel)
            return
        self._task.cancel()
        await asyncio.wait({self._task})


async def within(seconds: float, work: Coroutine[Any, Any, Value]) -> Value:
    """Like ``asyncio.wait_for``, which before Python 3.12 ignores a cancellation that coincides with the result.

    Raises the built-in ``TimeoutError``, as sockets do.
    """
    if sys.version_info >= (3, 11):
        async with asyncio.timeout(seconds):
            return await work
    task = asyncio.ensure_future(work)
    try:
        done, _ = await asyncio.wait({task}, timeout=seconds)
    finally:
        if not task.done():
            task.cancel()
            await asyncio.wait({task})
        if not task.cancelled():
            task.exception()  # After a cancellation, the loop would log it as unhandled.
    if not done and task.cancelled():
        raise TimeoutError
    return task.result()


def has_running_loop() -> bool:
    """Whether the caller runs in an event loop."""
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True
