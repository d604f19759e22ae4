"""Serves the project in `fixtures` on loopback, and watches the folder of its graphs."""

import asyncio
import socket
from contextlib import asynccontextmanager
from pathlib import Path

import agentstate
import httpx
import pytest
import uvicorn
from agentstate_langgraph.server import AgentServer
from langgraph_sdk import get_client
from starlette.applications import Starlette
from starlette.routing import Mount

PROJECT = Path(__file__).with_name("fixtures")


class Shop:
    def __init__(self, folder):
        self.folder = folder

    def notes(self, name):
        return (self.folder / name).read_text().split() if (self.folder / name).exists() else []

    def set(self, name, text=""):
        (self.folder / name).write_text(text)

    async def reaches_gate(self, times=1):
        await until(lambda: len(self.notes("gate-reached")) >= times)


async def until(look):
    """The limit only ends a test that hangs."""
    async with asyncio.timeout(120):
        while not (found := await value if asyncio.iscoroutine(value := look()) else value):  # noqa: ASYNC110
            await asyncio.sleep(0.01)
    return found


def connect(url, user=None):
    return get_client(url=url, api_key=None, headers={"authorization": user} if user else None)


@asynccontextmanager
async def serving(config, namespace, **options):
    """Yields the URL of a server that is mounted in another application."""
    async with agentstate.AsyncClient() as client:
        server = AgentServer(PROJECT / config, client, namespace=namespace, **options)
        application = Starlette(routes=[Mount("/agent", server)])
        web = uvicorn.Server(
            uvicorn.Config(application, log_level="error", lifespan="off", timeout_graceful_shutdown=0)
        )
        listener = socket.create_server(("127.0.0.1", 0))
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        worker = asyncio.create_task(server.work(on_error=lambda *_: None, drain_seconds=0))
        answering = asyncio.create_task(web.serve([listener]))
        try:
            yield f"http://127.0.0.1:{listener.getsockname()[1]}/agent"
        finally:
            web.should_exit = True
            worker.cancel()
            # A second cancellation skips the half second that a worker gives its last claim.
            asyncio.get_running_loop().call_later(0.01, worker.cancel)
            await asyncio.wait([worker, answering])


async def new_thread(api, **options):
    return (await api.threads.create(**options))["thread_id"]


def say(text):
    return {"messages": [{"role": "user", "content": text}]}


def texts(values):
    return [message["content"] for message in values["messages"]]


async def refusal(call):
    with pytest.raises(httpx.HTTPStatusError) as caught:
        await call
    return caught.value.response.status_code
