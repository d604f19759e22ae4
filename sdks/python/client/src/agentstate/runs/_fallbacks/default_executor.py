"""Keeps the loop's default executor available while the plain functions of handlers wait in threads.

``asyncio.to_thread`` and frameworks call them there. It has at most 32 threads, and also resolves host names.
"""

from __future__ import annotations

import asyncio
import sys
import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextvars import ContextVar
from typing import Any
from weakref import WeakSet

WAIT_LISTENERS = ContextVar[set[Callable[[], None]] | None]("agentstate.wait_listeners", default=None)
"""The functions that the caller's attempt calls at each wait."""
_LOOPS: WeakSet[asyncio.AbstractEventLoop] = WeakSet()


def exempt_waiting_threads() -> None:
    """Wraps the default executor of the running loop. A function that waits stops counting towards its limit."""
    loop = asyncio.get_running_loop()
    if loop not in _LOOPS:
        _LOOPS.add(loop)
        # No public method returns the executor that the application has set.
        limited = getattr(loop, "_default_executor", None) or ThreadPoolExecutor(thread_name_prefix="asyncio")
        loop.set_default_executor(_Executor(limited))


def has_special_threads() -> bool:
    """Whether functions may rely on the threads of the default executor: it has only one, or an initializer."""
    executor = getattr(asyncio.get_running_loop(), "_default_executor", None)
    return getattr(executor, "_max_workers", None) == 1 or getattr(executor, "_initializer", None) is not None


class _Executor(ThreadPoolExecutor):
    """Runs the functions of handlers. Each one also occupies a thread of ``limited``, until its handler waits."""

    def __init__(self, limited: ThreadPoolExecutor) -> None:
        super().__init__(sys.maxsize, "agentstate-handler")
        self._limited = limited

    def submit(self, function: Callable[..., Any], /, *args: Any, **named: Any) -> Future[Any]:
        listeners = WAIT_LISTENERS.get()
        if listeners is None:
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
            listeners.add(released.set)
            try:
                ThreadPoolExecutor.submit(self, work)
                released.wait()
            except RuntimeError as error:
                future.set_exception(error)
            finally:
                listeners.remove(released.set)

        self._limited.submit(occupy)
        return future

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        self._limited.shutdown(wait, cancel_futures=cancel_futures)
        super().shutdown(wait, cancel_futures=cancel_futures)
