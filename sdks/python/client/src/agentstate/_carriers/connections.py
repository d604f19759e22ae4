"""The sockets of direct connections and channels. Their methods raise ``OSError``, which includes ``TimeoutError``."""

from __future__ import annotations

import asyncio
import contextlib
import select
import socket
import ssl
import time
from collections import defaultdict, deque
from collections.abc import Callable
from functools import partial
from typing import Protocol, cast

import aiohappyeyeballs

from .._answers import Answer
from .._concurrency.per_loop import within
from .._concurrency.signals import raise_if_from_signal
from .._concurrency.threads import THREADS
from .messages import Origin
from .sockets import shut_down

_MAX_IDLE_CONNECTIONS = 20
# A gateway or NAT may drop a connection that is idle for longer, without notice.
_MAX_IDLE_SECONDS = 5.0
_RECEIVE_BYTES = 64 * 1024


class Reader(Protocol):
    """Reads one response."""

    def feed(self, data: bytes) -> Answer | None:
        """Takes received bytes, or none at the end of the connection. Returns the response once it is complete."""


class BlockingConnection:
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

    @staticmethod
    async def open(origin: Origin, tls: ssl.SSLContext, timeout: float) -> tuple[Connection, float]:
        """Returns a connection, and the timeout for its first response."""
        return BlockingConnection(origin, tls, timeout), timeout

    def is_usable(self) -> bool:
        return not self._has_input()

    async def round_trip(self, message: bytes, reader: Reader, timeout: float) -> Answer:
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

    def interrupt(self) -> None:
        """Makes a round trip fail, from another thread."""
        shut_down(self._socket)

    def close(self) -> None:
        self._socket.close()


class AsyncConnection(asyncio.Protocol):
    """A connection of an event loop."""

    def __init__(self) -> None:
        self.idle_since = 0.0
        self.requests = 0
        self._loop = asyncio.get_running_loop()
        self._pending: tuple[Reader, asyncio.Future[Answer]] | None = None

    @staticmethod
    async def open(origin: Origin, tls: ssl.SSLContext, timeout: float) -> tuple[Connection, float]:
        """Returns a connection, and the rest of the timeout for its first response."""

        async def connect() -> AsyncConnection:
            # The loop would resolve the name in its default executor.
            addresses = await THREADS.run(socket.getaddrinfo, origin.host, origin.port, 0, socket.SOCK_STREAM)
            # With several addresses, one that drops packets must not use up the timeout (RFC 8305).
            opened = await aiohappyeyeballs.start_connection(addresses, happy_eyeballs_delay=0.25)
            context, name = (tls, origin.host) if origin.is_secure else (None, None)
            loop = asyncio.get_running_loop()
            return (await loop.create_connection(AsyncConnection, sock=opened, ssl=context, server_hostname=name))[1]

        deadline = time.monotonic() + timeout
        return await within(timeout, connect()), deadline - time.monotonic()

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

    async def round_trip(self, message: bytes, reader: Reader, timeout: float) -> Answer:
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

    def hand_over(self, protocol: asyncio.Protocol) -> asyncio.Transport:
        """Passes a new connection to another protocol, which must close it."""
        self._transport.set_protocol(protocol)
        return self._transport

    def interrupt(self) -> None:
        """Makes a round trip fail."""
        self.close()

    def close(self) -> None:
        if self._is_open:
            self._is_open = False
            with contextlib.suppress(RuntimeError):  # The loop is closed.
                self._transport.abort()

    def _fail(self, error: Exception | type[Exception]) -> None:
        if self._pending is not None and not self._pending[1].done():
            self._pending[1].set_exception(error)


Connection = BlockingConnection | AsyncConnection


class IdleConnections:
    """Threads share them without a lock, because each step is atomic."""

    def __init__(self) -> None:
        self._by_origin: defaultdict[Origin, deque[Connection]] = defaultdict(deque)
        self.is_closed = False

    def take(self, origin: Origin) -> Connection | None:
        """Returns the connection that was used last, if there is one."""
        idle = self._by_origin[origin]
        while idle:
            try:
                connection = idle.pop()
            except IndexError:  # Another thread took the last one.
                break
            if time.monotonic() - connection.idle_since < _MAX_IDLE_SECONDS and connection.is_usable():
                return connection
            connection.close()
        return None

    def release(self, origin: Origin, connection: Connection, is_reusable: bool) -> None:
        """Keeps or closes a connection after its response."""
        idle = self._by_origin[origin]
        if not is_reusable or len(idle) >= _MAX_IDLE_CONNECTIONS:
            connection.close()
            return
        connection.idle_since = time.monotonic()
        idle.append(connection)
        if self.is_closed:
            self.close()

    def close(self) -> None:
        """Closes the idle connections at once, and the others after their responses."""
        self.is_closed = True
        for idle in list(self._by_origin.values()):
            with contextlib.suppress(IndexError):
                while True:
                    idle.pop().close()


def _input_check(descriptor: int) -> Callable[[], object]:
    """An idle connection has input only if the server has closed it, or has sent bytes that belong to no request."""
    if not hasattr(select, "poll"):
        return lambda: select.select([descriptor], [], [], 0)[0]
    poll = select.poll()
    poll.register(descriptor, select.POLLIN)
    return partial(poll.poll, 0)
