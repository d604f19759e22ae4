"""Goal: calls keep their meaning beside blocking tools, cancellations, timeouts and each other."""

import asyncio

from agentstate import AsyncClient, Client
from agentstate_langgraph import AgentStateSaver, AgentStateStore
from interference import busy_default_executor
from threads import thread


async def test_calls_do_not_wait_for_the_default_executor(client: Client, saver: AgentStateSaver, ns: str) -> None:
    with busy_default_executor():
        assert await saver.aget_tuple(thread()) is None
        await saver.adelete_thread("t")
        await AgentStateStore(client, ns).aput(("a",), "b", {})


async def test_the_writes_of_an_item_keep_the_order_of_their_calls(either: Client | AsyncClient, ns: str) -> None:
    store = AgentStateStore(either, ns)
    await asyncio.gather(store.aput(("a",), "b", {"text": "x" * 2_000_000}), store.aput(("a",), "b", {"text": "last"}))
    assert (await store.aget(("a",), "b")).value == {"text": "last"}
    await asyncio.gather(store.aput(("a",), "b", {"text": "x" * 2_000_000}), store.adelete(("a",), "b"))
    assert await store.aget(("a",), "b") is None
