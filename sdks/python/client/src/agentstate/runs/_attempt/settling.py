"""Finds the moment at which a handler has run as far as it can without I/O or timers."""

from __future__ import annotations

import threading
from collections.abc import Callable

from .._jobs import Alarm, Timers

# The iterations of the event loop without a new call. Each level of gather, wait_for or TaskGroup takes up to three.
_SETTLE_ITERATIONS = 24
# Python has no event for a thread that has gone as far as it can. So parallel threads have this long to reach their
# next call, before their handler counts as idle or a replay continues. Sequential steps never wait for it.
_THREAD_SETTLE_SECONDS = 0.05


class Settling:
    """Its callers hold the lock."""

    def __init__(self, timers: Timers, lock: threading.RLock, on_change: Callable[[], None]) -> None:
        self._timers = timers
        self._lock = lock
        self._on_change = on_change
        self._iterations = 0
        self._threads = Alarm(timers, lock, on_change)

    @property
    def has_busy_tasks(self) -> bool:
        return self._iterations > 0

    @property
    def has_busy_threads(self) -> bool:
        return self._threads.is_set

    def expect_tasks(self) -> None:
        if self._timers.loop:
            if not self._iterations:
                self._timers.call_soon(self._count)
            self._iterations = _SETTLE_ITERATIONS

    def expect_threads(self) -> None:
        self._threads.set(_THREAD_SETTLE_SECONDS)

    def forget_threads(self) -> None:
        self._threads.clear()

    def _count(self) -> None:
        with self._lock:
            self._iterations -= 1
            if self._iterations:
                self._timers.call_soon(self._count)
            else:
                self._on_change()
