"""Pooled connections straight to a node or gateway. They need a fraction of the CPU time of httpx2; see ADR 0180."""

from __future__ import annotations

import asyncio
import contextlib
import select
import socket
import ssl
import time
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Generic, TypeVar, cast

import aiohappyeyeballs
import httpx2

from .._answers import Answer
from .frames import OPEN_CHANNEL, OPEN_CHANNEL_WITH_PREVIEWS, FrameReader, OpeningReader
from .._concurrency.per_loop import within
from .proxies import Proxies
from .._concurrency.signals import raise_if_from_signal
from .._concurrency.threads import THREADS
from .messages import Origin, ResponseReader

_MAX_IDLE_CONNECTIONS = 20
# A gateway or NAT may drop a connection that is idle for longer, without notice.
_MAX_IDLE_SECONDS = 5.0
_MAX_ORIGINS = 1000
_RECEIVE_BYTES = 64 * 1024
# Turning a connection into a channel takes two round trips, which only a busy connection repays.
_REQUESTS_BEFORE_CHANNEL = 16
_REFUSAL_SECONDS = 600.0
# A call waits for the opening, and a gateway may never respond to it.
_OPENING_SECONDS = 2.0

Reader = ResponseReader | FrameReader | OpeningReader


class _Connection:
    """A blocking connection."""

    def __init__(self, origin: Origin, tls: ssl.SSLContext, timeout: float) -> None:
        self.idle_since = 0.0
        self.requests = 0
        self._socket = socket.create_connection((origin.host, origin.port), timeout)
        try:
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if origin.is_secure:
                self._socket = tls.wrap_socket(self._socket, server_hostname=origin.host)
        except BaseException:
            self._socket.close()
            raise
        self.address = self._socket.getsockname()
        self._has_input = _input_check(self._socket.fileno())

    def is_usable(self) -> bool:
        return not self._has_input()

    def exchange(self, message: bytes, reader: Reader, timeout: float) -> Answer:
        connection, deadline = self._socket, time.monotonic() + timeout
        if connection.gettimeout() != timeout:
            connection.settimeout(timeout)
        try:
            connection.sendall(message)
        except (ConnectionError, ssl.SSLError) as error:
            # The server may have responded, with 413 for example, and closed the connection.
            raise_if_from_signal(error)
        while (response := reader.feed(connection.recv(_RECEIVE_BYTES))) is None:
            remaining = deadline - time.monotonic()
            if remaining <= 0:
                raise TimeoutError
            connection.settimeout(remaining)
        return response

    def close(self) -> None:
        self._socket.close()


class _AsyncConnection(asyncio.Protocol):
    """A connection of an event loop."""

    def __init__(self) -> None:
        self.idle_since = 0.0
        self.requests = 0
        self._loop = asyncio.get_running_loop()
        self._pending: tuple[Reader, asyncio.Future[Answer]] | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self.address = transport.get_extra_info("sockname")
        self._has_input = _input_check(transport.get_extra_info("socket").fileno())
        self._is_open = True

    def data_received(self, data: bytes) -> None:
        if self._pending is None or self._pending[1].done():
            self.close()
            return
        reader, result = self._pending
        try:
            if (response := reader.feed(data)) is not None:
                result.set_result(response)
        except Exception as error:
            result.set_exception(error)

    def connection_lost(self, error: Exception | None) -> None:
        self._is_open = False
        if error is None:
            self.data_received(b"")
        else:
            self._fail(error)

    def is_usable(self) -> bool:
        # The loop may not have run since the server closed the connection.
        return self._is_open and not self._transport.is_closing() and not self._has_input()

    async def exchange(self, message: bytes, reader: Reader, timeout: float) -> Answer:
        if not self._is_open:
            raise ConnectionResetError("the connection was closed before the request")
        result: asyncio.Future[Answer] = self._loop.create_future()
        self._pending = reader, result
        timer = self._loop.call_later(timeout, self._fail, TimeoutError)
        try:
            self._transport.write(message)
            return await result
        finally:
            timer.cancel()
            self._pending = None

    def close(self) -> None:
        if self._is_open:
            self._is_open = False
            with contextlib.suppress(RuntimeError):  # The loop is closed.
                self._transport.abort()

    def _fail(self, error: Exception | type[Exception]) -> None:
        if self._pending is not None and not self._pending[1].done():
            self._pending[1].set_exception(error)


