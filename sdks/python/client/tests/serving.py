"""Serves runs with an ``AsyncClient`` in the process of a test."""

from __future__ import annotations

import asyncio
import uuid
from contextlib import asynccontextmanager

import agentstate


@asynccontextmanager
async def serving(url, handle, namespace=None, token=None, http=None, **options):
    async with agentstate.AsyncClient(url, token=token, http=http) as client:
        runs = client.runs(namespace or uuid.uuid4().hex)
        worker = asyncio.create_task(runs.serve(handle, on_error=print, **{"retry_delay": 0, **options}))
        try:
            yield runs
        finally:
            worker.cancel()
            await asyncio.wait({worker})


def finished(url, handle, **options):
    """Serves one run, and answers its questions with ``False``. Returns it and its output."""

    async def main():
        async with serving(url, handle, **options) as runs:
            id = (await runs.send("thread", None)).id
            while (run := await runs.wait(id, timeout_seconds=40)).status == "waiting":
                await runs.answer(id, run.questions[0].id, False)
            output = agentstate.valid_output([event async for event in runs.events(id)])
            return run, [event.data for event in output]

    return asyncio.run(main())
