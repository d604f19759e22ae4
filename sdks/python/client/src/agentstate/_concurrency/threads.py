"""Threads for blocking work. A program's blocking tools can occupy all those of the loop's default executor."""

from __future__ import annotations

import asyncio
import contextvars
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, TypeVar

from .per_process import PerProcess

Value = TypeVar("Value")
# A thread starts only when all others are busy, and mostly waits for a response.
_MAX_THREADS = 64


class Threads:
    """A pool in each process. Work runs in the context of its caller, as with ``asyncio.to_thread``."""

    def __init__(self) -> None:
        self._pools = PerProcess(lambda: ThreadPoolExecutor(_MAX_THREADS, "agentstate"))

    def start(self, work: Callable[..., Value], *args: Any) -> Future[Value]:
        """Starts the work, or queues it."""
        return self._pools.get().submit(contextvars.copy_context().run, work, *args)

    async def run(self, work: Callable[..., Value], *args: Any) -> Value:
        """Returns the result of the work. A cancellation doesn't stop work that has started."""
        return await asyncio.wrap_future(self.start(work, *args))


THREADS = Threads()
"""The pool for requests and files."""
