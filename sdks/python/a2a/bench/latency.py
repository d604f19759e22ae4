"""Measures the time from an agent's event on one replica to its arrival at a subscriber of another replica.

``PYTHONPATH=tests:../testkit python bench/latency.py [EVENTS]`` starts one node, PostgreSQL, and two replicas for each.
It needs the packages of tests/requirements.txt, and asyncpg. The systems take turns, so changes in the machine's speed
affect both alike.
"""

import asyncio
import sys
import time
from collections.abc import Callable
from contextlib import AsyncExitStack, aclosing
from random import Random
from statistics import quantiles

from a2a.types import SubscribeToTaskRequest
from nodes import cluster_of
from postgres import postgres
from replica import Replica, replica

EVENTS_PER_TASK = 50
# Random, so that events don't keep step with the polling.
PAUSE_SECONDS = (0.01, 0.05)
# Creates tables and connections, and lets Node compile the server's code.
WARM_UP_SECONDS = 12


async def run_task(writer: Replica, reader: Replica, pause: Callable[[], float]) -> list[float]:
    """Returns the latencies of the events of one task in milliseconds."""

    async def write() -> None:
        for _ in range(EVENTS_PER_TASK):
            await asyncio.sleep(pause())
            writer.script(str(time.monotonic()))
        writer.script("done")

    request = SubscribeToTaskRequest(id=await writer.send("Start"))
    async with aclosing(reader.client.subscribe(request)) as events:
        await anext(events)
        writing = asyncio.create_task(write())
        latencies = [
            1_000 * (time.monotonic() - float(part.text))
            async for event in events
            for part in event.artifact_update.artifact.parts
        ]
    await writing
    assert len(latencies) == EVENTS_PER_TASK
    return latencies


async def warm_up(writer: Replica, reader: Replica) -> None:
    await run_task(writer, reader, lambda: 0)
    end = time.monotonic() + WARM_UP_SECONDS
    while time.monotonic() < end:
        await run_task(writer, reader, lambda: 0)


async def main(count: int) -> None:
    async with AsyncExitStack() as stack:
        [node] = stack.enter_context(cluster_of(1)).nodes
        database = dict(pair.split("=") for pair in stack.enter_context(postgres(tcp=True)).split())
        urls = {"AgentState": node.url, "PostgreSQL": "postgresql+asyncpg://{user}@{host}:{port}".format(**database)}
        pairs = {name: [await stack.enter_async_context(replica(url)) for _ in range(2)] for name, url in urls.items()}
        latencies: dict[str, list[float]] = {name: [] for name in urls}
        random = Random(1)
        await asyncio.gather(*(warm_up(*pair) for pair in pairs.values()))
        for _ in range(count // EVENTS_PER_TASK):
            for name, (writer, reader) in pairs.items():
                latencies[name] += await run_task(writer, reader, lambda: random.uniform(*PAUSE_SECONDS))
    for name, measured in latencies.items():
        cuts = quantiles(measured, n=100)
        print(f"{name}: {len(measured)} events, p50 {cuts[49]:.1f} ms, p95 {cuts[94]:.1f} ms, p99 {cuts[98]:.1f} ms")


asyncio.run(main(int(sys.argv[1]) if len(sys.argv) > 1 else 300))
