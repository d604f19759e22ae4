"""Goal: the tools of a served agent can wait, in memory and across a suspension.

The tests of an adapter inherit these, and build the agents.
"""

from __future__ import annotations

import asyncio
import json
import threading
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from agentstate import AsyncClient, QuestionTimeoutError, current_run
from anyio.to_thread import current_default_thread_limiter
from served import DEADLINE_SECONDS, Subject, World

IN_BOTH_MODES = pytest.mark.parametrize("stay", [DEADLINE_SECONDS, 0], ids=["in memory", "replayed"])
QUESTION: dict[str, Any] = {"arguments": {}}
TIMEOUT_SECONDS = 0.5


class WaitingTools:
    def calling(self, world: World, *tools: Callable[..., Any], timeout: float | None = None) -> Subject:
        """Returns an agent that says "Both.", calls the tools in parallel, and says "All done."."""
        raise NotImplementedError

    def delegating(self, world: World, tool: Callable[..., Any]) -> Subject:
        """Returns an agent whose tool is another agent, which calls ``tool``."""
        raise NotImplementedError

    def beside(self, world: World, started: list[str]) -> Subject:
        """One tool finishes before the wait, and one during it."""

        async def fast() -> str:
            started.append("fast")
            await world.step("fast")
            return "fast done"

        async def pay() -> str:
            started.append("pay")
            await world.after("fast")
            await current_run().ask("sure", QUESTION)
            return "pay done"

        async def slow() -> str:
            started.append("slow")
            while not (run := await world.runs.get(current_run().id)).questions:
                pass
            assert run.status == "running"
            return "slow done"

        return self.calling(world, pay, fast, slow)

    @IN_BOTH_MODES
    async def test_tools_work_beside_a_waiting_one(self, client: AsyncClient, stay: float) -> None:
        world, started = World(client, stay=stay), list[str]()
        served = await world.serve(self.beside(world, started), ["first"])
        assert sorted(started) == ["fast", *["pay"] * (1 if stay else 2), "slow"]
        assert (served.text, served.results) == ("Both.All done.", ["All done."])
        assert [step[0] for step in served.steps] == ["model", "fast", "model"]
        for history in json.dumps(served.steps[-1]), json.dumps(served.state, default=str):
            assert [history.count(f'"{one}"') for one in ("first", "fast done", "slow done", "pay done")] == [1] * 4

    @IN_BOTH_MODES
    async def test_a_stop_during_a_wait_keeps_the_turn(self, client: AsyncClient, stay: float) -> None:
        world = World(client, stay=stay)
        served = await world.serve(self.beside(world, []), answers=False)
        assert served.results == ["stopped", "Hello again."]
        request = json.dumps(served.steps[-1])
        assert [request.count(f'"{one}"') for one in ("first", "Both.", "fast done", "slow done")] == [1] * 4

    @IN_BOTH_MODES
    async def test_an_inner_agent_orders_once(self, client: AsyncClient, stay: float) -> None:
        world, orders = World(client, stay=stay), list[str]()

        async def order() -> str:
            # A provider gives each call a new id.
            call = uuid.uuid4()
            await current_run().once(f"order/{call}", orders.append)
            assert len(orders) == 1
            await current_run().sleep(f"delivery/{call}", 0.01)
            await current_run().ask(f"received/{call}", QUESTION)
            return "order done"

        await world.serve(self.delegating(world, order), ["first"])
        assert (world.last_run.status, len(orders)) == ("done" if stay else "failed", 1)

    async def test_the_agent_continues_beside_a_wait_that_a_tool_has_left_open(self, client: AsyncClient) -> None:
        world, waits = World(client), []

        async def remind() -> str:
            waits.append(asyncio.create_task(current_run().ask("ignored")))
            await asyncio.sleep(0)
            return "remind done"

        assert (await world.serve(self.calling(world, remind), ["first"])).results == ["All done."]

    async def test_a_timeout_counts_work_but_no_wait(self, client: AsyncClient) -> None:
        world, answers = World(client), []

        async def pay() -> str:
            await current_run().sleep("nap", 0.01)
            with pytest.raises(QuestionTimeoutError):
                await current_run().ask("ignored", timeout_seconds=1.5 * TIMEOUT_SECONDS)
            answers.append("none")
            return await asyncio.Future[str]()

        served = await world.serve(self.calling(world, pay, timeout=TIMEOUT_SECONDS), ["first"])
        assert (answers, served.results, world.last_run.attempts) == (["none"], ["All done."], 1)
        assert "timed out after 0.5 seconds" in json.dumps(served.steps[-1]).lower()

    async def test_plain_tools_that_wait_leave_their_pool_to_others(self, client: AsyncClient) -> None:
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
        current_default_thread_limiter().total_tokens = 1
        world, threads = World(client), set()

        def pay() -> str:
            threads.add(thread := threading.get_ident())
            return str(current_run().ask(f"sure/{thread}", QUESTION))

        served = await world.serve(self.calling(world, pay, pay, pay), ["first"])
        assert (len(threads), served.results) == (3, ["All done."])
        assert current_default_thread_limiter().total_tokens == 1
