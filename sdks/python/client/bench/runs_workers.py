"""A worker of runs.py, with one handler for each system. Arguments: the system, its URL, and a polling interval."""

import asyncio
import os
import sys
import threading
from typing import Any

system, url, *polling_seconds = sys.argv[1:]


async def serve_runs() -> None:
    from agentstate import AsyncClient, AsyncRunContext

    async def step(key: str) -> str:
        return "done"

    async def handle(run: AsyncRunContext) -> Any:
        if run.input == "steps":
            return [await run.once(name, step) for name in "abc"]
        if run.input == "ask":
            return await run.ask("approve")
        await run.emit(os.getpid())
        if run.input == "hang":
            await asyncio.Event().wait()

    print("ready", flush=True)
    await AsyncClient(url).runs("bench").serve(handle, concurrency=64)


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
    DBOS.register_queue("bench", **({"polling_interval_sec": float(polling_seconds[0])} if polling_seconds else {}))
    print("ready", flush=True)
    threading.Event().wait()


if system == "dbos":
    serve_dbos()
else:
    asyncio.run(serve_runs())
