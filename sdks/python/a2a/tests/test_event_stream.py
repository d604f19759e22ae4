"""Subscriptions in one process."""

import asyncio
from contextlib import aclosing

import httpx2
import pytest
from a2a.server.cluster import TaskVersion, VersionedEvent
from a2a.utils.errors import TaskNotFoundError
from agentstate import AsyncClient, Client
from agentstate_a2a import AgentStateEventStream, AgentStateTaskStore
from tasks import ANONYMOUS, chunk, context_of, receive, started

either_client = pytest.mark.parametrize("client", [AsyncClient, Client], indirect=True)


async def test_events_are_pushed_without_requests(store, ns):
    requests = []

    async def record(request):
        requests.append(request)

    manager = await started(store)
    async with httpx2.AsyncClient(event_hooks={"request": [record]}) as http, AsyncClient(http=http) as client:
        stream = AgentStateEventStream(client, namespace=ns)
        async with aclosing(stream.subscribe("t", after=TaskVersion.MISSING)) as events:
            await receive(events)
            assert requests
            requests.clear()
            for version in range(2, 12):
                await manager.process(chunk(str(version)))
                assert await receive(events) == VersionedEvent(chunk(str(version)), TaskVersion(version))
    assert requests == []


@either_client
async def test_subscribers_that_join_at_any_time_get_each_event_once(store, stream):
    """There are more of them than threads in the default executor. One event exceeds the request limit."""
    texts = ["x" * 1_100_000 if n == 5 else str(n) for n in range(40)]

    async def follow(start):
        async with aclosing(stream.subscribe("t", after=TaskVersion(start + 1))) as events:
            assert [(await receive(events)).event for _ in texts[start:]] == [chunk(text) for text in texts[start:]]

    manager, subscribers = await started(store), []
    for start, text in enumerate(texts):
        subscribers.append(asyncio.create_task(follow(start)))
        await manager.process(chunk(text))
    await asyncio.gather(*subscribers)


@either_client
async def test_a_waiting_subscriber_can_be_cancelled(store, stream):
    await started(store)
    events = stream.subscribe("t", after=TaskVersion.MISSING)
    await receive(events)
    with pytest.raises(asyncio.TimeoutError):
        await asyncio.wait_for(anext(events), 0.01)


async def test_only_the_owner_gets_events(store, stream):
    ann, bob = context_of("ann"), context_of("bob")
    await (await started(store, context=ann)).process(chunk("secret"))
    with pytest.raises(TaskNotFoundError, match="another namespace or owner"):
        await receive(stream.subscribe("t", after=TaskVersion(1), context=bob))

    async with aclosing(stream.subscribe("t", after=TaskVersion.MISSING, context=bob)) as events:
        first = asyncio.create_task(receive(events))
        await (await started(store, context=bob)).process(chunk("own"))
        assert (await first).version == TaskVersion(1)
        assert (await receive(events)).event == chunk("own")


@pytest.mark.parametrize("end", ["deleted", "created again", "expired"])
async def test_a_subscription_ends_with_its_task(client, ns, store, stream, end):
    manager = await started(store)
    events = stream.subscribe("t", after=TaskVersion.MISSING)
    await receive(events)
    if end == "expired":
        expiring = AgentStateTaskStore(client, namespace=ns, ttl_minutes=1 / 60)
        await expiring.save(await manager.get_task(), prev_version=TaskVersion(1), context=ANONYMOUS)
    else:
        await store.delete("t", ANONYMOUS)
    if end == "created again":
        await (await started(store)).process(chunk("of another task"))
    with pytest.raises(TaskNotFoundError):
        await receive(events)
