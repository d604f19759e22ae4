"""A refund that fails after its payment, for each adapter. A history is a list of texts, ``CALL`` and ``RESULT``."""

from __future__ import annotations

import asyncio
import threading
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from contextlib import asynccontextmanager
from typing import Any

import pytest
from agentstate import AsyncClient, Client, Run, RunFailed, current_run, valid_output

CALL, RESULT = "<call>", "<result>"
PAID = ["refund", CALL, RESULT, "Paid."]
IN_ALL_MODES = pytest.mark.parametrize(("suffix", "stay"), [("", 60), ("", 0), ("*", 60), ("*", 0)])
# Only ends a test that hangs.
_DEADLINE_SECONDS = 120


class Refund:
    def __init__(self, *errors: Exception, suffix: str = "", stay: float = 60) -> None:
        """The model raises ``errors`` after the payment, one for each call. The suffix ``*`` serves a pool."""
        self.namespace = f"{uuid.uuid4()}/a"
        self.served = self.namespace + suffix
        self.errors = [*errors]
        self.steps: list[str] = []
        self.requests: list[list[str]] = []
        self._stay = stay

    def model(self, history: list[str]) -> Iterator[str]:
        """Yields tokens, or ``CALL``."""
        self.requests.append(history)
        if history[-1] == "refund":
            self.steps.append("decide")
            yield CALL
        elif history[-1] == RESULT:
            yield "Pa"
            if self.errors:
                raise self.errors.pop(0)
            yield "id."
        else:
            yield "Hello."

    def pay(self) -> str:
        self.steps.append("pay")
        return "paid"

    async def delegate(self) -> Any:
        return await current_run().call("child", agent="child")

    async def failing_child(self, run: Any) -> str:
        await run.once("pay", lambda key: self.pay())
        if run.id == run.first_id:
            raise RunFailed("outage")
        return "paid"

    @asynccontextmanager
    async def serving(self, client: Client | AsyncClient, handlers: Any, attempts: int = 1) -> AsyncIterator[None]:
        runs: Any = client.runs(self.served)
        stop, options = (
            threading.Event(),
            {"concurrency": 2, "max_attempts": attempts, "suspend_after_seconds": self._stay},
        )
        is_async = isinstance(client, AsyncClient)
        worker = asyncio.create_task(
            runs.serve(handlers, **options)
            if is_async
            else asyncio.to_thread(runs.serve, handlers, stop=stop, **options)
        )
        try:
            async with AsyncClient() as sender:
                self.runs = sender.runs(self.namespace)
                yield
        finally:
            stop.set()
            if is_async:
                worker.cancel()
            await asyncio.wait([worker])

    async def send(self, input: Any, **options: Any) -> Run:
        return await self._finish(await self.runs.send("chat", input, **options))

    async def retry(self, run: Run) -> Run:
        assert run.status == "failed"
        return await self._finish(await self.runs.retry(run.id))

    async def check_paid(self, run: Run, history: list[str]) -> None:
        assert (run.error, run.output, self.steps) == (None, "Paid.", ["decide", "approve", "pay"])
        assert history == PAID
        assert all(request == PAID[: len(request)] for request in self.requests), self.requests
        assert "".join(event.data for event in valid_output([one async for one in self.runs.events(run.id)])) == "Paid."

    async def check_stopped_child(
        self, client: Client | AsyncClient, handler: Any, input: Any, history_of: Callable[[str], Awaitable[list[str]]]
    ) -> None:
        """The agent is a child. Its parent fails while the model, which must await ``stall``, responds."""
        self._is_stalled = asyncio.Event()
        threads = []

        async def parent(run: Any) -> Any:
            child = asyncio.ensure_future(run.call("child", input, agent="child"))
            if run.id != run.first_id:
                return await child
            with run.hold():
                await self._is_stalled.wait()
            raise RunFailed("outage")

        async def child(run: Any) -> Any:
            threads.append(run.thread)
            return await handler(run)

        async def approve() -> None:
            while not threads:  # noqa: ASYNC110
                await asyncio.sleep(0.01)
            await self._finish(await self.runs.get(threads[0]))

        handlers: Mapping[str | None, Any] = {None: parent, "child": child}
        async with self.serving(client, handlers):
            failed, _ = await asyncio.gather(self.send(None), approve())
            run = await self.retry(failed)
            assert (run.error, run.output) == (None, "Paid.")
            stopped = await self.runs.get(threads[0])
            await self.check_paid(await self.runs.get(stopped.successor), await history_of(threads[0]))

    async def stall(self, token: str) -> None:
        """Lets a child wait for its stop in the middle of its last response."""
        run = current_run()
        if token == "id." and run.parent and run.id == run.first_id:
            while not run.output:  # noqa: ASYNC110
                await asyncio.sleep(0.01)
            self._is_stalled.set()
            await asyncio.Future()

    async def _finish(self, run: Run) -> Run:
        while (run := await self.runs.wait(run.id, timeout_seconds=_DEADLINE_SECONDS)).status == "waiting":
            self.steps.append("approve")
            await self.runs.answer(run.id, run.questions[0].id, True)
        return run
