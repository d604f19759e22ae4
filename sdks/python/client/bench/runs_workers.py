"""A worker of runs.py, with one handler for each system.

Arguments: the system and its URL; then a namespace and a concurrency for AgentState, or a polling interval for DBOS.
"""

import asyncio
import os
import sys
import threading
import time
from typing import Any

system, url, *options = sys.argv[1:]


async def serve_runs(namespace: str = "bench", concurrency: str = "64") -> None:
    from agentstate import AsyncClient, AsyncRunContext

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


def serve_dbos() -> None:
    from dbos import DBOS

    DBOS(config={"name": "bench", "system_database_url": url, "log_level": "ERROR"})

    @DBOS.step()
    def step() -> str:
        return "done"

    # A stream write in a step is repeated by a recovery, like the output of a run.
    @DBOS.step()
    def emit(kind: str) -> None:
        DBOS.write_stream("output", os.getpid())
        if kind == "hang":
            threading.Event().wait()

    @DBOS.workflow(name="handle")
    def handle(kind: str) -> Any:
        return [step() for _ in "abc"] if kind == "steps" else emit(kind)

    DBOS.launch()
    DBOS.register_queue("bench", **({"polling_interval_sec": float(options[0])} if options else {}))
    print("ready", flush=True)
    threading.Event().wait()


if system == "dbos":
    serve_dbos()
else:
    asyncio.run(serve_runs(*options))
