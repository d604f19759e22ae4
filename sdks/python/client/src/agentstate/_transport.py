"""Sends the requests of all views of a client. A request passes three layers, each of which calls only the next:

1. ``Sharing`` lets concurrent calls share a request.
2. ``Retries`` selects a node, and repeats the request where that is safe.
3. A ``Carrier`` delivers one attempt: on a channel, on a direct connection, or through httpx2.

The layers are coroutines, which ``Transport`` runs without an event loop; see ``runtimes``.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

import httpx2

from ._answers import Answer, Request
from ._calls import Call, Positions
from ._carriers.chains import Chains, LoopChains, ProcessChains
from ._carriers.open_streams import AsyncOpenStream, OpenStream
from ._concurrency.runtimes import complete
from ._concurrency.write_order import Turn
from ._retries.retries import Retries
from ._sharing.gathering import Support
from ._sharing.sharing import Sharing
from .options import Settings

Result = TypeVar("Result")


class _Layers:
    def __init__(self, settings: Settings, session: Positions | None, chains: Chains) -> None:
        self.settings = settings
        self.session = session
        self.runtime = chains.runtime
        self.has_custom_http = chains.has_custom_http
        self.creates_clients = chains.creates_clients
        """The program provides the HTTP client, whose connections or hooks may be bound to its event loop."""
        support = Support()
        self._chains = chains
        self._retries = Retries(settings, chains, support.learn)
        self.leases = self._retries.tokens.leases
        self._sharing = Sharing(settings, support, self._retries, chains)

    def _parse(self, call: Call[Result], response: Answer) -> Result:
        if self.session is not None:
            self.session.saw(call.ns, response.position)
        return call.parse(response)


class Transport(_Layers):
    """The transport of ``Client``. Threads and forked processes can share it."""

    def __init__(
        self, settings: Settings, session: Positions | None, http: httpx2.Client | Callable[[], httpx2.Client] | None
    ) -> None:
        super().__init__(settings, session, ProcessChains(http, settings.timeout))

    def run(self, call: Call[Result]) -> Result:
        """Sends a call and returns its parsed result."""
        return self._parse(call, complete(self._sharing.send(call.request)))

    def send(self, request: Request) -> Answer:
        """Returns the successful response to a request."""
        return complete(self._sharing.send(request))

    def open(self, request: Request, silence: float) -> OpenStream:
        """Opens a stream. The caller reads it and reopens it after a failure."""
        return OpenStream(complete(self._retries.open(request, silence)))

    def close(self) -> None:
        """Closes the connections, unless the caller provided the HTTP client."""
        complete(self._chains.close())


class AsyncTransport(_Layers):
    """Like ``Transport``, for ``AsyncClient`` and any event loop."""

    def __init__(
        self,
        settings: Settings,
        session: Positions | None,
        http: httpx2.AsyncClient | Callable[[], httpx2.AsyncClient] | None,
    ) -> None:
        super().__init__(settings, session, LoopChains(http, settings.timeout))

    async def run(self, call: Call[Result], turn: Turn | None = None) -> Result:
        if turn is not None:
            await turn.wait()
        return self._parse(call, await self._sharing.send(call.request))

    async def send(self, request: Request) -> Answer:
        return await self._sharing.send(request)

    async def open(self, request: Request, silence: float, *, may_be_direct: bool = False) -> AsyncOpenStream:
        """A direct stream is cheaper for many small reads, but ``close`` of the client doesn't end it."""
        return AsyncOpenStream(await self._retries.open(request, silence, may_be_direct), self.runtime)

    async def close(self) -> None:
        await self._chains.close()
