"""Serves two tenants with one handler, on the same thread."""

from __future__ import annotations

import asyncio
import threading
import uuid
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from contextvars import Context, copy_context
from typing import Any

from agentstate import AsyncClient, Client, Run

# Only ends a test that hangs.
_DEADLINE_SECONDS = 120


class Pool:
    def __init__(self) -> None:
        self.prefix = f"{uuid.uuid4()}/"
        self.pattern = f"{self.prefix}*"
        self._first_context: Context | None = None

    def behind_shared_task(self, handler: Callable[[Any], Any]) -> Callable[[Any], Any]:
        """Calls an async handler in the context of the first run, as a task that this run has started would."""

        async def handle(run: Any) -> Any:
            if self._first_context is None:
                self._first_context = copy_context()
            return await self._first_context.run(asyncio.ensure_future, handler(run))

        return handle

    @asynccontextmanager
    async def serving(
        self, client: Client | AsyncClient, handler: Callable[[Any], Any], only: str | None = None
    ) -> AsyncIterator[None]:
        """With ``only``, the worker is no pool, and serves that tenant."""
        runs: Any = client.runs(self.prefix + only if only else self.pattern)
        stop, options = threading.Event(), {"concurrency": 2, "max_attempts": 1}
        is_async = isinstance(client, AsyncClient)
        worker = asyncio.create_task(
            runs.serve(handler, **options) if is_async else asyncio.to_thread(runs.serve, handler, stop=stop, **options)
        )
        try:
            yield
        finally:
            stop.set()
            if is_async:
                worker.cancel()
            await asyncio.wait([worker])

    async def turn(self, tenant: str, input: Any) -> Run:
        """Sends a run, and returns it after its end."""
        async with AsyncClient() as client:
            runs = client.runs(self.prefix + tenant)
            return await runs.wait((await runs.send("chat", input)).id, timeout_seconds=_DEADLINE_SECONDS)

    async def outputs(self, input_of: Callable[[str], Any] = lambda text: text) -> list[Any]:
        """The tenants "a" and "b" send "a1" and "b1" at once, and then "a2" and "b2". Returns the last two outputs."""
        for number in (1, 2):
            runs = await asyncio.gather(*(self.turn(tenant, input_of(f"{tenant}{number}")) for tenant in "ab"))
            assert [run.error for run in runs] == [None, None], runs
        return [run.output for run in runs]
