"""Lets a thread or a task wait until another wakes it, with the same interface for both."""

from __future__ import annotations

import asyncio
import threading


class Waiter:
    """Lets one thread wait until another wakes it. A wake-up before the wait ends it at once."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._lock.acquire()

    def wake(self) -> None:
        """Ends the current or the next wait."""
        if self._lock.locked():
            self._lock.release()

    async def wait(self, seconds: float | None = None) -> None:
        """Blocks until ``wake``, or until the time is over."""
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
