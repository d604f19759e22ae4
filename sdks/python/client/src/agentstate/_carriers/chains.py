"""Chains the carriers: a channel, else a direct connection, else httpx2.

Connections belong to one process, and those of asyncio to one event loop, so each has a chain of its own.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import ssl
from abc import ABC, abstractmethod
from collections.abc import AsyncGenerator, Callable
from functools import partial

import httpx2

from .._answers import Answer, timeout_error
from .._concurrency.per_loop import PerLoop
from .._concurrency.per_process import PerProcess
from .._concurrency.runtimes import Asyncio, Blocking, Runtime
from ..errors import ConfigurationError
from .carrier import Attempt, Carrier
from .channels import ChannelCarrier
from .connections import AsyncConnection, BlockingConnection
from .direct import DirectCarrier
from .direct_stream import DirectStream
from .httpx import HttpClient, HttpxCarrier, use_borrowed
from .instrumentation import Instrumentation
from .proxies import AsyncProxyTransport, ProxyTransport

HttpOption = HttpClient | Callable[[], HttpClient] | None

# Each watch occupies a connection, so the number of connections is unlimited.
_LIMITS = httpx2.Limits(max_connections=None, max_keepalive_connections=20)
# A context can contain locks.
_contexts: PerProcess[dict[tuple[str | None, str | None], ssl.SSLContext]] = PerProcess(dict)


def _certificates() -> ssl.SSLContext:
    """Loads the trusted certificates once, because this is the slowest step in creating a client."""
    contexts, settings = _contexts.get(), (os.environ.get("SSL_CERT_FILE"), os.environ.get("SSL_CERT_DIR"))
    if settings not in contexts:
        try:
            contexts[settings] = httpx2.create_ssl_context()
        except OSError as error:
            raise ConfigurationError(
                f"cannot load the trusted certificates ({error}); set SSL_CERT_FILE to a PEM file"
            ) from error
    return contexts[settings]


class _Chain:
    """With the option ``http``, httpx2 is the only carrier."""

    def __init__(self, http: HttpOption, runtime: Runtime, timeout: float) -> None:
        is_async = isinstance(runtime, Asyncio)
        client = _new_client(is_async) if http is None else http() if callable(http) else http
        self.httpx = HttpxCarrier(client, runtime, timeout)
        self.direct: DirectCarrier | None = None
        self._channels: ChannelCarrier | None = None
        if http is None:
            kind = AsyncConnection if is_async else BlockingConnection
            self.direct = DirectCarrier(kind, _certificates(), self.httpx)
            self._channels = ChannelCarrier(self.direct)
        self.first: Carrier = self._channels or self.httpx

    async def close(self) -> None:
        if self._channels is not None:
            self._channels.close()
        await self.httpx.close()


def _new_client(is_async: bool) -> HttpClient:
    tls = _certificates()
    if is_async:
        transport = AsyncProxyTransport(lambda proxy: httpx2.AsyncHTTPTransport(tls, limits=_LIMITS, proxy=proxy))
        return httpx2.AsyncClient(transport=transport)
    return httpx2.Client(transport=ProxyTransport(lambda proxy: httpx2.HTTPTransport(tls, limits=_LIMITS, proxy=proxy)))


class Chains(ABC):
    """The carrier of a client. It passes each attempt to the chain of the calling process or loop."""

    def __init__(self, http: HttpOption, runtime: Runtime, timeout: float) -> None:
        self.runtime = runtime
        self.instrumentation = Instrumentation(is_async=isinstance(runtime, Asyncio))
        self._new_chain = partial(_Chain, http, runtime, timeout)
        self._borrowed = None if http is None or callable(http) else self._new_chain()
        self.has_custom_http = http is not None
        self._http = http

    def creates_clients(self) -> bool:
        """Whether the option ``http`` provides a client for another loop. A function may always return the same one."""
        return callable(self._http) and self._http() is not self._http()

    async def handle_request(self, attempt: Attempt) -> Answer:
        chain = await self._chain()
        return await (chain.httpx if self.instrumentation.is_active() else chain.first).handle_request(attempt)

    async def open_directly(self, attempt: Attempt) -> tuple[Answer, DirectStream] | None:
        """Like ``DirectCarrier.open``, for ``AsyncClient``."""
        direct = None if self.instrumentation.is_active() else (await self._chain()).direct
        try:
            return await self.runtime.during(attempt.wait, direct.open(attempt)) if direct else None
        except TimeoutError as error:
            raise timeout_error(attempt.endpoint, attempt.timeout) from error

    async def httpx(self) -> HttpxCarrier:
        """Returns the last carrier, which can also open watches and probe addresses."""
        return (await self._chain()).httpx

    async def _chain(self) -> _Chain:
        if self._borrowed is None:
            return await self._own_chain()
        use_borrowed(self._borrowed.httpx.http)
        return self._borrowed

    @abstractmethod
    async def _own_chain(self) -> _Chain: ...

    @abstractmethod
    async def close(self) -> None:
        """Closes the connections of this process, unless the caller provided the HTTP client."""


class ProcessChains(Chains):
    """The chains of ``Client``."""

    def __init__(self, http: HttpOption, timeout: float) -> None:
        super().__init__(http, Blocking(), timeout)
        self._chains = PerProcess(self._new_chain)
        if self._borrowed is None:
            self._chains.get()

    async def _own_chain(self) -> _Chain:
        return self._chains.get()

    async def close(self) -> None:
        if (chain := self._chains.existing()) is not None:
            await chain.close()


class LoopChains(Chains):
    """The chains of ``AsyncClient``."""

    def __init__(self, http: HttpOption, timeout: float) -> None:
        self._asyncio = Asyncio()
        super().__init__(http, self._asyncio, timeout)
        self._chains = PerLoop(lambda: _LoopChain(self._new_chain))
        if http is None:
            _certificates()  # The first request must not block its loop with this.

    async def _own_chain(self) -> _Chain:
        return await self._chains.get().get()

    async def close(self) -> None:
        await self._asyncio.close()
        for loop, chain in self._chains.all().items():
            if loop is asyncio.get_running_loop():
                await chain.close()
            elif loop.is_running():
                with contextlib.suppress(RuntimeError):  # The loop was closed just now.
                    asyncio.run_coroutine_threadsafe(chain.close(), loop)


class _LoopChain:
    """The chain of one loop. It is closed when the loop shuts down its generators, as ``asyncio.run`` does."""

    def __init__(self, create: Callable[[], _Chain]) -> None:
        self._create = create
        self._chain = create()
        self._closer: AsyncGenerator[None, None] | None = None
        self._is_closed = False

    async def get(self) -> _Chain:
        if self._is_closed:
            return self._chain
        if self._chain.httpx.http.is_closed:
            # Other generators can still send requests during the shutdown, for example to release a lease.
            self._chain, self._closer = self._create(), None
        if self._closer is None:
            self._closer = _closing(self._chain)
            await anext(self._closer)
        return self._chain

    async def close(self) -> None:
        self._is_closed = True
        closer, self._closer = self._closer, None
        if closer is not None:
            await closer.aclose()


async def _closing(chain: _Chain) -> AsyncGenerator[None, None]:
    try:
        yield
    finally:
        await chain.close()
        await asyncio.sleep(0)  # A transport closes its socket in the next iteration of the loop.
