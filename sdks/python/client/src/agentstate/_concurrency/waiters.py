"""The parts of a transport that differ between threads and asyncio, with the same interface for both."""

from __future__ import annotations

import asyncio
import contextlib
import threading
from collections.abc import Callable, Coroutine
from typing import Any

from .per_loop import PerLoop


class Probes:
    """Verifies the addresses of leaders in threads."""

    def __init__(self, probe: Callable[[Any], None]) -> None:
        self._probe = probe

    def start(self, leader: Any) -> None:
        """Starts a probe."""
        # No thread can start while the interpreter shuts down.
        with contextlib.suppress(RuntimeError):
            threading.Thread(target=self._probe, args=(leader,), name="agentstate-leader", daemon=True).start()

    def close(self) -> None:
        """Does nothing: a thread can't be cancelled, and ends with the timeout of its probe."""


class AsyncProbes:
    """Verifies the addresses of leaders in tasks."""

    def __init__(self, probe: Callable[[Any], Coroutine[Any, Any, None]]) -> None:
        self._probe = probe
        self._tasks: PerLoop[set[asyncio.Task[None]]] = PerLoop(set)

    def start(self, leader: Any) -> None:
        """Starts a probe."""
        task, tasks = asyncio.create_task(self._probe(leader)), self._tasks.get()
        tasks.add(task)
        task.add_done_callback(tasks.discard)

    async def close(self) -> None:
        """Cancels the probes of the running loop."""
        tasks = self._tasks.get()
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


class Waiter:
    """Lets one thread wait until another wakes it. A wake-up before the wait ends it at once."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._lock.acquire()

    def wake(self) -> None:
        """Ends the current or the next wait."""
        if self._lock.locked():
            self._lock.release()

    def wait(self, seconds: float | None = None) -> None:
        """Waits for ``wake``, or until the time is over."""
        self._lock.acquire(timeout=-1 if seconds is None else seconds)


class AsyncWaiter:
    """Lets one task wait until another wakes it. A wake-up before the wait ends it at once."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._woken: asyncio.Future[None] = self._loop.create_future()

    def wake(self) -> None:
        """Ends the current or the next wait."""
        if not self._woken.done() and not self._loop.is_closed():
            self._woken.set_result(None)

    async def wait(self, seconds: float | None = None) -> None:
        """Waits for ``wake``, or until the time is over."""
        timer = None if seconds is None else self._loop.call_later(seconds, self.wake)
        try:
            await self._woken
        finally:
            if timer is not None:
                timer.cancel()
        self._woken = self._loop.create_future()
