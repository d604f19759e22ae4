"""Goal: calls keep their meaning beside blocking tools, cancellations, timeouts and each other."""

import asyncio

import pytest
from agentstate import AsyncClient, Client
from agentstate_langgraph import AgentStateSaver, AgentStateStore
from interference import busy_default_executor, slow_network
from langgraph.checkpoint.base import empty_checkpoint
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


@pytest.mark.parametrize(("connect", "is_cancelled"), [(Client, False), (AsyncClient, False), (AsyncClient, True)])
async def test_an_abandoned_put_does_not_restore_a_deleted_thread(
    client: Client, ns: str, connect: type, is_cancelled: bool
) -> None:
    async with slow_network(connect, b"langgraph.checkpoint") as (network, slow):
        saver = AgentStateSaver(slow, ns)
        await network.abandon(saver.aput(thread(), empty_checkpoint(), {}, {}), is_cancelled=is_cancelled)
        await saver.adelete_thread("t")
        await network.deliver()
    assert client.count(ns) == 0


async def test_a_deletion_waits_for_a_cancelled_put_that_continues_in_a_thread(client: Client, ns: str) -> None:
    async with slow_network(Client, b'"prefix":"thread/t/"') as (network, slow):
        saver = AgentStateSaver(slow, ns)
        await network.abandon(saver.aput(thread(), empty_checkpoint(), {}, {}), is_cancelled=True)
        deletion = asyncio.create_task(saver.adelete_thread("t"))
        # The deletions of other threads don't wait, and would give this one the time to overtake the put.
        for other in "uvw":
            await saver.adelete_thread(other)
        assert not deletion.done()
        await network.deliver()
        await deletion
    assert client.count(ns) == 0
