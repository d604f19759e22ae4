"""A worker of runs.py. Arguments: the URL of a node; optionally a namespace and a concurrency."""

import asyncio
import os
import sys
import time
from typing import Any

from agentstate import AsyncClient, AsyncRunContext


async def serve_runs(url: str, namespace: str = "bench", concurrency: str = "64") -> None:
    async def step(key: str) -> str:
        return "done"

    async def stream(run: AsyncRunContext, tokens: int, pause: float) -> None:
        """Each token is the time at which it was due, so a slow worker shows as delay."""
        start = time.time()
        for due in (start + number * pause for number in range(tokens)):
            await asyncio.sleep(due - time.time())
            await run.emit(due, wait=False)

    async def handle(run: AsyncRunContext) -> Any:
        if run.input == "steps":
            return [await run.once(name, step) for name in "abc"]
        if run.input == "ask":
            # Copies of a run whose handler stays in memory would be replayed, instead of waiting.
            return await run.ask("approve", suspend=True)
        if isinstance(run.input, dict):
            return await stream(run, **run.input)
        await run.emit(os.getpid())
        if run.input == "hang":
            await asyncio.Event().wait()

    print("ready", flush=True)
    client = AsyncClient(url)
    await client.runs(namespace).serve(handle, concurrency=int(concurrency))


asyncio.run(serve_runs(*sys.argv[1:]))