Connection = TypeVar("Connection", _Connection, _AsyncConnection)


class _Pool(Generic[Connection]):
    """The idle connections and channels. Threads share them without a lock, because each step is atomic."""

    def __init__(self, tls: ssl.SSLContext) -> None:
        self._tls = tls
        self._proxies = Proxies()
        self._origins: dict[str, Origin | None] = {}
        self._idle: dict[Origin, deque[Connection]] = {}
        self._channels: dict[Origin, deque[Connection]] = {}
        self._is_closed = False

    def origin(self, url: str) -> Origin | None:
        """Returns ``None`` if the endpoint needs httpx2."""
        if url not in self._origins and len(self._origins) < _MAX_ORIGINS:
            is_direct = Origin.is_plain(url) and self._proxies.of(httpx2.URL(url)) is None
            self._origins.setdefault(url, Origin(url) if is_direct else None)
        return None if self._is_closed else self._origins.get(url)

    def close(self) -> None:
        """Closes the idle connections at once, and the others after their responses."""
        self._is_closed = True
        for idle in [*self._idle.values(), *self._channels.values()]:
            with contextlib.suppress(IndexError):
                while True:
                    idle.pop().close()

    def _take(self, idle: deque[Connection] | None) -> Connection | None:
        while idle:
            try:
                connection = idle.pop()
            except IndexError:  # Another thread took the last one.
                break
            if time.monotonic() - connection.idle_since < _MAX_IDLE_SECONDS and connection.is_usable():
                return connection
            connection.close()
        return None

    def _take_busy(self, origin: Origin) -> Connection | None:
        """Returns a connection that should become a channel."""
        connection = self._take(self._idle.get(origin))
        if connection is None or connection.requests >= _REQUESTS_BEFORE_CHANNEL:
            return connection
        self._release(self._idle, origin, connection, True)
        return None

    def _note_response(self, origin: Origin, connection: Connection, response: Answer) -> None:
        if "set-cookie" in response.headers:
            # httpx2 has the cookie jar that the sticky sessions of a gateway need.
            self._origins = {url: None if one is origin else one for url, one in list(self._origins.items())}
        connection.requests += 1
        if connection.requests >= _REQUESTS_BEFORE_CHANNEL and not origin.has_channels:
            origin.has_channels = "x-agentstate-calls" in response.headers and time.monotonic() >= origin.refused_until

    def _refuse_channels(self, origin: Origin, connection: Connection) -> None:
        origin.has_channels, origin.refused_until = False, time.monotonic() + _REFUSAL_SECONDS
        connection.close()

    def _release(
        self, pools: dict[Origin, deque[Connection]], origin: Origin, connection: Connection, is_reusable: bool
    ) -> None:
        idle = pools.get(origin)
        if idle is None:
            idle = pools.setdefault(origin, deque())
        if not is_reusable or len(idle) >= _MAX_IDLE_CONNECTIONS:
            connection.close()
            return
        connection.idle_since = time.monotonic()
        idle.append(connection)
        if self._is_closed:
            self.close()


class Direct(_Pool[_Connection]):
    """The direct connections of one process."""

    def exchange(self, origin: Origin, message: bytes, reader: ResponseReader, timeout: float) -> Answer:
        """Returns the response, with any status. Raises ``OSError``, which includes the built-in ``TimeoutError``."""
        connection = self._take(self._idle.get(origin)) or _Connection(origin, self._tls, timeout)
        try:
            response = connection.exchange(message, reader, timeout)
        except BaseException:
            connection.close()
            raise
        self._note_response(origin, connection, response)
        self._release(self._idle, origin, connection, reader.is_reusable)
        return response

    def exchange_frame(self, origin: Origin, frame: bytes, limit: int, timeout: float) -> Answer | None:
        """Like ``exchange``, on a channel. Returns ``None``, and sends nothing, if there is none."""
        channel = self._take(self._channels.get(origin)) or self._open_channel(origin, timeout)
        if channel is None:
            return None
        reader = FrameReader(limit)
        try:
            return channel.exchange(frame, reader, timeout)
        finally:
            self._release(self._channels, origin, channel, reader.is_reusable)

    def _open_channel(self, origin: Origin, timeout: float) -> _Connection | None:
        connection, reader = self._take_busy(origin), None
        if connection is None:
            return None
        timeout = min(timeout, _OPENING_SECONDS)
        try:
            probed = connection.exchange(origin.probe(connection.address), ResponseReader("HEAD", 0), timeout)
            if reader := _opening_after(probed):
                connection.exchange(OPEN_CHANNEL_WITH_PREVIEWS, reader, timeout)
        except OSError as error:
            raise_if_from_signal(error)  # After any other error, the call uses HTTP.
        finally:
            if not (is_open := reader and reader.is_reusable):
                self._refuse_channels(origin, connection)
        return connection if is_open else None


