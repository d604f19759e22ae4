"""Goal: a saver and a store keep working in a forked child, and in further event loops."""

import asyncio
import multiprocessing
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest
from agentstate import AsyncClient, Client
from agentstate_langgraph import AgentStateSaver, AgentStateStore
from threads import put, thread, values

pytestmark = pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")


def succeeds_in_a_child(work: Callable[[], object]) -> bool:
    child = multiprocessing.get_context("fork").Process(target=work)
    child.start()
    # Only ends a child that hangs.
    child.join(60)
    child.kill()
    return child.exitcode == 0


def test_a_child_does_not_inherit_the_lock_of_the_cache(client: Client, ns: str) -> None:
    saver = AgentStateSaver(client, ns)
    parent = put(saver, thread(), by="parent")
    with saver._checkpoints.recent._lock.get():
        assert succeeds_in_a_child(lambda: put(saver, parent, by="child"))
    assert values(saver, thread()) == {"by": "child"}


def test_a_child_does_not_wait_for_the_loop_of_its_parent(ns: str) -> None:
    store, loop = AgentStateStore(AsyncClient(), ns), asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()
    asyncio.run_coroutine_threadsafe(store.aput(("a",), "parent", {}), loop).result()
    assert succeeds_in_a_child(lambda: store.put(("a",), "child", {}))
    assert [one.key for one in store.search(())] == ["child", "parent"]
    loop.call_soon_threadsafe(loop.stop)


def test_loops_follow_each_other_and_run_side_by_side(ns: str) -> None:
    store = AgentStateStore(AsyncClient(), ns)

    async def work(key: str) -> object:
        await store.aput(("a",), key, {"key": key})
        # LangGraph runs a synchronous node in a thread.
        return (await asyncio.to_thread(store.get, ("a",), key)).value["key"]

    assert [asyncio.run(work(key)) for key in "ab"] == ["a", "b"]
    with ThreadPoolExecutor(4) as threads:
        assert list(threads.map(lambda key: asyncio.run(work(key)), "cdefghij")) == list("cdefghij")
    assert len(store.search(())) == 10
