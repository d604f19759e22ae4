"""Measures runs on a new node and on one with old runs, and prints JSON. Started by ``npm run bench -- runs``.

Arguments: the URL of a node, the number of old runs, ``--rounds`` and ``--seconds``.
The workers are processes of runs_workers.py.
"""

import asyncio
import json
import os
import re
import sys
import time
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from random import Random
from statistics import median
from typing import Any

from agentstate import AsyncClient
from nodes import cluster_of

WORKERS = str(Path(__file__).with_name("runs_workers.py"))
SAMPLES = 15
RUNS = 1_000
SENDERS = 16
TAKEOVER_DEADLINE_SECONDS = 60
IDLE_SECONDS = 5
STREAMS = 500
TOKENS_PER_SECOND = 20
STREAM_SECONDS = 15
RAMP_SECONDS = 3


class System:
    def __init__(self, url: str) -> None:
        self.url = url
        self.client = AsyncClient(url)
        self.runs = self.client.runs("bench")

    async def send(self, kind: str) -> str:
        return (await self.runs.send(uuid.uuid4().hex, kind)).id

    async def outputs(self, id: str) -> AsyncIterator[Any]:
        async for event in self.runs.events(id):
            if event.type == "output":
                yield event.data

    async def is_busy(self) -> bool:
        return await self.client.count("bench", {"tags": {"state": "ready"}}) > 0


@asynccontextmanager
async def worker(system: System, *options: str) -> AsyncIterator[None]:
    process = await asyncio.create_subprocess_exec(sys.executable, WORKERS, system.url, *options, stdout=-1)
    try:
        assert process.stdout and await process.stdout.readline(), "the worker has not started"
        yield
    finally:
        if process.returncode is None:
            process.kill()
        await process.wait()


async def first_event_ms(system: System) -> float:
    times, random = [], Random(1)
    for _ in range(SAMPLES):
        # Without a random pause, each run would meet the same phase of a polling loop.
        await asyncio.sleep(0.1 + random.random() * 0.4)
        start = time.perf_counter()
        await anext(system.outputs(await system.send("emit")))
        times.append((time.perf_counter() - start) * 1_000)
    return median(times)


async def runs_per_second(system: System) -> float:
    remaining, start = iter(range(RUNS)), time.perf_counter()

    async def send() -> None:
        for _ in remaining:
            await system.send("steps")

    await asyncio.gather(*(send() for _ in range(SENDERS)))
    while await system.is_busy():  # noqa: ASYNC110
        await asyncio.sleep(0.05)
    return RUNS / (time.perf_counter() - start)


async def warm_up(system: System, seconds: int) -> None:
    """V8 optimizes the code of a node during its first thousands of calls."""

    async def read() -> None:
        for _ in range(5):
            await anext(system.outputs(await system.send("emit")))

    end = time.perf_counter() + seconds
    while time.perf_counter() < end:
        await runs_per_second(system)
        await asyncio.gather(*(read() for _ in range(SENDERS)))


async def takeover_seconds(system: System) -> float:
    """Kills the worker of a run while a second one is idle."""
    async with worker(system):
        outputs = system.outputs(await system.send("hang"))
        os.kill(await anext(outputs), 9)
        start = time.perf_counter()
        await asyncio.wait_for(anext(outputs), TAKEOVER_DEADLINE_SECONDS)
        return time.perf_counter() - start


async def idle_requests(system: System) -> float:
    async def total() -> int:
        metrics = (await system.client.request("GET", "/metrics")).content.decode()
        return sum(map(int, re.findall(r"(?m)^agentstate_ops_total\{.*\} (\d+)$", metrics)))

    await asyncio.sleep(1)
    before = await total()
    await asyncio.sleep(IDLE_SECONDS)
    return await total() - before


async def token_delay_ms(system: System) -> float:
    """One worker streams all runs, and this process reads them. Returns the 95th percentile."""
    runs, delays, tokens = system.client.runs("streams"), list[float](), TOKENS_PER_SECOND * STREAM_SECONDS

    async def chat(number: int, tokens: int) -> None:
        await asyncio.sleep(number / STREAMS * RAMP_SECONDS)
        run = await runs.send(uuid.uuid4().hex, {"tokens": tokens, "pause": 1 / TOKENS_PER_SECOND})
        delays.extend([time.time() - event.data async for event in runs.events(run.id) if event.type == "output"])

    async with worker(system, "streams", str(STREAMS)):
        for count in (2 * TOKENS_PER_SECOND, tokens):  # The first pass is a warm-up.
            delays.clear()
            await asyncio.gather(*(chat(number, count) for number in range(STREAMS)))
    assert len(delays) >= STREAMS * tokens, f"{len(delays)} of {STREAMS * tokens} tokens have arrived"
    if repeated := len(delays) - STREAMS * tokens:
        print(f"overloaded: runs have lost their leases, and repeated {repeated} tokens", file=sys.stderr)
    return sorted(delays)[int(len(delays) * 0.95)] * 1_000


async def add_old_runs(system: System, count: int) -> None:
    """Stores copies of a finished run, and as many of a waiting run with its queue. Each has its own thread."""
    sent = [await system.runs.wait(await system.send(kind)) for kind in ("emit", "ask")]
    await asyncio.sleep(1)
    ids = [*(f"runs/run/{run.id}" for run in sent), f"runs/queue/{sent[1].thread}"]
    stored = await system.client.get_many("bench", ids)
    puts = json.dumps([{"op": "put", **one.model_dump(include={"id", "type", "body", "tags"})} for one in stored])
    names = re.compile("|".join(name for run in sent for name in (run.id, run.thread)))
    for start in range(0, count, 40):
        copies = (json.loads(names.sub(rf"\g<0>-{number}", puts)) for number in range(start, min(start + 40, count)))
        await system.client.batch("bench", [put for copy in copies for put in copy])


async def medians(measure: Callable[[System], Awaitable[float]], systems: list[System], rounds: int) -> list[float]:
    """The systems take turns, so that neither their order nor the machine favors one."""
    figures = [[await measure(system) for system in systems] for _ in range(rounds)]
    return [median(column) for column in zip(*figures, strict=True)]


async def measure_all(new: System, full: System, old_runs: int, rounds: int, seconds: int) -> dict[str, Any]:
    async with worker(new), worker(full):
        requests = await idle_requests(new)
        await add_old_runs(full, old_runs)
        for system in (new, full):
            await warm_up(system, 5 * seconds)
        return {
            "idle_requests": requests,
            "first_event_ms": await medians(first_event_ms, [new, full], rounds),
            "runs_per_second": await medians(runs_per_second, [new, full], rounds),
            "token_delay_ms": await token_delay_ms(new),
            "takeover_seconds": await takeover_seconds(new),
        }


def main() -> None:
    url, *numbers = sys.argv[1:]
    with cluster_of(1) as second:
        print(json.dumps(asyncio.run(measure_all(System(url), System(second.nodes[0].url), *map(int, numbers)))))


main()
