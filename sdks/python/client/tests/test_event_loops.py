"""Goal: the asyncio client and its objects work in any event loop. Method: several loops and a real node."""

from __future__ import annotations

import asyncio
import gc
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import aclosing

import httpx2
import pytest
from nodes import until

import agentstate
from agentstate._concurrency.per_loop import within


@pytest.fixture
def ns(url: str, request: pytest.FixtureRequest) -> Iterator[agentstate.AsyncNamespace]:
    """The client is never closed: a connection that outlives its loop fails the test with a warning."""
    yield agentstate.AsyncClient(url, retry=agentstate.Retry(max_retries=0)).namespace(request.node.originalname)
    gc.collect()


def test_loops_in_sequence_and_in_threads(ns: agentstate.AsyncNamespace) -> None:
    async def round_trips(id_: str) -> None:
        for step in range(5):
            await ns.put({"id": id_, "body": [id_, step]})
            assert (await ns.get(id_)).body == [id_, step]

    with ThreadPoolExecutor(4) as threads:
        list(threads.map(lambda at: asyncio.run(round_trips(str(at))), range(12)))


def test_a_lease_is_renewed_and_released_in_a_later_loop(ns: agentstate.AsyncNamespace) -> None:
    async def renewed() -> None:
        first = lease.expires_at
        async with lease:
            await asyncio.to_thread(until, "a renewal", lambda: lease.expires_at != first)
            assert lease.is_held

    lease = asyncio.run(ns.lease("key", ttl_seconds=6))
    asyncio.run(renewed())
    with pytest.raises(agentstate.NotFoundError):
        asyncio.run(ns.lease_holder("key"))


def test_a_lease_without_a_loop_is_lost_when_it_expires(ns: agentstate.AsyncNamespace) -> None:
    lease = asyncio.run(ns.lease("key", ttl_seconds=1))
    until("the loss of the lease", lambda: not lease.is_held)
    asyncio.run(lease.wait_lost())
    with pytest.raises(agentstate.LeaseLostError):
        lease.raise_if_lost()


# The first loop ends while the mirror connects, and anyio then warns about a task of its own that never started.
@pytest.mark.filterwarnings("ignore:coroutine 'connect_tcp:RuntimeWarning")
def test_a_watch_a_mirror_and_a_stream_continue_in_later_loops(ns: agentstate.AsyncNamespace) -> None:
    async def start() -> agentstate.AsyncMirror:
        await stream.create(content_type="application/json")
        return ns.mirror()

    async def step(id_: str) -> None:
        await ns.put({"id": id_})
        assert (await anext(watch)).model_dump()["id"] == id_
        await asyncio.gather(stream.append(id_), stream.append(id_))
        await mirror.wait_ready()
        assert id_ in mirror

    async def end() -> list[object]:
        await asyncio.gather(watch.aclose(), mirror.aclose())
        return [value async for value in stream.read(live=False)]

    watch, stream = ns.watch(from_commit=1), ns.stream("log")
    mirror = asyncio.run(start())
    for id_ in "ab":
        asyncio.run(asyncio.wait_for(step(id_), 60))
    assert asyncio.run(end()) == list("aabb")


@pytest.mark.filterwarnings("ignore::ResourceWarning", "ignore::pytest.PytestUnraisableExceptionWarning")
def test_an_http_client_of_the_caller_serves_one_loop_at_a_time(url: str) -> None:
    async def last() -> None:
        async with aclosing(http):
            await client.count("demo")
            with pytest.raises(agentstate.ConfigurationError, match="http=lambda"):
                await asyncio.to_thread(asyncio.run, client.count("demo"))

    http = httpx2.AsyncClient()
    client = agentstate.AsyncClient(url, http=http)
    assert [asyncio.run(client.count("demo")) for _ in range(3)] == [0, 0, 0]
    asyncio.run(last())
    gc.collect()


def test_a_cancellation_that_coincides_with_the_response_is_not_lost() -> None:
    async def respond() -> None:
        await asyncio.sleep(0)
        calls[0].cancel()

    async def call() -> None:
        await within(60, respond())
        await asyncio.sleep(0)

    async def main() -> None:
        calls.append(asyncio.create_task(call()))
        await asyncio.wait(calls)

    calls: list[asyncio.Task[None]] = []
    asyncio.run(main())
    assert calls[0].cancelled()
