"""Conditions that a program or a network imposes on the calls of an adapter."""

from __future__ import annotations

import asyncio
import os
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, contextmanager, suppress
from urllib.parse import urlsplit

from agentstate import AgentStateError, AsyncClient, Client, Retry

# Only ends a test that hangs.
DEADLINE_SECONDS = 60


@contextmanager
def busy_default_executor() -> Iterator[None]:
    """Occupies the default executor of the running loop, as blocking tools do."""
    loop, finish = asyncio.get_running_loop(), threading.Event()
    loop.set_default_executor(ThreadPoolExecutor(1))
    tool = loop.run_in_executor(None, finish.wait, DEADLINE_SECONDS)
    try:
        yield
        assert not tool.done(), "the calls have waited for the default executor"
    finally:
        finish.set()


class SlowNetwork:
    """A relay to a node. It holds back the first request that has a text, even after its client has disconnected."""

    def __init__(self, node_url: str, text: bytes) -> None:
        self.held, self.released, self.answered = asyncio.Event(), asyncio.Event(), asyncio.Event()
        self.is_lossy = False
        """Whether the client loses the connection of the held request, which has the same effect as a timeout."""
        self.writers: list[asyncio.StreamWriter] = []
        self._node, self._text = urlsplit(node_url), text

    async def relay(self, requests: asyncio.StreamReader, client: asyncio.StreamWriter) -> None:
        responses, node = await asyncio.open_connection(self._node.hostname, self._node.port)
        self.writers += [client, node]
        is_late = False

        async def forward_requests() -> None:
            nonlocal is_late
            while data := await requests.read(2**20):
                if self._text in data and not self.held.is_set():
                    is_late = True
                    self.held.set()
                    if self.is_lossy:
                        client.close()
                    await self.released.wait()
                node.write(data)

        async def forward_responses() -> None:
            while data := await responses.read(2**20):
                if is_late:
                    self.answered.set()
                client.write(data)

        await asyncio.gather(forward_requests(), forward_responses(), return_exceptions=True)

    async def abandon(self, write: Awaitable[object], *, is_cancelled: bool) -> None:
        """Starts a write. When its request is held back, the write is cancelled or loses its connection."""
        self.is_lossy = not is_cancelled
        task = asyncio.ensure_future(write)
        await asyncio.wait_for(self.held.wait(), DEADLINE_SECONDS)
        if is_cancelled:
            task.cancel()
        with suppress(asyncio.CancelledError, AgentStateError):
            await task

    async def deliver(self) -> None:
        """Sends the held request, and waits for the node's response."""
        self.released.set()
        await asyncio.wait_for(self.answered.wait(), DEADLINE_SECONDS)


@asynccontextmanager
async def slow_network(
    connect: Callable[..., Client | AsyncClient], text: bytes, node_url: str | None = None
) -> AsyncIterator[tuple[SlowNetwork, Client | AsyncClient]]:
    """Yields a network, and a client without retries that uses it."""
    network = SlowNetwork(node_url or os.environ["AGENTSTATE_ENDPOINT"], text)
    server = await asyncio.start_server(network.relay, "127.0.0.1", 0)
    client = connect(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}", retry=Retry(max_retries=0))
    try:
        yield network, client
    finally:
        client.close() if isinstance(client, Client) else await client.aclose()
        network.released.set()
        for one in (server, *network.writers):
            one.close()
        await asyncio.gather(*(one.wait_closed() for one in network.writers), return_exceptions=True)
