"""The event loop in which an ``AsyncClient`` claims runs, renews their leases and watches them.

No handler can block it, or occupy its default executor.
"""

from __future__ import annotations

import asyncio
import contextvars
from collections.abc import Coroutine
from concurrent.futures import Future
from typing import Any, TypeVar

from .._retries.token_source import PROGRAM_LOOP
from ._jobs import Flag, start_thread

Value = TypeVar("Value")


class LeaseLoop:
    """An ``AsyncLease`` is renewed in the loop that has received it."""

    def __init__(self) -> None:
        self._loop = Future[asyncio.AbstractEventLoop]()
        self._closing = Flag()
        self._closed = Flag()
        start_thread(self._run)

    async def run(self, work: Coroutine[Any, Any, Value]) -> Value:
        context = contextvars.copy_context()
        context.run(PROGRAM_LOOP.set, asyncio.get_running_loop())
        return await asyncio.wrap_future(context.run(asyncio.run_coroutine_threadsafe, work, self._loop.result()))

    async def close(self, seconds: float) -> None:
        """Ends the renewals, and waits until the connections are closed."""
        self._closing.set()
        await self._closed.wait(True, seconds)

    def _run(self) -> None:
        try:
            asyncio.run(self._until_closed())
        except Exception as error:
            if self._loop.done():
                raise
            self._loop.set_exception(error)
        finally:
            self._closed.set()

    async def _until_closed(self) -> None:
        self._loop.set_result(asyncio.get_running_loop())
        await self._closing.wait(True)