class AsyncDirect(_Pool[_AsyncConnection]):
    """The direct connections of one event loop."""

    async def exchange(self, origin: Origin, message: bytes, reader: ResponseReader, timeout: float) -> Answer:
        """Returns the response, with any status. Raises ``OSError``, which includes the built-in ``TimeoutError``."""
        connection = self._take(self._idle.get(origin))
        if connection is None:
            started = time.monotonic()
            connection = await within(timeout, self._connect(origin))
            timeout -= time.monotonic() - started
        try:
            response = await connection.exchange(message, reader, timeout)
        except BaseException:
            connection.close()
            raise
        self._note_response(origin, connection, response)
        self._release(self._idle, origin, connection, reader.is_reusable)
        return response

    async def exchange_frame(self, origin: Origin, frame: bytes, limit: int, timeout: float) -> Answer | None:
        """Like ``exchange``, on a channel. Returns ``None``, and sends nothing, if there is none."""
        channel = self._take(self._channels.get(origin)) or await self._open_channel(origin, timeout)
        if channel is None:
            return None
        reader = FrameReader(limit)
        try:
            return await channel.exchange(frame, reader, timeout)
        finally:
            self._release(self._channels, origin, channel, reader.is_reusable)

    async def _open_channel(self, origin: Origin, timeout: float) -> _AsyncConnection | None:
        connection, reader = self._take_busy(origin), None
        if connection is None:
            return None
        timeout = min(timeout, _OPENING_SECONDS)
        try:
            probed = await connection.exchange(origin.probe(connection.address), ResponseReader("HEAD", 0), timeout)
            if reader := _opening_after(probed):
                await connection.exchange(OPEN_CHANNEL, reader, timeout)
        except OSError as error:
            raise_if_from_signal(error)  # After any other error, the call uses HTTP.
        finally:
            if not (is_open := reader and reader.is_reusable):
                self._refuse_channels(origin, connection)
        return connection if is_open else None

    async def _connect(self, origin: Origin) -> _AsyncConnection:
        # The loop would resolve the name in its default executor.
        addresses = await THREADS.run(socket.getaddrinfo, origin.host, origin.port, 0, socket.SOCK_STREAM)
        # With several addresses, one that drops packets must not use up the timeout (RFC 8305).
        opened = await aiohappyeyeballs.start_connection(addresses, happy_eyeballs_delay=0.25)
        tls, name = (self._tls, origin.host) if origin.is_secure else (None, None)
        loop = asyncio.get_running_loop()
        return (await loop.create_connection(_AsyncConnection, sock=opened, ssl=tls, server_hostname=name))[1]


def _opening_after(probed: Answer) -> OpeningReader | None:
    """A gateway could forward ``CONNECT`` past its rules, so it is sent only after a node has confirmed the probe."""
    is_direct = probed.headers.get("x-agentstate-direct") == "1"
    return OpeningReader(probed.headers.get("x-agentstate-instance", "")) if is_direct else None


def _input_check(descriptor: int) -> Callable[[], object]:
    """An idle connection has input only if the server has closed it, or has sent bytes that belong to no request."""
    if not hasattr(select, "poll"):
        return lambda: select.select([descriptor], [], [], 0)[0]
    poll = select.poll()
    poll.register(descriptor, select.POLLIN)
    return partial(poll.poll, 0)
