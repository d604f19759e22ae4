"""Keeps the loop's default executor available while plain tools and nodes wait in threads.

Frameworks call plain functions there. It has at most 32 threads, which asyncio also needs to resolve host names.
"""

from __future__ import annotations

import asyncio
import sys
import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any
from weakref import WeakSet

from .sections import Section

_LOOPS: WeakSet[asyncio.AbstractEventLoop] = WeakSet()


def exempt_waiting_threads() -> None:
    """Wraps the default executor of the running loop. A function that waits stops counting towards its limit."""
    loop = asyncio.get_running_loop()
    if loop not in _LOOPS:
        _LOOPS.add(loop)
        # No public method returns the executor that the application has set.
        limited = getattr(loop, "_default_executor", None) or ThreadPoolExecutor(thread_name_prefix="asyncio")
        loop.set_default_executor(_Executor(limited))


class _Executor(ThreadPoolExecutor):
    """Runs the functions of sections. Each one also occupies a thread of ``limited``, until its section waits."""

    def __init__(self, limited: ThreadPoolExecutor) -> None:
        super().__init__(sys.maxsize, "agentstate-section")
        self._limited = limited

    def submit(self, function: Callable[..., Any], /, *args: Any, **named: Any) -> Future[Any]:
        section = Section.current()
        if section is None:
            return self._limited.submit(function, *args, **named)
        future = Future[Any]()
        released = threading.Event()

        def work() -> None:
            try:
                future.set_result(function(*args, **named))
            except BaseException as error:
                future.set_exception(error)
            released.set()

        def occupy() -> None:
            if not future.set_running_or_notify_cancel():
                return
            section.listeners.add(released.set)
            try:
                ThreadPoolExecutor.submit(self, work)
                released.wait()
            except RuntimeError as error:
                future.set_exception(error)
            finally:
                section.listeners.remove(released.set)

        self._limited.submit(occupy)
        return future

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        self._limited.shutdown(wait, cancel_futures=cancel_futures)
        super().shutdown(wait, cancel_futures=cancel_futures)
