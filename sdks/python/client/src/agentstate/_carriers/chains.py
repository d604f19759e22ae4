"""The HTTP clients. Their connections belong to one process, and those of asyncio to one event loop."""

from __future__ import annotations

import asyncio
import contextlib
import os
import ssl
import weakref
from collections.abc import AsyncGenerator, Callable
from dataclasses import dataclass
from types import FunctionType

import httpx2

from .direct import AsyncDirect, Direct
from .._concurrency.per_loop import PerLoop
from .._concurrency.per_process import PerProcess, current_process
from .proxies import AsyncProxyTransport, ProxyTransport
from ..errors import ConfigurationError

HttpOption = httpx2.Client | Callable[[], httpx2.Client] | None
AsyncHttpOption = httpx2.AsyncClient | Callable[[], httpx2.AsyncClient] | None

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


class _Instrumentation:
    """Detects whether tracing or a mock has wrapped a method of httpx2. It then has to see every call."""

    def __init__(self) -> None:
        self._originals: tuple[object, object] = (None, None)

    def has_replaced(self, send: object, handle: object) -> bool:
        # By identity, because a wrapper can compare equal to its function.
        if send is self._originals[0] and handle is self._originals[1]:
            return False
        for method in (send, handle):
            if type(method) is not FunctionType or not method.__globals__.get("__name__", "").startswith("httpx2."):
                return True
        self._originals = send, handle
        return False


_of_threads, _of_loops = _Instrumentation(), _Instrumentation()


@dataclass
class _User:
    """The process and the loop that use an HTTP client of the caller, which can't be copied for others."""

    process: tuple[int, int]
    loop: asyncio.AbstractEventLoop | None
    has_changed_loop: bool = False


_users: weakref.WeakKeyDictionary[object, _User] = weakref.WeakKeyDictionary()


def _use(http: object, loop: asyncio.AbstractEventLoop | None) -> None:
    """Rejects a second process or loop, which could receive the responses of the first."""
    user = _users.get(http) or _users.setdefault(http, _User(current_process(), loop))
    is_inherited = user.process != current_process()
    if not is_inherited and user.loop is loop:
        return
    if is_inherited or (user.loop is not None and not user.loop.is_closed()):
        raise ConfigurationError(
            f'the "http" client has connections of another {"process" if is_inherited else "event loop"}; '
            f"pass a function that creates one: http=lambda: httpx2.{'AsyncClient' if loop else 'Client'}(...)"
        )
    user.loop, user.has_changed_loop = loop, True


class Connections:
    """The HTTP client and the direct connections of each process."""

    may_be_stale = False

    def __init__(self, http: HttpOption) -> None:
        self._given = None if callable(http) else http
        self._clients = PerProcess(http if callable(http) else _new_client)
        self._direct = PerProcess(lambda: Direct(_certificates())) if http is None else None
        if self._given is None:
            self._clients.get()
        self.direct()

    @staticmethod
    def is_instrumented() -> bool:
        """Whether the program observes the requests of httpx2."""
        return _of_threads.has_replaced(httpx2.Client.send, httpx2.HTTPTransport.handle_request)

    def direct(self) -> Direct | None:
        """Returns the direct connections of this process, or ``None`` if every request needs httpx2."""
        return None if self._direct is None or self.is_instrumented() else self._direct.get()

    def client(self) -> httpx2.Client:
        """Returns the HTTP client of this process."""
        if self._given is None:
            return self._clients.get()
        _use(self._given, None)
        return self._given

    def close(self) -> None:
        """Closes the connections of this process, unless the caller provided the HTTP client."""
        if (client := self._clients.existing()) is not None:
            client.close()
        if self._direct is not None and (direct := self._direct.existing()) is not None:
            direct.close()


class _LoopClient:
    """The connections of one loop. They are closed when the loop shuts down its generators, as ``asyncio.run`` does."""

    def __init__(self, create: Callable[[], httpx2.AsyncClient]) -> None:
        self._create = create
        self._http = create()
        self.direct = self._new_direct()
        self._closer: AsyncGenerator[None, None] | None = None
        self._is_closed = False

    async def get(self) -> httpx2.AsyncClient:
        if self._is_closed:
            return self._http
        if self._http.is_closed:
            # Other generators can still send requests during the shutdown, for example to release a lease.
            self._http, self.direct, self._closer = self._create(), self._new_direct(), None
        if self._closer is None:
            self._closer = _closing(self._http, self.direct)
            await anext(self._closer)
        return self._http

    async def close(self) -> None:
        self._is_closed = True
        closer, self._closer = self._closer, None
        if closer is not None:
            await closer.aclose()

    def _new_direct(self) -> AsyncDirect | None:
        return AsyncDirect(_certificates()) if self._create is _new_async_client else None


async def _closing(http: httpx2.AsyncClient, direct: AsyncDirect | None) -> AsyncGenerator[None, None]:
    try:
        yield
    finally:
        if direct is not None:
            direct.close()
        await http.aclose()
        await asyncio.sleep(0)  # A transport closes its socket in the next iteration of the loop.


class AsyncConnections:
    """The HTTP client and the direct connections of each event loop."""

    def __init__(self, http: AsyncHttpOption) -> None:
        self._given = None if callable(http) else http
        create = http if callable(http) else _new_async_client
        self._clients = PerLoop(lambda: _LoopClient(create))
        if http is None:
            _certificates()  # The first request must not block its loop with this.

    @staticmethod
    def is_instrumented() -> bool:
        """Whether the program observes the requests of httpx2."""
        return _of_loops.has_replaced(httpx2.AsyncClient.send, httpx2.AsyncHTTPTransport.handle_async_request)

    async def direct(self) -> AsyncDirect | None:
        """Returns the direct connections of the running loop, or ``None`` if every request needs httpx2."""
        if self._given is not None or self.is_instrumented():
            return None
        client = self._clients.get()
        await client.get()
        return client.direct

    async def client(self) -> httpx2.AsyncClient:
        """Returns the HTTP client of the running loop."""
        if self._given is None:
            return await self._clients.get().get()
        _use(self._given, asyncio.get_running_loop())
        return self._given

    @property
    def may_be_stale(self) -> bool:
        """Whether the caller's HTTP client may have connections of a closed loop. Each raises one ``RuntimeError``."""
        given = self._given
        return given is not None and not given.is_closed and _users[given].has_changed_loop

    async def close(self) -> None:
        """Closes the connections of this process, each in its loop, unless the caller provided the HTTP client."""
        for loop, client in self._clients.all().items():
            if loop is asyncio.get_running_loop():
                await client.close()
            elif loop.is_running():
                with contextlib.suppress(RuntimeError):  # The loop was closed just now.
                    asyncio.run_coroutine_threadsafe(client.close(), loop)


def _new_client() -> httpx2.Client:
    tls = _certificates()
    return httpx2.Client(transport=ProxyTransport(lambda proxy: httpx2.HTTPTransport(tls, limits=_LIMITS, proxy=proxy)))


def _new_async_client() -> httpx2.AsyncClient:
    tls = _certificates()
    transport = AsyncProxyTransport(lambda proxy: httpx2.AsyncHTTPTransport(tls, limits=_LIMITS, proxy=proxy))
    return httpx2.AsyncClient(transport=transport)
