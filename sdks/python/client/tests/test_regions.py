"""Goal: a client with endpoints in both regions follows a namespace without an error, a gap or a repetition.

Method: writes, watches, live reads, a lease and a run stay in use while the pin changes. Both clients read.
"""

from __future__ import annotations

import asyncio
from itertools import takewhile
from typing import Any

from nodes import cluster_of

import agentstate

NS = "t/1"


async def follow_a_move(client: agentstate.AsyncClient, blocking: agentstate.Client) -> None:
    await client.set_settings(NS, {"regions": ["us"], "replicas": 1}, wait=True)
    lease = await client.lease(NS, "owner")
    stream = client.stream(NS, "numbers")
    await stream.create(content_type="application/json")
    runs = client.runs(NS)
    has_started = asyncio.Event()
    has_moved = asyncio.Event()

    async def handle(run: agentstate.AsyncRunContext) -> None:
        has_started.set()
        await has_moved.wait()
        await run.emit("moved")

    async def write() -> list[int]:
        count = 0
        while not has_moved.is_set():
            puts = [client.put(NS, {"id": id_, "body": count}, lease=lease) for id_ in ("n/a", "b", "c", "d")]
            await asyncio.gather(*puts, stream.append(count))
            count += 1
        await client.put(NS, {"id": "n/end"}, lease=lease)
        await stream.close()
        return list(range(count))

    def watch() -> list[Any]:
        changes: Any = blocking.watch(NS, prefix="n/", after=lease.token)
        with changes:
            return [change.body for change in takewhile(lambda change: change.id != "n/end", changes)]

    async def read() -> list[Any]:
        return [chunk async for chunk in stream.read(live=True)]

    async def events() -> list[str]:
        return [event.type async for event in runs.events((await runs.send("thread", None)).id)]

    async def move() -> None:
        await has_started.wait()
        await client.set_settings(NS, {"regions": ["eu"], "replicas": 1}, wait=True)
        has_moved.set()

    worker = asyncio.create_task(runs.serve(handle, concurrency=2))
    try:
        written, bodies, chunks, types, _ = await asyncio.gather(
            write(), asyncio.to_thread(watch), read(), events(), move()
        )
        assert written == bodies == chunks
        assert types == await events() == ["output", "end"]
    finally:
        has_moved.set()
        # This also ends the thread of the watch after a failure.
        await client.put(NS, {"id": "n/end"})
        worker.cancel()
        await asyncio.wait([worker])
        await lease.release()


def test_clients_follow_a_namespace_to_another_region() -> None:
    async def main(urls: list[str]) -> None:
        async with agentstate.AsyncClient(urls, token=False) as client:
            with agentstate.Client(urls, token=False) as blocking:
                await asyncio.wait_for(follow_a_move(client, blocking), 120)

    with cluster_of(2, ["us", "eu"]) as cluster:
        asyncio.run(main([node.url for node in cluster.nodes]))
