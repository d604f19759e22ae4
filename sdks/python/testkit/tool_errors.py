"""The errors of a tool that pays, for each adapter.

A subclass of ``ToolErrors`` has a fixture ``handler_of``. It returns the handler of an agent whose model calls the
given tools in parallel, and then emits ``Done.``
"""

from __future__ import annotations

import asyncio
import uuid
from collections.abc import Awaitable, Callable
from typing import Any

import pytest
from agentstate import AsyncClient, RetryLater, Run, RunFailed, StepRetry, current_run, valid_output

Tool = Callable[[], Awaitable[str]]
QUICKLY = StepRetry(attempts=3, delay_seconds=0.01)
IN_BOTH_MODES = pytest.mark.parametrize("stay", [60, 0])
# Only ends a test that hangs.
_DEADLINE_SECONDS = 60


def caused_by(cause: Exception) -> Exception:
    error = RuntimeError("the payment has failed")
    error.__cause__ = cause
    return error


class Shop:
    def __init__(self, *errors: Exception) -> None:
        """Each call of the payment provider raises the next error."""
        self.namespace = str(uuid.uuid4())
        self.errors = [*errors]
        self.keys: list[str] = []
        self.looks = 0
        self.text = ""

    async def charge(self, key: str = "") -> str:
        self.keys.append(key)
        await current_run().emit("Paying. ")
        if self.errors:
            raise self.errors.pop(0)
        return "paid"

    async def pay(self) -> str:
        """Pays within an effect."""
        return str(await current_run().once("pay", self.charge))

    async def pay_directly(self) -> str:
        """Pays without an effect."""
        return await self.charge()

    async def pay_after_a_question(self) -> str:
        """Reserves, asks and pays."""
        await current_run().once("reserve", lambda key: self.keys.append("reserved"))
        await current_run().ask("sure")
        return await self.pay()

    async def look(self) -> str:
        """Finishes after the first call of the payment provider."""
        while not self.keys:  # noqa: ASYNC110
            await asyncio.sleep(0.005)
        self.looks = await current_run().once("look", lambda key: self.looks + 1)
        return "found"

    async def serve(self, client: AsyncClient, handler: Any, input: Any, stay: float = 60, **options: Any) -> Run:
        """Approves all questions, and returns the run at its end."""
        runs = client.runs(self.namespace)
        options = {"version": "1", "retry_delay": 0.001, "max_attempts": 3, "on_error": lambda *_: None, **options}
        worker = asyncio.create_task(runs.serve(handler, suspend_after_seconds=stay, **options))
        try:
            run = await runs.send("chat", input)
            events = []

            async def follow() -> None:
                async for event in runs.events(run.id):
                    events.append(event)
                    if event.type == "waiting":
                        await runs.answer(run.id, event.data["id"], True)

            await asyncio.wait_for(follow(), _DEADLINE_SECONDS)
            self.text = "".join(event.data for event in valid_output(events))
            return await runs.get(run.id)
        finally:
            worker.cancel()
            await asyncio.wait([worker])

    def check_paid(self, run: Run, calls: int) -> None:
        assert (run.error, run.status, len(self.keys), len({*self.keys})) == (None, "done", calls, 1)
        assert self.text == "Paying. Done."


class ToolErrors:
    """The tests for every adapter. ``handler_of(client, shop, *tools, **options)`` passes options to the adapter."""

    input: Any = "refund"

    @pytest.fixture
    async def serve(self, handler_of: Any) -> Any:
        async with AsyncClient() as client:

            async def serve(shop: Shop, *tools: Tool, adapter: Any = None, **options: Any) -> Run:
                handler = handler_of(client, shop, *tools, **(adapter or {}))
                return await shop.serve(client, handler, self.input, **options)

            yield serve

    @pytest.mark.parametrize("tool", ["pay", "pay_directly"])
    @pytest.mark.parametrize("wrap", [lambda error: error, caused_by], ids=["plain", "wrapped"])
    async def test_retry_later_repeats_the_tool(self, serve: Any, tool: str, wrap: Any) -> None:
        shop = Shop(wrap(RetryLater(0.01)))
        run = await serve(shop, getattr(shop, tool))
        shop.check_paid(run, 2)
        assert run.attempts == 2

    @pytest.mark.parametrize("wrap", [lambda error: error, caused_by], ids=["plain", "wrapped"])
    async def test_run_failed_fails_the_run(self, serve: Any, wrap: Any) -> None:
        shop = Shop(wrap(RunFailed("the card is stolen")))
        run = await serve(shop, shop.pay)
        assert (run.status, run.attempts, "the card is stolen" in run.error) == ("failed", 1, True)

    async def test_a_parallel_tool_does_not_make_the_error_permanent(self, serve: Any) -> None:
        shop = Shop(RetryLater(0.01))
        shop.check_paid(await serve(shop, shop.pay, shop.look), 2)

    async def test_a_replayed_error_fails_the_run(self, serve: Any) -> None:
        shop = Shop(RunFailed("the card is stolen"))

        async def pay() -> str:
            """Asks before it reports the error."""
            try:
                return await shop.pay()
            except RunFailed:
                await current_run().ask("seen", suspend=True)
                raise

        run = await serve(shop, pay)
        assert (run.status, len(shop.keys), "the card is stolen" in run.error) == ("failed", 1, True)

    @IN_BOTH_MODES
    async def test_a_version_allows_a_wait_and_a_failed_attempt(self, serve: Any, stay: float) -> None:
        shop = Shop(RetryLater(0.01))
        run = await serve(shop, shop.pay_after_a_question, stay=stay)
        assert shop.keys.pop(0) == "reserved"
        shop.check_paid(run, 2)

    @IN_BOTH_MODES
    async def test_the_policy_of_the_worker_repeats_only_the_effect(self, serve: Any, stay: float) -> None:
        shop, reported = Shop(ConnectionError(), RetryLater(0.3)), []
        options = {"retry": QUICKLY, "max_attempts": 1, "on_error": lambda *values: reported.append(values)}
        run = await serve(shop, shop.pay_after_a_question, stay=stay, **options)
        assert shop.keys.pop(0) == "reserved"
        shop.check_paid(run, 3)
        assert len(reported) == 2, reported


class ToolRetries(ToolErrors):
    """The further tests for an adapter with the option ``retry``."""

    status_after_the_last_try = "done"

    @IN_BOTH_MODES
    @pytest.mark.parametrize("tool", ["pay", "pay_directly"])
    async def test_a_policy_repeats_the_tool(self, serve: Any, tool: str, stay: float) -> None:
        shop = Shop(ConnectionError(), RetryLater(0.3))
        run = await serve(shop, getattr(shop, tool), shop.look, adapter={"retry": QUICKLY}, stay=stay, max_attempts=1)
        shop.check_paid(run, 3)
        assert shop.looks == 1

    @IN_BOTH_MODES
    async def test_a_policy_gives_up(self, serve: Any, stay: float) -> None:
        shop = Shop(*(ConnectionError() for _ in range(9)))
        run = await serve(shop, shop.pay, adapter={"retry": QUICKLY}, stay=stay)
        assert (run.status, len(shop.keys)) == (self.status_after_the_last_try, 3), run.error
