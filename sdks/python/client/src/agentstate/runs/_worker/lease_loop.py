"""The event loop in which an ``AsyncClient`` claims runs, renews their leases and watches them.

No handler can block it, or occupy its default executor. The hooks of a client of the option ``http`` may need the
program's loop, so with that option, this one only makes up for the renewals that a blocked loop has missed.
"""

from __future__ import annotations

import asyncio
import contextvars
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from contextlib import suppress
from typing import Any, TypeVar

from ..._retries.token_source import PROGRAM_LOOP
from ...lease import AsyncLease
from .._jobs import Flag, start_task, start_thread

Value = TypeVar("Value")
# The program's loop gets this share of a lease's remaining time to renew it, and as much to show that it runs.
_RENEWAL_GRACE = 0.125


class LeaseLoop:
    """An ``AsyncLease`` is renewed in the loop that has received it."""

    def __init__(self) -> None:
        self._loop = Future[asyncio.AbstractEventLoop]()
        self._closing = Flag()
        self._closed = Flag()
        start_thread(self._run)

    async def run(self, work: Coroutine[Any, Any, Value]) -> Value:
        """A cancellation waits until the work has closed its connection, and doesn't drop a claim that has ended."""
        loop = self._loop.result()
        tasks: list[asyncio.Task[Value]] = []
        ended = Flag()

        def start() -> None:
            tasks.append(start_task(work))
            # A transport closes its socket in the next iteration of the loop.
            tasks[0].add_done_callback(lambda _: loop.call_soon(ended.set))

        context = contextvars.copy_context()
        context.run(PROGRAM_LOOP.set, asyncio.get_running_loop())
        loop.call_soon_threadsafe(start, context=context)
        try:
            await ended.wait(True)
        except asyncio.CancelledError:
            # The loop may have been closed.
            with suppress(RuntimeError):
                loop.call_soon_threadsafe(lambda: tasks[0].cancel())
                await ended.wait(True)
            if not ended.is_set or tasks[0].cancelled() or tasks[0].exception():
                raise
        return tasks[0].result()

    def stand_by(self, lease: AsyncLease, has_own_client: Callable[[], bool]) -> None:
        """Renews a lease of the caller's loop whenever that loop is blocked."""
        program_loop = asyncio.get_running_loop()
        held = lease._held

        async def renew_if_blocked() -> None:
            PROGRAM_LOOP.set(program_loop)
            while held.lost is None and not held.is_released and held.remaining() > 0:
                await asyncio.sleep(held.until_renewal())
                record = held.record
                is_responsive = Flag()
                await asyncio.sleep(grace := held.remaining() * _RENEWAL_GRACE)
                program_loop.call_soon_threadsafe(is_responsive.set)
                is_blocked = not await is_responsive.wait(True, grace)
                if is_blocked and held.record is record and not held.is_released and has_own_client():
                    await lease._renew_once()

        asyncio.run_coroutine_threadsafe(renew_if_blocked(), self._loop.result())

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
