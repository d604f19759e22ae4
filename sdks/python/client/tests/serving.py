"""Serves runs in the process of a test."""

from __future__ import annotations

import asyncio
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, contextmanager, suppress

from nodes import until

import agentstate
from agentstate._concurrency.runtimes import complete, result_of

DEADLINE = 60
ENDS = ("done", "stopped", "failed")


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


@contextmanager
def pool(kind, url, name, handlers, disturb=None, **options):
    """The handlers are coroutines for either client. ``disturb`` gets each request, and a function that sends it."""
    options = {"suspend_after_seconds": 600, "ttl_seconds": 600, **options}
    client, stop = getattr(agentstate, kind)(url), threading.Event()
    if disturb:
        retries = client._transport._retries
        send = retries.send
        retries.send = lambda request, failure=None: disturb(request, lambda: send(request, failure))

    async def serve():
        worker = asyncio.create_task(client.runs(name).serve(handlers, **options))
        await asyncio.to_thread(stop.wait)
        worker.cancel()
        with suppress(asyncio.CancelledError):
            await worker

    def serve_blocking():
        blocking = {agent: lambda run, handle=handle: complete(handle(run)) for agent, handle in handlers.items()}
        with client:
            client.runs(name).serve(blocking, stop=stop, **options)

    with ThreadPoolExecutor(1) as executor:
        worker = executor.submit(serve_blocking if kind == "Client" else lambda: asyncio.run(serve()))
        try:
            yield
        finally:
            stop.set()
            worker.result(DEADLINE)


async def block(kind, event):
    await result_of(event.wait(DEADLINE) if kind == "Client" else asyncio.to_thread(event.wait, DEADLINE))


def ended(client, run):
    return until("the end", lambda: (now := client.runs(run.namespace).get(run.id)).status in ENDS and now)
